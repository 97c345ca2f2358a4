package reactor

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/calendar"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Reaction is one reaction of the service.
type Reaction struct {
	Name     string
	Header   waltz.Header // of its causes
	Delay    time.Duration
	Anywhere bool // its outcomes may be in other partitions than their causes
	// MovedFrom is the service whose name the lanes have. "" stands for Options.Service.
	MovedFrom string

	// Source names what makes records that are causes, too. It is "" without such records. They come
	// from Timers, from Calendar, or from [Attempt.RecordDue].
	Source   string
	Timers   *Timers
	Calendar *calendar.Calendar
	// Subscription makes each lane run batches of tasks in their order. It is nil for other reactions.
	Subscription *reaction.Subscription

	Timeout                time.Duration
	Attempts               int
	BackoffMin, BackoffMax time.Duration
	Concurrency            int
	Subjects               *Subjects // nil: tasks have none

	// Run makes an attempt. It returns nil when the outcome is in the log, or a subscription's batch is delivered. It must call the application only within [Attempt.Limit].
	Run func(ctx context.Context, a *Attempt) error
}

// Host is what the reactor needs of its service.
type Host interface {
	// Commit appends a record, unless the partition has its key. It returns the transaction that has the key.
	// If the key may have expired, that is a later transaction: for a claim, a later claim.
	Commit(ctx context.Context, p waltz.Partition, key string, r *reaction.Record) (_ waltz.ID, already bool, _ error)
	// WaitFor waits until the index has a transaction.
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	// Confirm waits until a snapshot of the database says by its own mark that it has a transaction.
	Confirm(ctx context.Context, p waltz.Partition, id waltz.ID) error
	// Index calls read with one snapshot. That may be older than what WaitFor has seen.
	Index(ctx context.Context, read func(context.Context, *reaction.Index) error) error
	// Horizon returns the last record about the expiry of a partition's keys that is known, or nil.
	Horizon(p waltz.Partition) *horizon.Record
	// Expired returns up to which cause the settled tasks of a lane may have lost their keys, or None. It
	// knows of all expiry up to a transaction.
	Expired(ctx context.Context, l reaction.Lane, through waltz.ID) (waltz.ID, error)
	// Takeover returns the last record of a partition's fence if that record has admitted the program, and otherwise None.
	Takeover(p waltz.Partition) waltz.ID
	// CheckMoves returns a [Final] error unless the reactions may use their lanes in a partition.
	CheckMoves(ctx context.Context, x *reaction.Index, p waltz.Partition) error
	// Lacks is told of a reaction that the log has, and Options.Reactions does not.
	Lacks(name string)
	// StoreFailure is reaction.StoreFailure.
	StoreFailure(ctx context.Context, t reaction.Task, f *reaction.Failure) error
}

// Options of a Reactor. All but Set, StopMax and Held are required.
type Options struct {
	Service   string
	Log       *waltz.Client
	Host      Host
	Reactions []Reaction
	Lease     time.Duration
	Now       func() time.Time // for delays and back-offs
	LookEvery time.Duration    // how soon it must be noticed that this clock was set
	Logger    *slog.Logger

	Set partset.Set // the partitions whose lanes it runs; nil: all

	StopMax time.Duration // for running attempts, from the end of the context of [Reactor.Run]; 0: no limit

	Held bool // stay paused, whatever SetPaused says
}

// Reactor runs reactions. All methods may be called concurrently.
type Reactor struct {
	Options
	name       string       // of this instance, in claims
	partitions []*partition // those of the set
	byNumber   []*partition // nil outside of the set
	all        []*shared
	recount    chan struct{} // has a token if other tasks may be set aside now
	tidy       chan struct{} // has a token if stored errors may be those of tasks that have ended
	outOfTime  chan struct{} // closed when a stop has taken StopMax
	pause      pauseSwitch
	hold       restoreHold
	copies     *copyGuard
	gate       gate
	lineage    lineage
	finders    []*finder
	serving    serving

	began       time.Time    // monotonic time counts from it
	settingMax  atomic.Int64 // the most by which the instance's clock has been ahead of that, in microseconds
	skewWarning throttle
}

// shared is a reaction with what its lanes share.
type shared struct {
	Reaction
	slots  chan struct{} // has a token for each attempt that runs
	quotas *quotas
	lanes  []*lane // of the partitions in the set
	finder *finder // nil without timers and without a calendar

	outcomes, failures, aside, backingOff      atomic.Int64
	hung                                       atomic.Int64 // calls that ignore their context, and keep their slots
	failureStored                              atomic.Int64 // when a task that backs off has last stored its error, after Reactor.began
	progressed                                 atomic.Int64 // from when Pace.IdleMS counts, after Reactor.began
	troubleWarning, offerWarning, storeWarning throttle
	slowWarning, splitWarning, kindsWarning    throttle
}

// laneIn returns the lane of a partition in the set.
func (s *shared) laneIn(p waltz.Partition) *lane {
	i, _ := slices.BinarySearchFunc(s.lanes, p, func(l *lane, p waltz.Partition) int { return cmp.Compare(l.Partition, p) })
	return s.lanes[i]
}

