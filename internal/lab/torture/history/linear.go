package history

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// CheckLinear asks porcupine whether a partition's operations are linearizable. That
// means that they could have happened one after the other, each at one moment between its
// call and its return. The operations are appends and looks at the high-water mark. The
// state of the model is the next ID and, for each lock, the last transaction that took it
// for write or append.
//
// A search that fails takes exponential time. So CheckLinear cuts the history by ID into
// windows of at most size operations. It also narrows the operations' times first,
// because the order of the log is known.
//
// An append that was refused belongs to the window of the transaction that caused the
// conflict. It must have happened after that transaction, which need not be the last one
// that took the lock: an owner refuses without asking whether it has been replaced, because
// no later transaction can undo a conflict. Answers of stale, the cause's own locks, and all
// that concerns [Op.After], are checked only by [History.Check].
//
// timeout is the longest time for one window. A window that takes longer is an error.
func CheckLinear(h *History, p txn.Partition, size int, timeout time.Duration) error {
	c := checker{History: h, at: make(map[string]place), known: make(map[string]*Op, len(h.Ops))}
	c.index()
	for n, w := range c.windows(p, size) {
		result := porcupine.Illegal
		if !w.impossible {
			result = porcupine.CheckOperationsTimeout(w.model(), w.operations, timeout)
		}
		if result != porcupine.Ok {
			c.breach(Linear, p, w.first, "window %d of %d operations from here: porcupine says %s", n, len(w.operations), result)
		}
	}
	if len(c.found) > 0 {
		return c.found
	}
	return nil
}

// window is a part of the log with the operations that belong to it.
type window struct {
	first      txn.ID
	start      state
	operations []porcupine.Operation
	impossible bool // no order fits the times, so a search is not needed
}

// state is the state of the model. It is never changed, only replaced.
type state struct {
	next txn.ID
	last []txn.ID // for each lock's number, the last transaction that marked it, or None
}

// call is the model's input, and answer its output.
type call struct {
	look          bool
	mark          txn.ID
	checks, marks []int // numbers of the locks
}

type answer struct {
	outcome Outcome
	id      txn.ID
}

// windows cuts a partition's history by ID.
func (c *checker) windows(p txn.Partition, size int) []window {
	var (
		out     []window
		refused = c.refusals(p)
		looks   = c.looksAt(p)
		b       = builder{last: make(map[lock]txn.ID), looks: looks[txn.None]}
	)
	for i := range c.Logs[p] {
		id := txn.ID(i)
		o := c.op(p, id)
		if o == nil { // no op appended it; Check reports that
			o = &Op{Mark: txn.None, Invoked: math.MinInt64, Returned: Pending}
		}
		group := 1 + len(refused[id]) + len(looks[id])
		if b.size() > 0 && b.size()+group > size {
			out = append(out, b.window())
			b = builder{last: b.last, first: id}
		}
		b.committed = append(b.committed, o)
		b.looks = append(b.looks, looks[id]...)
		b.refused = append(b.refused, refused[id][:min(len(refused[id]), max(0, size-b.size()))]...)
	}
	return append(out, b.window())
}

// builder collects the operations of a window. Each window has its own numbers for locks,
// so states are small however many locks the history has.
type builder struct {
	first     txn.ID
	last      map[lock]txn.ID // last marks before the window
	committed []*Op           // transactions from first on
	refused   []*Op
	looks     []porcupine.Operation
}

func (b *builder) size() int { return len(b.committed) + len(b.refused) + len(b.looks) }

// window returns the window. It also adds the marks of its transactions to b.last, for
// the next window.
func (b *builder) window() window {
	numbers := make(map[lock]int)
	w := window{first: b.first, start: state{next: b.first}, operations: b.looks}
	for i, o := range b.committed {
		w.operations = append(w.operations, o.operation(numbers, answer{Committed, b.first + txn.ID(i)}))
	}
	for _, o := range b.refused {
		w.operations = append(w.operations, o.operation(numbers, answer{Conflict, o.ID}))
	}
	w.start.last = make([]txn.ID, len(numbers))
	for l, n := range numbers {
		w.start.last[n] = txn.None
		if id, marked := b.last[l]; marked {
			w.start.last[n] = id
		}
	}
	w.impossible = !b.tighten(w.operations)
	for i, o := range b.committed {
		for _, l := range o.marks() {
			b.last[l] = b.first + txn.ID(i)
		}
	}
	return w
}

func (c *checker) refusals(p txn.Partition) map[txn.ID][]*Op {
	out := make(map[txn.ID][]*Op)
	for i := range c.Ops {
		if o := &c.Ops[i]; o.Partition == p && o.Outcome == Conflict && len(o.After) == 0 {
			out[o.ID] = append(out[o.ID], o)
		}
	}
	return out
}

func (c *checker) looksAt(p txn.Partition) map[txn.ID][]porcupine.Operation {
	out := make(map[txn.ID][]porcupine.Operation)
	for _, l := range c.Looks {
		if l.Partition == p {
			out[l.Mark] = append(out[l.Mark], porcupine.Operation{
				Input: call{look: true}, Call: l.Invoked, Output: answer{id: l.Mark}, Return: l.Returned,
			})
		}
	}
	return out
}

func (o *Op) operation(numbers map[lock]int, a answer) porcupine.Operation {
	in := call{mark: o.Mark, checks: o.number(numbers, o.checks()), marks: o.number(numbers, o.marks())}
	return porcupine.Operation{Input: in, Call: o.Invoked, Output: a, Return: o.Returned}
}

// number returns the numbers of locks, which are their indexes in state.last. It gives
// new locks a number.
func (o *Op) number(numbers map[lock]int, locks []lock) []int {
	var out []int
	for _, l := range locks {
		n, seen := numbers[l]
		if !seen {
			n = len(numbers)
			numbers[l] = n
		}
		out = append(out, n)
	}
	return out
}

// after returns the state after transaction id was committed.
func (s state) after(id txn.ID, marks []int) state {
	next := state{next: id + 1, last: s.last}
	if len(marks) > 0 {
		next.last = slices.Clone(s.last)
	}
	for _, m := range marks {
		next.last[m] = id
	}
	return next
}

func (w *window) model() porcupine.Model {
	return porcupine.Model{
		Init:  func() any { return w.start },
		Step:  func(s, in, out any) (bool, any) { return step(s.(state), in.(call), out.(answer)) },
		Equal: func(a, b any) bool { return a.(state).equal(b.(state)) },
		DescribeOperation: func(in, out any) string {
			return fmt.Sprintf("%+v -> %+v", in, out)
		},
	}
}

func (s state) equal(o state) bool { return s.next == o.next && slices.Equal(s.last, o.last) }

func step(s state, in call, out answer) (bool, state) {
	if in.look {
		return out.id == s.next-1, s
	}
	if out.outcome == Conflict {
		takenSince := func(lock int) bool { return s.last[lock] >= out.id }
		return out.id > in.mark && slices.ContainsFunc(in.checks, takenSince), s
	}

	conflicts := func(lock int) bool { return s.last[lock] > in.mark }
	if out.id != s.next || slices.ContainsFunc(in.checks, conflicts) {
		return false, s
	}
	return true, s.after(out.id, in.marks)
}
