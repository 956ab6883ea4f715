// Records calls with their times, all by the monotonic clock of this process.

package main

import (
	"sync"
	"time"
)

// object is one queue of the history's topic, seen as one kind. Objects are independent of each other.
type object struct {
	kind    kind
	queueID int
}

type call struct {
	member     int
	in         request
	out        response
	start, end time.Duration
}

// isWrite says whether a call matters even if its outcome is unknown.
func (c call) isWrite() bool {
	return c.in.verb != maxOffset && c.in.verb != pull && c.in.verb != queryOffset
}

// counts are the figures of a history so far.
type counts struct {
	answeredByKind   map[kind]int
	answeredByMember [memberCount]int
	answered         int
	unknownWrites    int
	leaderChanges    int
	// Calls to a member that is frozen or cut off, after the name server has named its successor.
	callsToDeposed int
	faults         []string
}

type history struct {
	cluster *cluster
	topic   string
	began   time.Time

	mutex sync.Mutex
	calls map[object][]call
	// The calls that are under way or may still take effect.
	undecided map[object]int
	deposed   int
	counts    counts
}

func newHistory(cluster *cluster, topic string) *history {
	return &history{
		cluster: cluster, topic: topic, began: time.Now(), deposed: noMember,
		calls: map[object][]call{}, undecided: map[object]int{}, counts: counts{answeredByKind: map[kind]int{}},
	}
}

// locked is the way to the fields below the mutex while calls are under way.
func (h *history) locked(action func()) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	action()
}

// call asks a member, and records it.
func (h *history) call(member int, o object, in request) response {
	h.locked(func() {
		h.undecided[o]++
		if member == h.deposed {
			h.counts.callsToDeposed++
		}
	})
	made := call{member: member, in: in, start: time.Since(h.began)}
	made.out = h.cluster.client.call(h.cluster.members[member].port, h.topic, o.queueID, in)
	made.end = time.Since(h.began)
	h.locked(func() {
		h.calls[o] = append(h.calls[o], made)
		if made.out.status == answered {
			h.counts.answered++
			h.counts.answeredByKind[o.kind]++
			h.counts.answeredByMember[member]++
		}
		isUnknownWrite := made.out.status == unknown && made.isWrite()
		if isUnknownWrite {
			h.counts.unknownWrites++
		}
		// The last pulls decide every send.
		if !isUnknownWrite || in.verb == send {
			h.undecided[o]--
		}
	})
	return made.out
}

// awaitMore waits until a count has grown by so much.
func (h *history) awaitMore(what string, growth int, count func(counts) int) {
	read := func() (value int) {
		h.locked(func() { value = count(h.counts) })
		return value
	}
	wanted := read() + growth
	await(h.topic+" has more "+what, func() bool { return read() >= wanted })
}
