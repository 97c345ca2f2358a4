package reactor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/reacting/timeline"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// moment reads the instance's clocks.
func (r *Reactor) moment() timeline.Moment {
	wall := r.Now()
	return timeline.Moment{Wall: wall.UnixMicro(), Monotonic: time.Since(r.began).Microseconds()}
}

// backoffTime is the clock of back-offs. It follows the instance's clock forward and never back, so
// a corrected jump delays no attempt.
func (r *Reactor) backoffTime() time.Time {
	now := r.moment()
	for {
		setting := r.settingMax.Load()
		if now.Wall-now.Monotonic <= setting {
			return time.UnixMicro(now.Monotonic + setting)
		}
		r.settingMax.CompareAndSwap(setting, now.Wall-now.Monotonic)
	}
}

// clock knows the ages of a partition's causes, and appends the records that this needs.
type clock struct {
	r         *Reactor
	partition waltz.Partition
	headers   []waltz.Header // of all causes
	timers    atomic.Int32   // lanes with a delay that have an open task, and finders that wait
	wake      chan struct{}

	mu         sync.Mutex
	timeline   *timeline.Timeline
	through    waltz.ID // the feed's high-water mark
	awaited    waltz.ID // wake is signaled when the feed has reached it
	unrecorded bool     // run knows that the timeline has news
}

// recordEvery is the least time between two records while the clocks keep drifting apart.
const recordEvery = 5 * time.Second

// begin starts the timeline. The causes up to end count as earlier ones. The feed begins
// after indexed. last is the last record with spans that the index has, or None.
func (c *clock) begin(ctx context.Context, end, indexed, last waltz.ID) error {
	t := timeline.New(end, c.r.moment(), min(recordEvery, c.r.Lease).Microseconds())
	c.mu.Lock()
	c.timeline = t
	c.through = indexed
	c.mu.Unlock()
	if last == waltz.None || last > end { // the feed brings a later one
		return nil
	}
	all, err := c.r.byNumber[c.partition].fetchOld(ctx, last)
	if err == nil {
		c.observe(&waltz.Batch{Transactions: all, HighWaterMark: indexed})
	}
	return err
}

// observe takes the next batch of the feed.
func (c *clock) observe(b *waltz.Batch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.r.moment()
	for i := range b.Transactions {
		switch tx := &b.Transactions[i]; {
		case slices.Contains(c.headers, tx.Header) || reaction.IsDue(tx.Key):
			c.timeline.Cause(tx.ID, tx.Time.UnixMicro(), now)
		case tx.Header != reaction.Header:
		case reaction.IsClock(tx.Key, c.r.Service):
			if r, err := reaction.Parse(tx.Data); err == nil && r.Clock != nil {
				c.timeline.Record(tx.ID, tx.Time.UnixMicro(), r.Clock, now)
			}
		default:
			c.timeline.Transaction(tx.ID, tx.Time.UnixMicro(), now)
		}
	}
	if c.through < c.awaited && c.awaited <= b.HighWaterMark || c.timeline.Unrecorded() && !c.unrecorded {
		parallel.Wake(c.wake)
	}
	c.unrecorded = c.timeline.Unrecorded()
	c.through = b.HighWaterMark
}

// has reports whether the feed has reached a transaction.
func (c *clock) has(id waltz.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.timeline != nil && id <= c.through
}

// committed returns when a cause was committed at the latest, and the time now, in steady time.
func (c *clock) committed(cause *waltz.Committed) (at, steady timeline.Micros) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.r.moment()
	return c.timeline.Committed(cause.ID, cause.Time.UnixMicro(), now), c.timeline.Steady(now)
}

// corrected returns the time of a cause, unless that is known to be wrong.
func (c *clock) corrected(cause *waltz.Committed) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.UnixMicro(c.timeline.Corrected(cause.ID, cause.Time.UnixMicro(), c.r.moment())).UTC()
}

// present returns a time that has surely come, or the zero time if the log's clock is not known yet.
// awaited is the time for which the caller waits, or zero.
func (c *clock) present(awaited time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.r.moment()
	present, known := c.timeline.Present(now)
	if !known {
		return time.Time{}
	}
	if at := awaited.UnixMicro(); !awaited.IsZero() && present < at && at <= now.Wall {
		c.timeline.Doubt()
	}
	return time.UnixMicro(present).UTC()
}

