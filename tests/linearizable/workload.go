// Chooses the calls of a history.
//
// A session makes a few calls about one object, to members that it picks by chance and not by the route. Sessions
// begin at a fixed rate, so a member that hangs keeps getting new calls.

package main

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	sessionPeriod   = 25 * time.Millisecond
	callsPerSession = 4
	// The queues that sessions share for sends, offsets and locks. Each further queue serves one session.
	sharedQueues = 3
	topicQueues  = 512
	// Porcupine's search grows exponentially with the calls that overlap, and one with an unknown outcome never ends.
	undecidedMax = 10
)

type transaction struct {
	object object
	// The numbers by which a decision names it.
	name []int64
}

type workload struct {
	history *history
	// The source of bodies and committed offsets.
	counter    atomic.Int64
	usedQueues atomic.Int64
	// Open transactions that wait for a later session.
	putAside [8]atomic.Pointer[transaction]
	// An offset that a send to each queue has got lately.
	lastOffsets [sharedQueues]atomic.Int64
}

// runDuring runs sessions while an action lasts, and waits for their end.
func (w *workload) runDuring(action func()) {
	done := make(chan struct{})
	go func() {
		action()
		close(done)
	}()
	var sessions sync.WaitGroup
	defer sessions.Wait()
	ticker := time.NewTicker(sessionPeriod)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
			sessions.Go(func() {
				w.session(kinds[rand.IntN(len(kinds))])
			})
		}
	}
}

func (w *workload) session(k kind) {
	isBurst := rand.IntN(3) == 0
	switch {
	case k == transactionKind:
		t, isOpen := w.openTransaction()
		next := func() request { return oneOf(ask(commit, t.name...), ask(rollback, t.name...), ask(maxOffset)) }
		if isOpen && isBurst {
			w.burst(t.object, next)
		} else if isOpen {
			w.sequence(t.object, next)
		}
	case k == offsetKind && isBurst:
		// In a shared queue, the next higher commit would hide a lost one.
		if o, exists := w.unusedObject(k); exists {
			w.burst(o, func() request { return ask(commitOffset, rand.Int64N(1000)) })
		}
	default:
		o := object{k, rand.IntN(sharedQueues)}
		w.sequence(o, func() request { return w.choose(o) })
	}
}

func (w *workload) unusedObject(k kind) (object, bool) {
	queueID := sharedQueues + int(w.usedQueues.Add(1)) - 1
	return object{k, queueID}, queueID < topicQueues
}

// openTransaction begins a transaction. Half of the time it returns an older one instead, which a leader may have
// learned of before it was deposed.
func (w *workload) openTransaction() (*transaction, bool) {
	o, exists := w.unusedObject(transactionKind)
	if !exists {
		return nil, false
	}
	half := w.try(anyMember(), o, ask(begin))
	if half.status != answered {
		return nil, false
	}
	t := &transaction{o, half.numbers}
	if rand.IntN(2) == 0 {
		t = w.putAside[rand.IntN(len(w.putAside))].Swap(t)
	}
	return t, t != nil
}

// sequence makes calls one after the other, each to any member.
func (w *workload) sequence(o object, next func() request) {
	for range callsPerSession {
		in := next()
		out := w.try(anyMember(), o, in)
		if out.status == unknown {
			return
		}
		if out.status == answered && in.verb == send {
			w.lastOffsets[o.queueID].Store(out.numbers[0])
		}
	}
}

// burst makes calls to one member at the same time. The member must not answer one of them from the effect of another
// one that it cannot commit.
func (w *workload) burst(o object, next func() request) {
	member := anyMember()
	var calls sync.WaitGroup
	for range callsPerSession {
		calls.Go(func() {
			w.try(member, o, next())
		})
	}
	calls.Wait()
}

func anyMember() int {
	return rand.IntN(memberCount)
}

func oneOf(requests ...request) request {
	return requests[rand.IntN(len(requests))]
}

// choose returns a request about an object that sessions share.
func (w *workload) choose(o object) request {
	switch o.kind {
	case queueKind:
		// Near the end, where members differ, and sometimes beyond it.
		from := w.lastOffsets[o.queueID].Load() + rand.Int64N(3)
		return oneOf(ask(send, w.counter.Add(1)), ask(maxOffset), ask(pull, from))
	case offsetKind:
		offset := w.counter.Add(1)
		if rand.IntN(8) == 0 {
			offset -= rand.Int64N(offset/4 + 1)
		}
		return oneOf(ask(commitOffset, offset), ask(queryOffset))
	default:
		consumer := 1 + rand.Int64N(2)
		return oneOf(ask(lock, consumer), ask(lock, consumer), ask(unlock, consumer))
	}
}

// try calls a member, unless too many calls about the object are undecided.
func (w *workload) try(member int, o object, in request) response {
	var hasRoom bool
	w.history.locked(func() { hasRoom = w.history.undecided[o] < undecidedMax })
	if !hasRoom {
		return response{status: unsent}
	}
	return w.history.call(member, o, in)
}

// readAll reads the last state of every object, so that no lost write goes unnoticed. No session may be running.
func (w *workload) readAll() {
	var objects []object
	for o := range w.history.calls {
		objects = append(objects, o)
	}
	for _, o := range objects {
		switch o.kind {
		case queueKind:
			w.readQueue(o)
		case offsetKind:
			w.insist(o, ask(queryOffset))
		case transactionKind:
			w.insist(o, ask(maxOffset))
		case lockKind:
			w.insist(o, ask(lock, 1))
		}
	}
}

// readQueue pulls every message that an answer has counted.
func (w *workload) readQueue(o object) {
	next, end := int64(0), w.insist(o, ask(maxOffset)).numbers[0]
	await(w.history.topic+" is read to its end", func() bool {
		got := w.insist(o, ask(pull, next)).pulled()
		next += int64(len(got.messages))
		if got.maxOffset > end {
			end = got.maxOffset
		}
		return next >= end
	})
}

func (w *workload) insist(o object, in request) (out response) {
	await(w.history.topic+" has an answer to "+in.verb, func() bool {
		out = w.history.call(anyMember(), o, in)
		return out.status == answered
	})
	return out
}
