package history

import (
	"cmp"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// tighten makes the search fast. It narrows the time interval of each operation of a
// window, using the order of the log: transactions happened in the order of their IDs,
// each look between two of them, and each refusal after its cause. It also orders operations with
// equal times so that a search that tries the earliest first succeeds at once. It does
// not change which orders are possible.
//
// Without tighten, the search tries all subsets of the refusals that were in flight at
// the same time. For 36 callers these are 2³⁶.
//
// If no order is possible, tighten changes nothing and returns false. That is so if an
// operation returned before an earlier one in the log was called.
func (b *builder) tighten(operations []porcupine.Operation) bool {
	n := len(b.committed)
	from, to := make([]int64, n+1), make([]int64, n+1) // the last element stands for the time after the window
	for i, o := range b.committed {
		from[i], to[i] = o.Invoked, o.Returned
	}
	from[n], to[n] = math.MinInt64, math.MaxInt64
	between := make([][2]int, len(operations)) // the operation happened after place [0] and before place [1]
	for i, op := range operations {
		a, z, reads := b.between(op)
		between[i] = [2]int{a, z}
		if !reads {
			continue
		}
		if a >= 0 {
			to[a] = min(to[a], op.Return)
		}
		from[z] = max(from[z], op.Call)
	}
	for i := 1; i <= n; i++ {
		from[i] = max(from[i], from[i-1])
	}
	for i := n - 1; i >= 0; i-- {
		to[i] = min(to[i], to[i+1])
	}
	for i := range n {
		if from[i] > to[i] {
			return false
		}
	}
	for i := range operations {
		op, a, z := &operations[i], between[i][0], between[i][1]
		if op.Output.(answer).outcome == Committed {
			op.Call, op.Return = from[z], to[z]
			continue
		}
		if a >= 0 {
			op.Call = max(op.Call, from[a])
		}
		op.Return = min(op.Return, to[z])
	}
	rank(operations, between)
	return true
}

// between returns the two places in the log between which a refusal or a look happened.
// -1 and len(b.committed) are outside of the window. For these operations, reads is true.
// For a transaction, before is its own place and reads is false.
func (b *builder) between(op porcupine.Operation) (after, before int, reads bool) {
	out := op.Output.(answer)
	at := int(out.id - b.first)
	switch {
	case out.outcome == Committed:
		return at - 1, at, false
	case op.Input.(call).look:
		return at, at + 1, true
	}
	return at, len(b.committed), true
}

// rank replaces the times by their ranks in one order of all calls and returns. At equal
// times, calls come before returns, and both are in the order of the log.
func rank(operations []porcupine.Operation, between [][2]int) {
	type event struct {
		time *int64
		at   int64
		ret  int
		pos  int // even for a transaction, odd for an operation between two transactions
	}
	events := make([]event, 0, 2*len(operations))
	for i := range operations {
		op := &operations[i]
		pos := 2 * between[i][1]
		if op.Output.(answer).outcome != Committed {
			pos = 2*between[i][0] + 1
		}
		events = append(events, event{&op.Call, op.Call, 0, pos}, event{&op.Return, op.Return, 1, pos})
	}
	slices.SortStableFunc(events, func(a, b event) int {
		switch {
		case a.at != b.at:
			return cmp.Compare(a.at, b.at)
		case a.ret != b.ret:
			return a.ret - b.ret
		}
		return a.pos - b.pos
	})
	for i, e := range events {
		*e.time = int64(i)
	}
}
