package reactor

import (
	"container/list"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/reacting/timeline"
	"github.com/waltz-log/waltz/waltz"
)

// task is an open task in a window.
type task struct {
	cause     waltz.Committed
	committed timeline.Micros // at the latest, as far as that was known when the task was loaded
	round     int             // above 0 if an operator has asked for it
	discard   bool
	weight    int  // in the window
	spare     bool // it counts against sparesMax, and not against the window
	serial    int  // its number among the causes that the lane has read

	subject subject
	gap     bool // it never runs: see queue.gap
	reread  bool // it comes from a gap, and has the serial number of the task before it

	seen     time.Time // when the lane has first seen that it is due, by the machine's clock
	attempts int
	running  bool          // this instance runs an attempt
	tried    bool          // it was started, even if that does not count as an attempt
	offered  bool          // the lane was given up while it was due: see [Elsewhere]
	again    time.Time     // when it may be tried, if it waits
	element  *list.Element // nil once it is settled
}

// window has the open tasks of a lane that are in memory. Each is fresh, waits, runs, or is in a queue.
type window struct {
	open      list.List     // those that were asked for, and then the others in the order of the log
	fresh     *list.Element // the first one that was never started; all after it are fresh, too
	waiting   []*task       // by the time of their next attempt
	requested int
	serial    int
	// waitingsTurn says which goes first if a fresh task and one that waits are both due. So tasks that keep failing leave slots to the others.
	waitingsTurn bool

	bytes, bytesMax int             // without those that were asked for, and those that have a spare place
	spares          *atomic.Int64   // spare places that are taken, in all lanes of the reaction
	sparesOf        map[subject]int // those that each subject has taken in this window
}

// sparesMax is how many tasks of a reaction may back off without taking room from others.
const sparesMax = 50_000

// add adds the next cause, if there is room.
func (w *window) add(c waltz.Committed, committed timeline.Micros) bool {
	if w.bytes >= w.bytesMax {
		return false
	}
	w.serial++
	t := &task{cause: c, committed: committed, serial: w.serial, weight: weight(&c)}
	t.element, w.bytes = w.open.PushBack(t), w.bytes+t.weight
	if w.fresh == nil {
		w.fresh = t.element
	}
	return true
}

// insert adds a task that is not fresh at its place in the order of the log, which is after another task. It
// returns the new task.
func (w *window) insert(t, after *task) *task {
	e := after.element
	for e.Next() != nil && e.Next().Value.(*task).cause.ID < t.cause.ID {
		e = e.Next()
	}
	t.reread = true
	t.serial = e.Value.(*task).serial
	t.weight = weight(&t.cause)
	t.element = w.open.InsertAfter(t, e)
	w.bytes += t.weight
	return t
}

// ask adds a task that an operator has asked for, unless it is there.
func (w *window) ask(t *task) {
	e := w.open.Front()
	for ; e != nil && e.Value.(*task).round > 0; e = e.Next() {
		if other := e.Value.(*task); other.cause.ID == t.cause.ID && other.round == t.round {
			other.discard = t.discard // the last request counts, unless the attempt has begun
			return
		}
	}
	if e == nil {
		t.element = w.open.PushBack(t)
	} else {
		t.element = w.open.InsertBefore(t, e)
	}
	w.requested++
	w.wait(t, time.Time{})
}

func (w *window) wait(t *task, until time.Time) {
	t.again = until
	at, _ := slices.BinarySearchFunc(w.waiting, until, func(other *task, until time.Time) int {
		if other.again.After(until) {
			return 1
		}
		return -1
	})
	w.waiting = slices.Insert(w.waiting, at, t)
}

// backOff lets a task wait for its next attempt.
func (w *window) backOff(t *task, until time.Time) {
	if !t.spare && w.spares.Load() < sparesMax {
		t.spare = true
		w.spares.Add(1)
		if t.subject != nobody {
			w.sparesOf[t.subject]++
		}
	}
	w.shrink(t)
	w.wait(t, until)
}

// shrink drops the data of a task, so that a large task does not take the room of many. The attempt reads the data again.
func (w *window) shrink(t *task) {
	t.cause.Data, t.cause.Skipped = nil, true
	w.bytes -= t.weight
	if t.weight = min(t.weight, weight(&t.cause)); t.spare {
		t.weight = 0
	}
	w.bytes += t.weight
}

// settle removes a task, unless that was done.
func (w *window) settle(t *task) {
	if t.element == nil {
		return
	}
	if w.fresh == t.element {
		w.fresh = w.fresh.Next()
	}
	if t.round > 0 {
		w.requested--
	}
	if w.bytes -= t.weight; t.spare {
		w.spares.Add(-1)
		if t.subject != nobody {
			decrement(w.sparesOf, t.subject)
		}
	}
	w.open.Remove(t.element)
	t.element = nil
}

// settleThrough removes the tasks up to a cause that nobody has asked for.
func (w *window) settleThrough(id waltz.ID) {
	for t := w.firstInOrder(); t != nil && t.cause.ID <= id; t = w.firstInOrder() {
		w.settle(t)
	}
}

// next returns the task that is to be started first, and how long until then. now is the clock of
// back-offs, and dueIn says when a fresh task is due.
func (w *window) next(now time.Time, dueIn func(*task) time.Duration) (t *task, in time.Duration) {
	for len(w.waiting) > 0 && w.waiting[0].element == nil {
		w.started(w.waiting[0])
	}
	if w.fresh != nil {
		t = w.fresh.Value.(*task)
		in = dueIn(t)
	}
	if len(w.waiting) > 0 {
		if rest := max(0, w.waiting[0].again.Sub(now)); t == nil || rest < in || rest == in && w.waitingsTurn {
			t, in = w.waiting[0], rest
		}
	}
	return t, in
}

// started is for a task that next has returned.
func (w *window) started(t *task) {
	if w.waitingsTurn = len(w.waiting) == 0 || w.waiting[0] != t; !w.waitingsTurn {
		w.waiting[0], w.waiting = nil, w.waiting[1:]
	} else {
		w.fresh = w.fresh.Next()
	}
}

// first returns the oldest task, or nil.
func (w *window) first() *task {
	if e := w.open.Front(); e != nil {
		return e.Value.(*task)
	}
	return nil
}

// firstInOrder returns the oldest task that nobody has asked for, or nil.
func (w *window) firstInOrder() *task {
	for e := w.open.Front(); e != nil; e = e.Next() {
		if t := e.Value.(*task); t.round == 0 {
			return t
		}
	}
	return nil
}

// since returns the tasks after a serial number. With 0, that is all, also those that were asked for.
func (w *window) since(serial int) (all []*task) {
	for e := w.open.Back(); e != nil && (serial == 0 || e.Value.(*task).serial > serial); e = e.Prev() {
		all = append(all, e.Value.(*task))
	}
	slices.Reverse(all)
	return all
}