// New returns a reactor. It notes where the log ends now, in the partitions that answer before ctx ends.
func New(ctx context.Context, o Options) *Reactor {
	r := &Reactor{Options: o, name: rand.Text()[:13], recount: make(chan struct{}, 1), began: time.Now()}
	r.tidy = make(chan struct{}, 1)
	r.outOfTime = make(chan struct{})
	r.settingMax.Store(r.moment().Wall)
	r.pause.set(byOption, o.Held)
	r.hold.losses = reaction.Losses{}
	r.hold.complete = make(chan struct{})
	r.hold.missing = len(o.Reactions) * len(o.Set.In(o.Log.Partitions()))
	r.copies = newCopyGuard(r)
	r.serving.begun = make(chan struct{})
	for _, d := range o.Reactions {
		s := &shared{Reaction: d, slots: make(chan struct{}, d.Concurrency), quotas: newQuotas(d.Subjects)}
		r.all = append(r.all, s)
		if d.Calendar != nil && !o.Set.Has(0) {
			o.Logger.Info("a schedule runs only in the database that has partition 0, and not here", "reaction", d.Name)
		} else if d.Timers != nil || d.Calendar != nil {
			s.finder = newFinder(r, s)
			r.finders = append(r.finders, s.finder)
		}
	}
	var asking errgroup.Group
	asking.SetLimit(16)
	r.byNumber = make([]*partition, o.Log.Partitions())
	for _, n := range o.Set.In(o.Log.Partitions()) {
		p := newPartition(r, n)
		r.partitions = append(r.partitions, p)
		r.byNumber[n] = p
		asking.Go(func() (err error) {
			p.opened, err = o.Log.HighWaterMark(ctx, n)
			p.openedKnown = err == nil
			return err
		})
	}
	_ = asking.Wait() // the others are asked again
	return r
}

// Started waits until the log has the beginning of each reaction in a partition. What is committed from then on gets its reactions.
func (r *Reactor) Started(ctx context.Context, p waltz.Partition, ended <-chan struct{}) error {
	started := r.byNumber[p].started
	if parallel.Closed(started) {
		return nil
	}
	select {
	case <-started:
		return nil
	case <-ended:
		return context.Canceled
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Run starts attempts until ctx ends. Then it waits for those that run, and gives up its lanes. A running effect gets its whole Timeout, so
// that a deploy does not repeat it. After the last one, Run waits for at most drain. If life ends, it cancels all attempts at once.
// After StopMax, it cancels them, too, but still gives up its lanes.
// Trouble with the log or the database does not end it, but a reaction that does not fit the log does.
func (r *Reactor) Run(ctx, life context.Context, drain time.Duration) error {
	if r.Held {
		r.Logger.Warn("reactions are held: this instance runs no effect, timer or follow-up, because it has HoldReactions or only runs a command; other instances are not affected")
	}
	g, ctx := errgroup.WithContext(ctx)
	cut, cancel := context.WithCancel(life)
	var cutting sync.WaitGroup
	defer cutting.Wait()
	defer cancel()
	cutting.Go(func() {
		defer cancel()
		<-ctx.Done()
		for began := time.Now(); r.calling(time.Since(began)) && retry.Sleep(cut, drain/100) == nil; {
		}
		_ = retry.Sleep(cut, drain)
	})
	cutting.Go(func() {
		<-ctx.Done()
		if r.StopMax > 0 && retry.Sleep(cut, r.StopMax) == nil {
			close(r.outOfTime)
			_ = retry.Sleep(cut, noticeMax+releaseMax)
			cancel()
		}
	})
	for _, p := range r.partitions {
		g.Go(func() error { return p.run(ctx, cut, drain) })
	}
	for _, f := range r.finders {
		g.Go(func() error { return f.run(ctx) })
	}
	g.Go(func() error { r.countAside(ctx); return nil })
	g.Go(func() error { r.tidyFailures(ctx); return nil })
	g.Go(func() error { r.announceHold(ctx); return nil })
	if c := r.copies; c.keeper != nil {
		g.Go(func() error { c.keeper.Follow(ctx, c.witness); return nil })
	}
	g.Go(func() error { r.describeSubjects(ctx); return nil })
	return g.Wait()
}

// calling reports whether an effect is running whose Timeout is longer than since.
func (r *Reactor) calling(since time.Duration) bool {
	return slices.ContainsFunc(r.all, func(s *shared) bool { return !s.Anywhere && len(s.slots) > 0 && since < s.Timeout })
}

// stepMax limits the wait for the log or the database. After it, the step is tried again.
const stepMax = time.Minute

// Persist calls step until it succeeds, ctx ends, or its error is [Final] or [ErrPaused]. It logs
// the first failure, and then one in a minute.
func (r *Reactor) Persist(ctx context.Context, what string, step func(context.Context) error) error {
	job := retry.Job{Name: what, Pauses: retry.Backoff{Min: pauseMin, Max: pauseMax}}
	defer job.Reset()
	var warning throttle
	for {
		limited, cancel := context.WithTimeout(ctx, stepMax)
		err := step(limited)
		cancel()
		if _, is := errors.AsType[final](err); err == nil || is || errors.Is(err, ErrPaused) || ctx.Err() != nil {
			return err
		}
		if warning.due() {
			r.Logger.Warn("reactions wait for the log or the database", "to", what, "error", err)
		}
		if job.Wait(ctx, err) != nil {
			return err
		}
	}
}

// The pauses after trouble with the log or the database.
const pauseMin, pauseMax = 20 * time.Millisecond, 2 * time.Second

// throttle lets a recurring warning through once in a while.
type throttle struct{ last atomic.Int64 }

func (t *throttle) due() bool {
	now := time.Now().Unix()
	last := t.last.Load()
	recent := now >= last && now-last < int64(stepMax/time.Second)
	return !recent && t.last.CompareAndSwap(last, now)
}
