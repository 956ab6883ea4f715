// Hands a recorded history to Porcupine, object by object.

package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	// A consumer relies on a lock for this long. Later the broker may give it to another one.
	lockLease = 30 * time.Second
	// A history with fewer answers about a kind of object shows too little.
	answersPerKindMin = 20
)

type verdict string

const (
	ok      = verdict(porcupine.Ok)
	illegal = verdict(porcupine.Illegal)
	// Porcupine ran out of time.
	undecided         = verdict(porcupine.Unknown)
	tooThin   verdict = "TooThin"
)

// judge returns the verdict about a history, and the pages that it has written about the objects that did not pass.
func judge(h *history, searchLimit time.Duration, directory string) (verdict, []string) {
	result := ok
	if isThin(h.counts) {
		result = tooThin
	}
	var pages []string
	for o, calls := range h.calls {
		found, info := porcupine.CheckOperationsVerbose(models[o.kind], operations(o.kind, calls), searchLimit)
		if verdict(found) == ok {
			continue
		}
		if result != illegal {
			result = verdict(found)
		}
		path := filepath.Join(directory, fmt.Sprintf("%s-%s-%d", h.topic, o.kind, o.queueID))
		must(porcupine.VisualizePath(models[o.kind], info, path+".html"))
		must(os.WriteFile(path+".txt", listing(calls), 0o644))
		pages = append(pages, path+".html")
	}
	slices.Sort(pages)
	return result, pages
}

func isThin(c counts) bool {
	for _, k := range kinds {
		if c.answeredByKind[k] < answersPerKindMin {
			return true
		}
	}
	return c.leaderChanges == 0 || c.callsToDeposed == 0
}

// operations turns the calls about an object into Porcupine's input.
func operations(k kind, calls []call) []porcupine.Operation {
	var never time.Duration
	pulledAt := map[int64]int64{}
	for _, c := range calls {
		if c.end >= never {
			never = c.end + time.Millisecond
		}
		if c.in.verb == pull && c.out.status == answered {
			for _, one := range c.out.pulled().messages {
				pulledAt[one.body] = one.offset
			}
		}
	}
	var result []porcupine.Operation
	var rows rows
	for _, c := range byStart(calls) {
		if k == lockKind && c.start > lockLease {
			break
		}
		if k == lockKind && c.end > lockLease && c.out.status == answered {
			c.out = response{status: unknown}
		}
		if c.out.status == unsent || c.out.status == unknown && !c.isWrite() {
			continue
		}
		if c.out.status == unknown {
			c.end = never
		}
		if c.out.status == unknown && c.in.verb == send {
			// The whole queue was pulled at the end, so it is known where the message is, if anywhere.
			offset, isStored := pulledAt[c.in.numbers[0]]
			if !isStored {
				continue
			}
			c.out = response{status: answered, numbers: []int64{offset}}
		}
		result = append(result, porcupine.Operation{
			ClientId: rows.place(c), Metadata: fmt.Sprintf("n%d", c.member),
			Input: c.in, Call: int64(c.start), Output: c.out, Return: int64(c.end),
		})
	}
	return result
}

// rows has the end of the last call in each row of Porcupine's page.
type rows []time.Duration

func (r *rows) place(c call) int {
	for row, end := range *r {
		if end < c.start {
			(*r)[row] = c.end
			return row
		}
	}
	*r = append(*r, c.end)
	return len(*r) - 1
}

func byStart(calls []call) []call {
	return slices.SortedFunc(slices.Values(calls), func(a, b call) int { return cmp.Compare(a.start, b.start) })
}

// listing has all calls as text, with the reasons of those that failed.
func listing(calls []call) (text []byte) {
	for _, c := range byStart(calls) {
		text = fmt.Appendf(text, "%8.4f s %8.4f s  n%d  %s %s\n",
			c.start.Seconds(), c.end.Seconds(), c.member, describe(c.in, c.out), c.out.reason)
	}
	return text
}
