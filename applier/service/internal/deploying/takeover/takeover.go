// Package takeover decides whether an instance may decide, and whether it is ready. It owns what the
// instance knows of the fence, and raises the fence for a program that asks for it.
//
//	          tables have caught up,       no dead letters,         record in
//	building ─── indexes are ready ──► ── or served before ───► ── each partition ──► active
//	                                                                                  │   ▲
//	                                                                 another's record ▼   │ rollback
//	                                                                                 fenced
//
// Each [Check] passes before the first step that stops the serving release: the notice, the seal of an index,
// or a record.
//
// The log is the authority: package internal/servicestate/fence says why no transaction of a fenced instance can
// commit. What this package knows only spares attempts, and moves requests and reactions away.
package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// ErrFenced means that the fence does not admit this instance.
var ErrFenced = errors.New("this instance is fenced")

// Log is what a [Controller] needs of the log.
type Log interface {
	Bounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error)
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	Append(ctx context.Context, p waltz.Partition, tx waltz.Transaction) (waltz.ID, error)
}

// Tables is what a [Controller] needs of the service's database.
type Tables interface {
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	// OpenLetters returns up to limit dead letters, and how many are open in a snapshot that has
	// reached ends.
	OpenLetters(ctx context.Context, ends []waltz.ID, limit int) ([]applier.Letter, int, error)
	// Served reports whether the tables' version has served. MarkServed stores that it does.
	Served(ctx context.Context) (bool, error)
	MarkServed(ctx context.Context) error
	// AwaitIndexes waits until the entries of the indexes are complete, and have no duplicates.
	AwaitIndexes(ctx context.Context) error
}

// Options of a [Controller].
type Options struct {
	Fences *Fences
	Log    Log
	Tables Tables
	Logger *slog.Logger
	Life   context.Context // ends when the instance no longer follows the log
	Checks []Check
	Stop   func(*model.Stop) error // ends the instance that a check refuses
	// ReadToEnd learns all records of the fence without the applier. If it is not nil, the checks come first, because
	// the instance would stop the serving release by only applying the log. See [Controller.MayApply].
	ReadToEnd func(context.Context) error

	CatchUpFirst bool // decisions must wait until the tables have caught up once
	Building     bool // the version had not served when the instance started
}

// Hooks are called by [Controller.Run].
type Hooks struct {
	// Pause is called when the instance must stop running reactions, and when it may run them again.
	Pause func(paused bool)
	// Active is called when the instance has become active. ctx ends when it no longer is. restored says
	// that the fence has come back from a higher version.
	Active func(ctx context.Context, restored bool)
	// Confirm is called now and then while the instance is active, with the arguments of Active. It may be nil.
	Confirm func(ctx context.Context, restored bool)
}

// Controller takes one instance through the states. All methods may be called concurrently.
type Controller struct {
	Options
	behind   atomic.Bool // the tables have not caught up yet
	building atomic.Bool // the version has not served yet
	settled  atomic.Bool // decisions need not wait for anything here
	retired  atomic.Bool // the instance is shutting down

	running chan struct{} // is closed when Run begins
	checked chan struct{} // is closed when the checks have passed

	problem atomic.Pointer[error]      // why the checks that come first have not passed
	reached atomic.Pointer[[]waltz.ID] // the ends of the partitions that catchUp has waited for

	turn chan struct{} // has a token while somebody qualifies the version or raises the fence

	mu       sync.Mutex
	reported string // the last dead letters that were logged
}

// New returns the controller of an instance.
func New(o Options) *Controller {
	c := &Controller{Options: o, turn: make(chan struct{}, 1), running: make(chan struct{}), checked: make(chan struct{})}
	c.behind.Store(o.CatchUpFirst || o.Building || c.Raises() || c.checksFirst())
	c.building.Store(o.Building)
	return c
}

func (c *Controller) isChecked() bool { return parallel.Closed(c.checked) }

// Raises reports whether the program has terms of its own, so that it can't decide before it knows
// the fence.
func (c *Controller) Raises() bool {
	return c.Fences.program.Number > 0 || len(c.Fences.program.Features) > 0
}

