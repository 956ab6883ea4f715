// Only a history that is legal, and shows enough, passes.

package main

import (
	"os"
	"testing"
	"time"
)

func passingHistory() *history {
	h := newHistory(nil, "history")
	h.calls[object{queueKind, 0}] = inTurn(got(ask(send, 70), 0))
	h.counts.leaderChanges, h.counts.callsToDeposed = 1, 1
	for _, k := range kinds {
		h.counts.answeredByKind[k] = answersPerKindMin
	}
	return h
}

// endless is wrong, but Porcupine has to try every subset of its commits to know.
func endless() []call {
	var calls []call
	for offset := int64(1); offset <= 50; offset++ {
		calls = append(calls, failed(ask(commitOffset, offset), unknown))
	}
	return inTurn(append(calls, got(ask(queryOffset), 0))...)
}

func TestVerdicts(t *testing.T) {
	wrong := inTurn(got(ask(maxOffset), 1))
	cases := []struct {
		name      string
		change    func(*history)
		verdict   verdict
		pageCount int
	}{
		{"as it is", func(*history) {}, ok, 0},
		{"no leader change", func(h *history) { h.counts.leaderChanges = 0 }, tooThin, 0},
		{"no call to a deposed leader", func(h *history) { h.counts.callsToDeposed = 0 }, tooThin, 0},
		{"too few answers", func(h *history) { h.counts.answeredByKind[lockKind]-- }, tooThin, 0},
		{"a wrong answer", func(h *history) { h.calls[object{queueKind, 1}] = wrong }, illegal, 1},
		{"out of time", func(h *history) { h.calls[object{offsetKind, 0}] = endless() }, undecided, 1},
	}
	for _, c := range cases {
		h := passingHistory()
		c.change(h)
		found, pages := judge(h, time.Second, t.TempDir())
		if found != c.verdict || len(pages) != c.pageCount {
			t.Errorf("%s: %s with pages %v", c.name, found, pages)
		}
		for _, page := range pages {
			if _, err := os.Stat(page); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
	}
}