// run appends probes and records until ctx ends. Then it records what the next instance needs.
// probed is called after each probe.
func (c *clock) run(ctx, cut context.Context, probed func()) {
	writing, cancel := context.WithCancel(cut)
	var limiting sync.WaitGroup
	defer limiting.Wait()
	defer cancel()
	limiting.Go(func() {
		<-ctx.Done()
		_ = retry.Sleep(writing, releaseMax)
		cancel()
	})

	look := time.NewTimer(forever)
	defer look.Stop()
	for ctx.Err() == nil && writing.Err() == nil {
		needed, soon := c.needs()
		if needed {
			_, unchanged := c.r.pause.get()
			if errors.Is(c.compare(writing), ErrPaused) {
				awaitChange(ctx, unchanged, c.r.Lease)
			}
			probed()
			continue
		}
		look.Reset(forever)
		if soon {
			look.Reset(c.r.LookEvery)
		}
		select {
		case <-c.wake:
		case <-look.C:
		case <-ctx.Done():
		}
	}
	c.finish(writing)
}

// needs reports whether a probe is needed now, or may be needed without further news.
func (c *clock) needs() (now, soon bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	waiting := c.timers.Load() > 0
	c.unrecorded = c.timeline.Unrecorded()
	return c.timeline.NeedsProbe(c.r.moment(), waiting), waiting || c.unrecorded
}

// finish compares the clocks a last time if they have disagreed. After a failure, the next instance
// only knows less.
func (c *clock) finish(ctx context.Context) {
	end, err := c.r.Log.HighWaterMark(ctx, c.partition)
	if err != nil || c.await(ctx, end) != nil {
		return
	}
	c.mu.Lock()
	needed := c.timeline.Unrecorded() || c.timeline.Skewed()
	c.mu.Unlock()
	if needed {
		_ = c.compare(ctx)
	}
}

// compare reads the log's clock with a probe, and records the ages of the causes if necessary.
func (c *clock) compare(ctx context.Context) error {
	c.mu.Lock()
	probe := c.timeline.BeginProbe(c.r.moment())
	c.mu.Unlock()
	if err := c.append(ctx, reaction.Probed, nil); err != nil {
		return err
	}
	c.mu.Lock()
	ahead, record := c.timeline.EndProbe(probe, c.r.moment())
	c.mu.Unlock()
	if ahead != 0 && c.r.skewWarning.due() {
		c.r.Logger.Warn("the log's clock and this instance's disagree, so timers may be late: correct the wrong one",
			"partition", c.partition, "log_ahead", (time.Duration(ahead) * time.Microsecond).Round(time.Second))
	}
	if record == nil {
		return nil
	}
	return c.append(ctx, reaction.Clocked, record)
}

// append commits a record, and waits until the feed has brought it.
func (c *clock) append(ctx context.Context, step reaction.Step, state *reaction.Clock) error {
	c.mu.Lock()
	key := reaction.ClockKey(c.r.Service, step, c.through, rand.Text()[:8])
	c.mu.Unlock()
	var id waltz.ID
	err := c.r.Persist(ctx, fmt.Sprint("read the clock of partition ", c.partition), func(ctx context.Context) (err error) {
		id, _, err = c.r.Host.Commit(ctx, c.partition, key, &reaction.Record{Step: step, Service: c.r.Service, Clock: state})
		return err
	})
	if err != nil {
		return err
	}
	return c.await(ctx, id)
}

// await waits until the feed has brought a transaction.
func (c *clock) await(ctx context.Context, id waltz.ID) error {
	for {
		c.mu.Lock()
		c.awaited = id
		arrived := c.through >= id
		c.mu.Unlock()
		if arrived {
			return nil
		}
		select {
		case <-c.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// overdue returns for how long a task has been due. It is negative until then.
func (l *lane) overdue(t *task) time.Duration {
	at, now := l.clock.committed(&t.cause)
	return time.Duration(now-min(at, t.committed))*time.Microsecond - l.Delay
}

// dueIn returns how long it is until a task is due. One without a delay is due as soon as it has its turn.
func (l *lane) dueIn(t *task) time.Duration {
	if l.Subscription != nil {
		return l.turnIn(t)
	}
	if l.Delay == 0 || t.round > 0 {
		return 0
	}
	return max(0, -l.overdue(t))
}

// noteTimers tells the clock whether the lane has open timers.
func (l *lane) noteTimers(open bool) {
	if open == l.hasTimers || l.Delay == 0 {
		return
	}
	l.hasTimers = open
	l.clock.noteWaiting(open)
}

// noteWaiting counts a lane or a finder that has begun or ceased to wait for a time.
func (c *clock) noteWaiting(waiting bool) {
	if !waiting {
		c.timers.Add(-1)
		return
	}
	c.timers.Add(1)
	parallel.Wake(c.wake)
}

// Due returns when the task was due: the time of its cause plus the delay. A time that is known to
// come from a wrong clock is corrected.
func (a *Attempt) Due() time.Time { return a.l.clock.corrected(&a.Cause).Add(a.l.Delay) }
