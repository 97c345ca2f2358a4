// Package turns lets the runs of one runner take turns at the locks for which they compete. Otherwise all
// would execute after each commit, and only one could win. Safety does not depend on it.
package turns

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

const (
	// turnMax ends a turn that is still not passed on, so that a slow run does not stop the others.
	turnMax = time.Second
	// spareTurns is how many turns must fit before a run's deadline. In a long line, each run would
	// otherwise get its turn just before its deadline, and none would commit.
	spareTurns = 4
)

// Lock is a lock of a partition.
type Lock struct {
	Partition waltz.Partition
	waltz.LockID
}

func compare(a, b Lock) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
}

// WriteLocks returns the locks at which a transaction takes turns, in the order that [Lines.Join] needs.
func WriteLocks(p waltz.Partition, all []waltz.Lock) []Lock {
	var locks []Lock
	for _, l := range all {
		if l.Mode == waltz.LockWrite {
			locks = append(locks, Lock{p, l.LockID})
		}
	}
	slices.SortFunc(locks, compare)
	return slices.Compact(locks)
}

// Lines has a line for each lock at which a run has its turn. Its zero value is ready, and it is safe for concurrent use.
type Lines struct {
	mu  sync.Mutex
	all map[Lock]*line
}

type line struct {
	holder  *Turn
	waiting list.List     // of *Turn, the oldest first
	last    waltz.ID      // the last commit of a holder
	took    time.Duration // by the last holder that has committed
}

// Turn is the place of one run in the lines of its locks. Only that run's goroutine calls its methods.
//
// While it waits at one lock, it holds none that it has found free, so it delays nobody who needs only those. It
// holds only locks that sort before the one at which it waits, so there is no deadlock.
type Turn struct {
	lines    *Lines
	locks    []Lock
	deadline time.Time     // zero for none
	called   chan struct{} // gets a token when a line has chosen it

	// The mutex of the lines guards these.
	waitsAt *line
	place   *list.Element
	began   time.Time // when it got all locks; zero before that and after its end
	expiry  *time.Timer
}

// Busy reports whether a run has its turn at one of the locks.
func (ls *Lines) Busy(p waltz.Partition, locks []waltz.Lock) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return len(ls.all) > 0 && slices.ContainsFunc(locks, func(l waltz.Lock) bool {
		return l.Mode == waltz.LockWrite && ls.all[Lock{p, l.LockID}] != nil
	})
}

// Join returns a turn for a run that ends with ctx. The caller must call [Turn.Pass] in the end.
func (ls *Lines) Join(ctx context.Context, locks []Lock) *Turn {
	deadline, _ := ctx.Deadline()
	return &Turn{lines: ls, locks: locks, deadline: deadline, called: make(chan struct{}, 1)}
}

// Try takes all locks, and returns the last commit of the runs before it, or waltz.None. If a lock is taken, it
// enters that lock's line, and returns false. Then call [Turn.Wait], and try again.
func (t *Turn) Try() (last waltz.ID, taken bool) {
	ls := t.lines
	ls.mu.Lock()
	defer ls.mu.Unlock()

	for i, lock := range t.locks {
		if l := ls.all[lock]; l != nil && l.holder != t {
			t.releaseLocked(t.locks[i+1:])
			t.waitsAt = l
			t.place = l.waiting.PushBack(t)
			return l.last, false
		}
	}

	if ls.all == nil {
		ls.all = map[Lock]*line{}
	}
	last = waltz.None
	for _, lock := range t.locks {
		if ls.all[lock] == nil {
			ls.all[lock] = &line{holder: t, last: waltz.None}
		}
		last = max(last, ls.all[lock].last)
	}

	t.began = time.Now()
	t.expiry = time.AfterFunc(turnMax, func() { t.Pass(waltz.None) })
	return last, true
}

// Wait waits until the line has chosen this run.
func (t *Turn) Wait(ctx context.Context) error {
	select {
	case <-t.called:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Holds reports whether the run still has its turn, and at just these locks. t may be nil.
func (t *Turn) Holds(locks []Lock) bool {
	if t == nil {
		return false
	}

	t.lines.mu.Lock()
	defer t.lines.mu.Unlock()
	return !t.began.IsZero() && slices.Equal(t.locks, locks)
}

// Followed reports whether other runs wait for this one. t may be nil.
func (t *Turn) Followed() bool {
	if t == nil {
		return false
	}

	t.lines.mu.Lock()
	defer t.lines.mu.Unlock()
	return slices.ContainsFunc(t.locks, func(lock Lock) bool {
		l := t.lines.all[lock]
		return l != nil && l.holder == t && l.waiting.Len() > 0
	})
}

// Pass leaves all lines. committed is the run's transaction, or waltz.None. It may be called again, and t may be nil.
func (t *Turn) Pass(committed waltz.ID) {
	if t == nil {
		return
	}
	t.lines.mu.Lock()
	defer t.lines.mu.Unlock()

	if t.waitsAt != nil {
		t.leaveLineLocked()
	}
	if t.expiry != nil {
		t.expiry.Stop()
	}

	for _, lock := range t.locks {
		if l := t.lines.all[lock]; l != nil && l.holder == t && committed != waltz.None {
			l.last = committed
			l.took = time.Since(t.began)
		}
	}
	t.began = time.Time{}
	t.releaseLocked(t.locks)
}

func (t *Turn) leaveLineLocked() {
	t.waitsAt.waiting.Remove(t.place)
	t.waitsAt = nil
}

// releaseLocked gives those of the locks that it holds to the next runs.
func (t *Turn) releaseLocked(locks []Lock) {
	for _, lock := range locks {
		l := t.lines.all[lock]
		if l == nil || l.holder != t {
			continue
		}
		if l.waiting.Len() == 0 {
			delete(t.lines.all, lock)
			continue
		}

		l.holder = l.next()
		l.holder.leaveLineLocked()
		l.holder.called <- struct{}{} // it has taken the last token before it entered this line
	}
}

// next returns the oldest run that has enough time left, or else the newest one.
func (l *line) next() *Turn {
	needed := time.Now().Add(spareTurns * l.took)
	for place := l.waiting.Front(); place != nil; place = place.Next() {
		if t := place.Value.(*Turn); t.deadline.IsZero() || t.deadline.After(needed) {
			return t
		}
	}
	return l.waiting.Back().Value.(*Turn)
}
