// What each kind of object may answer, as docs/start/guarantees.md promises it. Client.java says what the numbers mean.
//
// A call with an unknown outcome always takes effect here. It has no end, so Porcupine can put it after all others.

package main

import (
	"fmt"
	"reflect"

	"github.com/anishathalye/porcupine"
)

type kind string

const (
	queueKind       kind = "queue"
	offsetKind      kind = "offset"
	transactionKind kind = "transaction"
	lockKind        kind = "lock"
)

var kinds = []kind{queueKind, offsetKind, transactionKind, lockKind}

var models = map[kind]porcupine.Model{
	queueKind:       model([]int64{}, stepQueue),
	offsetKind:      model(noOffset, stepOffset),
	transactionKind: model(notBegun, stepTransaction),
	lockKind:        model(noHolder, stepLock),
}

// model makes a model of a function that returns the states which can follow a call: none if its answer is wrong.
func model[State any](initial State, step func(State, request, response) []State) porcupine.Model {
	nondeterministic := porcupine.NondeterministicModel{
		Init: func() []any { return []any{initial} },
		Step: func(state, input, output any) (next []any) {
			for _, one := range step(state.(State), input.(request), output.(response)) {
				next = append(next, one)
			}
			return next
		},
		Equal:             reflect.DeepEqual,
		DescribeOperation: func(input, output any) string { return describe(input.(request), output.(response)) },
	}
	return nondeterministic.ToModel()
}

func describe(in request, out response) string {
	if out.status != answered {
		return fmt.Sprintf("%s %v: %s", in.verb, in.numbers, out.status)
	}
	return fmt.Sprintf("%s %v: %v", in.verb, in.numbers, out.numbers)
}

func onlyIf[State any](isRight bool, next State) []State {
	if !isRight {
		return nil
	}
	return []State{next}
}

// mayBe says whether the answer is this number, or is not known.
func (r response) mayBe(number int64) bool {
	return r.status != answered || r.numbers[0] == number
}

// pulled is the answer to a pull.
type pulled struct {
	isOffsetIllegal bool
	maxOffset       int64
	messages        []message
}

type message struct{ offset, body int64 }

func (r response) pulled() pulled {
	p := pulled{isOffsetIllegal: r.numbers[0] == 1, maxOffset: r.numbers[1]}
	for rest := r.numbers[2:]; len(rest) > 0; rest = rest[2:] {
		p.messages = append(p.messages, message{offset: rest[0], body: rest[1]})
	}
	return p
}

// A queue is the list of its bodies. A pull may see an earlier state of it, unless it calls its offset illegal.
func stepQueue(bodies []int64, in request, out response) [][]int64 {
	length := int64(len(bodies))
	switch in.verb {
	case send:
		// The capacity forces a copy: states must not share what is appended.
		return onlyIf(out.mayBe(length), append(bodies[:length:length], in.numbers[0]))
	case maxOffset:
		return onlyIf(out.mayBe(length), bodies)
	}
	from, got := in.numbers[0], out.pulled()
	for index, one := range got.messages {
		if one.offset != from+int64(index) || one.offset >= length || bodies[one.offset] != one.body {
			return nil
		}
	}
	return onlyIf(got.maxOffset <= length && (!got.isOffsetIllegal || from > length), bodies)
}

const noOffset int64 = -1

// A group's offset is a register, except that a commit of a lower offset may have no effect.
func stepOffset(offset int64, in request, out response) []int64 {
	if in.verb == queryOffset {
		return onlyIf(out.mayBe(offset), offset)
	}
	if in.numbers[0] < offset {
		return []int64{offset, in.numbers[0]}
	}
	return []int64{in.numbers[0]}
}

type transactionState string

const (
	notBegun   transactionState = "not begun"
	open       transactionState = "open"
	committed  transactionState = "committed"
	rolledBack transactionState = "rolled back"
)

// The first decision about a transaction wins. Its message is the only one for its queue, so the queue's maximum
// offset says how often consumers get it.
func stepTransaction(state transactionState, in request, out response) []transactionState {
	switch {
	case in.verb == begin:
		return onlyIf(state == notBegun, open)
	case in.verb == maxOffset && state == committed:
		return onlyIf(out.mayBe(1), state)
	case in.verb == maxOffset:
		return onlyIf(out.mayBe(0), state)
	case state != open:
		return onlyIf(state != notBegun && out.mayBe(0), state)
	case in.verb == commit:
		return onlyIf(out.mayBe(1), committed)
	default:
		return onlyIf(out.mayBe(1), rolledBack)
	}
}

const noHolder int64 = 0

// A lock is granted exactly if no other consumer holds it. Only its holder frees it.
func stepLock(holder int64, in request, out response) []int64 {
	consumer := in.numbers[0]
	switch {
	case in.verb == unlock && holder == consumer:
		return []int64{noHolder}
	case in.verb == unlock:
		return []int64{holder}
	case holder == noHolder || holder == consumer:
		return onlyIf(out.mayBe(1), consumer)
	default:
		return onlyIf(out.mayBe(0), holder)
	}
}