// Await waits until the instance has done what must come before its first decision. It returns an error
// if it can't raise its fence.
func (c *Controller) Await(ctx context.Context) error {
	if c.settled.Load() {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.Life, func() { cancel(txcontext.ErrClosed) })()
	err := c.advance(ctx)
	if _, is := errors.AsType[checkError](err); is {
		select {
		case <-c.checked: // Run repeats the checks
			err = c.advance(ctx)
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
	if _, is := errors.AsType[*unservedError](err); is && !c.Raises() {
		err = nil // without a fence, the dead letters block only their own rows
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	c.settled.Store(c.isChecked()) // an instance that has started fenced is checked after a rollback
	return nil
}

// Admit returns an error unless the instance may append to a partition. The records up to the
// position of the decision must be known. The fence lock covers all later ones.
func (c *Controller) Admit(p waltz.Partition) error {
	h := c.Fences.History(p)
	if h.Standing(&c.Fences.program) == fence.Admitted {
		return nil
	}
	return c.Fences.refusal(h)
}

// Readmitted reports whether a record that the instance had not seen yet admits it again, as after a
// rollback.
func (c *Controller) Readmitted(ctx context.Context, p waltz.Partition) bool {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	end, err := c.Log.HighWaterMark(ctx, p)
	return err == nil && c.Fences.Reach(ctx, p, end) == nil && c.Admit(p) == nil && c.Await(ctx) == nil
}

// Check returns nil if the instance is active. Call it when the tables have nearly caught up. marks are
// theirs. The error may be shown to anybody.
func (c *Controller) Check(ctx context.Context, marks []waltz.ID) error {
	err := c.learn(ctx, marks)
	if standing, _ := c.Fences.standing(); err == nil && (c.building.Load() || standing == fence.Raising || standing == fence.Admitted && !c.isChecked()) {
		err = c.advance(ctx)
	}
	if err == nil {
		err = c.awaitIndexes(ctx)
	}
	if _, is := errors.AsType[*unservedError](err); is {
		return err
	}
	if reason, is := errors.AsType[NotReady](err); is {
		return reason
	}
	if err != nil {
		c.Logger.Debug("could not check the fence", "error", err)
		return errors.New("the instance has not caught up with the log, or its database does not answer")
	}
	if standing, p := c.Fences.standing(); standing != fence.Admitted {
		return c.Fences.refusal(c.Fences.History(p))
	}
	return nil
}

// learn waits until the records up to some marks are known.
func (c *Controller) learn(ctx context.Context, marks []waltz.ID) error {
	for _, p := range c.Fences.set {
		if err := c.Fences.Reach(ctx, p, marks[p]); err != nil {
			return err
		}
	}
	return nil
}

// advance takes the instance as far towards active as it can go now.
func (c *Controller) advance(ctx context.Context) error {
	if c.behind.Load() {
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		c.behind.Store(false)
	}
	if c.building.Load() && len(c.Fences.program.Features) > 0 { // the indexes wait for dead letters
		if _, err := c.checkLetters(ctx); err != nil {
			return err
		}
	}
	if err := c.awaitIndexes(ctx); err != nil {
		return err
	}
	if err := c.awaitPartitions(ctx); err != nil {
		return err
	}
	return c.inTurn(ctx, c.takeOver)
}

func (c *Controller) takeOver(ctx context.Context) error {
	if err := c.runChecks(ctx); err != nil {
		return err
	}
	if err := c.qualify(ctx); err != nil {
		return err
	}
	if !c.isChecked() { // the instance was fenced a moment ago
		return nil
	}
	return c.raise(ctx)
}

// awaitIndexes waits for the indexes, unless the instance is fenced. Then nobody fills them.
func (c *Controller) awaitIndexes(ctx context.Context) error {
	if standing, _ := c.Fences.standing(); standing == fence.Fenced {
		return nil
	}
	return c.Tables.AwaitIndexes(ctx)
}

// askMax is how long a partition may take to answer before it counts as away.
const askMax = time.Second

// roundMax is how long the last round of catching up may take before a takeover.
const roundMax = 2 * askMax

// catchUp waits until the tables have caught up in all partitions. Only then it is known that the program
// places and locks rows as their transactions have. Before a takeover, it also waits for what other
// instances have committed meanwhile.
func (c *Controller) catchUp(ctx context.Context) error {
	if err := c.checkFirst(ctx); err != nil {
		return err
	}
	for {
		began := time.Now()
		before := c.reached.Load()
		if err := c.catchUpOnce(ctx); err != nil {
			return err
		}
		takesOver := c.building.Load() || c.Raises()
		idle := before != nil && slices.Equal(*before, *c.reached.Load())
		if !takesOver || idle || time.Since(began) < roundMax {
			return nil
		}
	}
}

// catchUpOnce waits for the present ends of the partitions. One that is away does not hold up the others.
func (c *Controller) catchUpOnce(ctx context.Context) error {
	all, waiting := errgroup.WithContext(ctx)
	all.SetLimit(16)
	ends := slices.Repeat([]waltz.ID{waltz.None}, len(c.Fences.partitions))
	for _, p := range c.Fences.set {
		all.Go(func() error {
			asking, cancel := context.WithTimeout(waiting, askMax)
			defer cancel()
			end, _ := c.Log.HighWaterMark(asking, p)
			ends[p] = end
			if end == waltz.None { // also after an error
				return nil
			}
			if err := c.Tables.WaitFor(waiting, p, end); err != nil {
				return err
			}
			return c.Fences.Reach(waiting, p, end)
		})
	}
	if err := cmp.Or(all.Wait(), context.Cause(ctx)); err != nil {
		return err
	}
	c.reached.Store(&ends)
	return nil
}
