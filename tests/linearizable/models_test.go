// Each model accepts what is promised, and refuses a history that differs from it in one answer.

package main

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

func got(in request, numbers ...int64) call {
	return call{in: in, out: response{status: answered, numbers: numbers}}
}

func failed(in request, s status) call {
	return call{in: in, out: response{status: s}}
}

// inTurn gives calls times so that each ends before the next one starts.
func inTurn(calls ...call) []call {
	timed := append([]call(nil), calls...)
	for index := range timed {
		timed[index].start = time.Duration(2*index) * time.Millisecond
		timed[index].end = timed[index].start + time.Millisecond
	}
	return timed
}

func isLegal(k kind, calls []call) bool {
	return porcupine.CheckOperations(models[k], operations(k, calls))
}

// A rule is a history with two endings.
type rule struct {
	name         string
	before       []call
	right, wrong call
}

func checkRules(t *testing.T, k kind, rules []rule) {
	for _, r := range rules {
		if !isLegal(k, inTurn(append(r.before, r.right)...)) {
			t.Errorf("%s: the right history is refused", r.name)
		}
		if isLegal(k, inTurn(append(r.before, r.wrong)...)) {
			t.Errorf("%s: the wrong history is accepted", r.name)
		}
	}
}

func TestQueue(t *testing.T) {
	two := []call{got(ask(send, 70), 0), got(ask(send, 71), 1)}
	pulls := func(from, max int64, messages ...int64) call {
		return got(ask(pull, from), append([]int64{0, max}, messages...)...)
	}
	checkRules(t, queueKind, []rule{
		{"no offset is given twice", two, got(ask(send, 72), 2), got(ask(send, 72), 1)},
		{"no offset is skipped", two, got(ask(send, 72), 2), got(ask(send, 72), 3)},
		{"the maximum offset is fresh", two, got(ask(maxOffset), 2), got(ask(maxOffset), 1)},
		{"a pull may be old, but not ahead", two, pulls(0, 1, 0, 70), pulls(2, 3)},
		{"a pull has what was sent", two, pulls(1, 2, 1, 71), pulls(1, 2, 1, 70)},
		{"a pull skips nothing", two, pulls(0, 2, 0, 70, 1, 71), pulls(0, 2, 1, 71)},
		{"a pull invents nothing", two, pulls(2, 2), pulls(2, 2, 2, 72)},
		{"only an offset beyond the end is illegal", two, got(ask(pull, 3), 1, 2), got(ask(pull, 2), 1, 1)},
		{
			"a send without an answer is stored at most once", []call{failed(ask(send, 70), unknown)},
			pulls(0, 1, 0, 70), pulls(0, 2, 0, 70, 1, 70),
		},
		{
			"what was counted is pulled in the end", []call{failed(ask(send, 70), unknown), got(ask(maxOffset), 1)},
			pulls(0, 1, 0, 70), pulls(0, 0),
		},
		{"an unsent message is not stored", []call{failed(ask(send, 70), unsent)}, pulls(0, 0), pulls(0, 1, 0, 70)},
	})
}

func TestOffset(t *testing.T) {
	commits := func(offset int64) call { return got(ask(commitOffset, offset)) }
	reads := func(offset int64) call { return got(ask(queryOffset), offset) }
	lost := failed(ask(commitOffset, 9), unknown)
	checkRules(t, offsetKind, []rule{
		{"a new group has no offset", nil, reads(noOffset), reads(0)},
		{"a query is fresh", []call{commits(5), commits(7)}, reads(7), reads(5)},
		{"a lower commit may count", []call{commits(7), commits(5), reads(5)}, reads(5), reads(7)},
		{"a lower commit does not count later", []call{commits(7), commits(5), reads(7)}, reads(7), reads(5)},
		{"a commit without an answer may count later", []call{commits(5), lost, reads(5)}, reads(9), reads(8)},
		{"what was read stays", []call{commits(5), lost, reads(9)}, reads(9), reads(5)},
		{"a lost commit hides no other one", []call{commits(5), lost, commits(7)}, reads(7), reads(5)},
	})
}

func TestTransaction(t *testing.T) {
	begun, commits, rollsBack := got(ask(begin), 0, 0), got(ask(commit), 1), got(ask(rollback), 1)
	copies := func(count int64) call { return got(ask(maxOffset), count) }
	checkRules(t, transactionKind, []rule{
		{"a half message is hidden", []call{begun}, copies(0), copies(1)},
		{"an open transaction has not ended", []call{begun}, commits, got(ask(commit), 0)},
		{"a commit shows at once", []call{begun, commits}, copies(1), copies(0)},
		{"a commit stores one message", []call{begun, commits, got(ask(commit), 0)}, copies(1), copies(2)},
		{"a rollback stores none", []call{begun, rollsBack}, copies(0), copies(1)},
		{"a commit is final", []call{begun, commits}, got(ask(rollback), 0), rollsBack},
		{"a rollback is final", []call{begun, rollsBack}, got(ask(commit), 0), commits},
		{
			"a transaction that is said to have ended stays so",
			[]call{begun, failed(ask(commit), unknown), got(ask(rollback), 0)}, copies(1), rollsBack,
		},
	})
}

func TestLock(t *testing.T) {
	granted := func(consumer int64) call { return got(ask(lock, consumer), 1) }
	refused := func(consumer int64) call { return got(ask(lock, consumer), 0) }
	checkRules(t, lockKind, []rule{
		{"a lock has one holder", []call{granted(1)}, refused(2), granted(2)},
		{"its holder renews it", []call{granted(1)}, granted(1), refused(1)},
		{"its holder frees it", []call{granted(1), got(ask(unlock, 1))}, granted(2), refused(2)},
		{"nobody else frees it", []call{granted(1), got(ask(unlock, 2))}, refused(2), granted(2)},
		{"a lost grant may count", []call{failed(ask(lock, 1), unknown), refused(2)}, granted(1), granted(2)},
	})
}

func TestLockMayChangeHandsAfterItsLease(t *testing.T) {
	calls := inTurn(got(ask(lock, 1), 1), got(ask(lock, 2), 1))
	calls[1].end += lockLease
	if !isLegal(lockKind, calls) {
		t.Error("a grant after the lease is refused")
	}
}

func TestOverlappingCallsHaveEitherOrder(t *testing.T) {
	calls := inTurn(got(ask(send, 70), 1), got(ask(send, 71), 0))
	if isLegal(queueKind, calls) {
		t.Error("offsets against the order in time are accepted")
	}
	calls[0].end = calls[1].end
	if !isLegal(queueKind, calls) {
		t.Error("overlapping sends are refused")
	}
}
