package reactor

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz"
)

// search is how a finder finds the due tasks of a reaction.
type search interface {
	// step records some of the tasks that are due now. now is zero while the time is unknown.
	step(ctx context.Context, now time.Time) error
	// next returns the time from which a step is needed, or zero if there is none. A step is also
	// needed after pause, whatever the time is then.
	next() (at time.Time, pause time.Duration)
}

// finder records the timers or the instants of a reaction when they are due. One goroutine owns all
// but changes, changed and wake.
type finder struct {
	*shared
	r      *Reactor
	search search
	wake   chan struct{}

	changes []atomic.Int64 // for each partition, the last transaction that may have changed a timer
	changed atomic.Bool    // there was one that the search has not looked at

	clock   *clock // of the first partition that has begun
	waiting bool   // as the clock knows it
}

func newFinder(r *Reactor, s *shared) *finder {
	f := &finder{shared: s, r: r, wake: make(chan struct{}, 1), changes: make([]atomic.Int64, r.Log.Partitions())}
	for p := range f.changes {
		f.changes[p].Store(int64(waltz.None))
	}
	if s.Timers != nil {
		f.search = &timerSearch{finder: f}
	} else {
		f.search = &scheduleSearch{finder: f}
	}
	return f
}

// noteChange says that the rows of a partition may have other timers after a transaction.
func (f *finder) noteChange(p waltz.Partition, id waltz.ID) {
	f.changes[p].Store(int64(id))
	if !f.changed.Swap(true) {
		parallel.Wake(f.wake)
	}
}

// run takes the steps of the search until ctx ends. A held instance does that, too, so that an
// operator sees the tasks before they run.
func (f *finder) run(ctx context.Context) error {
	timer := time.NewTimer(forever)
	defer timer.Stop()
	for ctx.Err() == nil {
		paused, unchanged := f.r.pause.get()
		wait := forever
		if paused && f.r.pause.has(byHost) || !f.chooseClock() {
			f.noteWaiting(false)
		} else {
			wait = f.plan()
		}
		if wait > 0 {
			timer.Reset(wait)
			select {
			case <-f.wake:
			case <-timer.C:
			case <-unchanged.Done():
			case <-ctx.Done():
			}
			continue
		}
		err := f.r.Persist(ctx, "find what is due for "+f.Name, func(ctx context.Context) error {
			return f.search.step(ctx, f.clock.present(time.Time{}))
		})
		if errors.Is(err, ErrPaused) {
			awaitChange(ctx, unchanged, f.r.Lease)
		} else if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// chooseClock reports whether the finder has a clock. A schedule needs that of its partition.
func (f *finder) chooseClock() bool {
	candidates := f.r.partitions
	if f.Calendar != nil {
		candidates = candidates[:1]
	}
	for i := 0; f.clock == nil && i < len(candidates); i++ {
		if candidates[i].hasBegun() {
			f.clock = candidates[i].clock
		}
	}
	return f.clock != nil
}

// plan returns how long it is until the next step. While it waits for a time, it looks at the clock
// now and then, since that may be set.
func (f *finder) plan() time.Duration {
	at, pause := f.search.next()
	f.noteWaiting(!at.IsZero())
	if at.IsZero() {
		return pause
	}
	now := f.clock.present(at)
	if now.IsZero() {
		return min(pause, f.r.LookEvery)
	}
	return min(pause, at.Sub(now), f.r.LookEvery)
}

// noteWaiting tells the clock whether the finder needs the time.
func (f *finder) noteWaiting(waiting bool) {
	if waiting != f.waiting {
		f.waiting = waiting
		f.clock.noteWaiting(waiting)
	}
}
