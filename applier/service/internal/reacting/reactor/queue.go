package reactor

import (
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// queue has the due tasks of one subject in one lane that wait for the subject's turn. They stay open in the
// window, and later tasks of other subjects pass them. Any of them may have been settled meanwhile.
type queue struct {
	head    *task   // has its turn: the task waits in the window, and has not started
	retries []*task // have been tried, or an operator has asked for them
	untried []*task // in the order of the log

	// gap stands for the untried tasks that are only in the log: all causes of the subject from the gap's own
	// ID up to gapEnd. The gap is open in the window, so no claim counts those tasks as settled.
	gap    *task
	gapEnd waltz.ID
}

// A queue keeps between queuedMin and queuedMax untried tasks in memory.
const queuedMin, queuedMax = 4, 256

// queueRoom returns how many untried tasks a queue may have. The queues share about a quarter of the window.
func (l *lane) queueRoom() int {
	return min(max(l.bytesMax/4/taskBytes/len(l.queues), queuedMin), queuedMax)
}

// failsTooMuch reports whether a subject must not begin more tasks, because too many of its tasks back off.
func (l *lane) failsTooMuch(s subject) bool { return l.sparesOf[s] >= l.subjectSparesMax }

// enqueue moves the window's next task to the queue of its subject, unless the task may start.
func (l *lane) enqueue(t *task) bool {
	if t.subject == nobody {
		return false
	}
	q := l.queues[t.subject]
	fresh := t.element == l.fresh
	mustWait := l.quotas.full(t.subject, l) || fresh && (q != nil || l.failsTooMuch(t.subject))
	if !mustWait {
		return false
	}
	if q == nil {
		q = &queue{}
		l.queues[t.subject] = q
	}
	l.started(t)
	l.shrink(t)
	switch {
	case t == q.head: // another lane was faster
		q.head = nil
		q.retries = slices.Insert(q.retries, 0, t)
	case !fresh:
		q.retries = append(q.retries, t)
	case q.gap != nil:
		q.gapEnd = t.cause.ID
		l.settle(t)
	case len(q.untried) < l.queueRoom():
		q.untried = append(q.untried, t)
	default:
		t.gap = true
		q.gap = t
		q.gapEnd = t.cause.ID
	}
	return true
}

// enter reports whether a task may take the lane's slot, and counts its attempt.
func (l *lane) enter(t *task) bool {
	if !l.quotas.take(t.subject) {
		return false
	}
	if !l.r.gate.enter(l) {
		l.quotas.give(t.subject)
		return false
	}
	if q := l.queues[t.subject]; q != nil && q.head == t {
		q.head = nil
	}
	return true
}

// advanceQueues gives a turn to each subject that is below its limit. It returns a queue that has nothing but its
// gap, or nil.
func (l *lane) advanceQueues() (drained *queue) {
	for s, q := range l.queues {
		if q.head != nil && q.head.element != nil || l.quotas.full(s, l) {
			continue
		}
		q.head = popOpen(&q.retries)
		if q.head == nil && !l.failsTooMuch(s) {
			q.head = popOpen(&q.untried)
		}
		switch {
		case q.head != nil:
			l.wait(q.head, l.r.backoffTime())
		case len(q.untried) > 0:
		case q.gap != nil:
			drained = q
		default:
			delete(l.queues, s)
		}
	}
	return drained
}

// popOpen removes and returns the first task that is not settled, or nil.
func popOpen(tasks *[]*task) *task {
	for len(*tasks) > 0 {
		t := (*tasks)[0]
		*tasks = (*tasks)[1:]
		if t.element != nil {
			return t
		}
	}
	return nil
}

// refill reads the next tasks of a queue's gap from the log. Refills take at most half of the lane's time.
func (l *lane) refill(ctx context.Context, q *queue) error {
	began := time.Now()
	defer func() { l.refillAt = time.Now().Add(min(time.Since(began), pauseMax)) }()
	gap := q.gap
	room := l.queueRoom()
	var found []reaction.Timed
	end, err := l.scan(ctx, gap.cause.ID, q.gapEnd, func(c *waltz.Committed) bool {
		if len(found) == room {
			return false
		}
		if l.subjectOf(c) == gap.subject {
			found = append(found, reaction.Timed{Task: reaction.Task{Lane: l.Lane, ID: c.ID, Stamp: c.Stamp}, At: c.Time})
		}
		return true
	})
	if err == nil && gap.cause.ID <= l.foreign {
		err = l.r.index(ctx, func(ctx context.Context, x *reaction.Index) error {
			open, err := x.StillOpen(ctx, found)
			if err == nil {
				found = open
			}
			return err
		})
	}
	if err != nil {
		return err
	}
	last := gap
	restore := func(id waltz.ID, stamp waltz.Stamp, at time.Time) *task {
		cause := waltz.Committed{Partition: l.Partition, ID: id, Stamp: stamp, Time: at, Skipped: true}
		last = l.insert(&task{cause: cause, committed: gap.committed, subject: gap.subject}, last)
		return last
	}
	for _, f := range found {
		q.untried = append(q.untried, restore(f.ID, f.Stamp, f.At))
	}
	q.gap = nil
	if end < q.gapEnd {
		q.gap = restore(end+1, 0, last.cause.Time)
		q.gap.gap = true
	}
	l.settle(gap)
	return nil
}

// dropGaps is for a lane that another instance may run. A standby must see each task, so the lane will read
// the log again from the first gap on.
func (l *lane) dropGaps() {
	read := l.read
	for _, q := range l.queues {
		if q.gap != nil {
			l.read = min(l.read, q.gap.cause.ID-1)
			q.gap = nil
		}
	}
	if l.read == read {
		return
	}
	for _, t := range l.since(0) {
		if t.round == 0 && t.cause.ID > l.read {
			l.settle(t)
		}
	}
}
