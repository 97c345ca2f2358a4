package store

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

const (
	// earlyWait is how long a snapshot that has begun early keeps its connection while the log has not answered.
	earlyWait = 50 * time.Millisecond
	// earlyPause is how long no snapshot begins early after such a wait. Otherwise a slow log would tie up all connections.
	earlyPause = 2 * time.Second
)

var errNoEnds = errors.New("the log has not told its ends in time")

// opening implements [lookup.Opening] for a reading.
type opening struct {
	*reading
	announce func(context.Context) (lookup.Observer, error)
	observe  lookup.Observer // of the present attempt

	answered chan struct{} // closed when the ends or endsErr are set
	endsErr  error
}

// Open implements [lookup.Opening]. If the tables seem current, the first snapshot begins while the log is asked. Its
// marks are judged by the log's answer like those of any other snapshot, so the order of the two does not matter.
func (o *opening) Open(ctx context.Context, begin func(*sqltable.Batch) error) error {
	attempt := func(checks *sqltable.Batch) (err error) {
		if o.observe, err = o.announce(ctx); err != nil {
			return err
		}
		return begin(checks)
	}

	o.answered = make(chan struct{})
	if o.beginsEarly() {
		var asking sync.WaitGroup
		asking.Go(func() { o.askLog(ctx) })
		err := attempt(o.foresee(ctx))
		asking.Wait()
		if err == nil { // a lasting error recurs below
			return nil
		}
	} else {
		o.askLog(ctx)
	}

	if o.endsErr != nil {
		return o.endsErr
	}
	if err := o.reachEnds(ctx); err != nil {
		return err
	}

	err := attempt(o.foresee(ctx))
	_, behind := errors.AsType[*behindError](err)
	if !behind && !errors.Is(err, sqltable.ErrNotInBatch) {
		return err
	}
	return o.store.untilCurrent(ctx, func() error { return attempt(nil) })
}

func (o *opening) beginsEarly() bool {
	late := o.store.logLate.Load()
	logIsSlow := late != nil && time.Since(*late) < earlyPause
	return !o.Stale && !logIsSlow && o.store.seemsCurrent()
}

func (o *opening) askLog(ctx context.Context) {
	defer close(o.answered)
	o.ends, o.endsErr = o.Ends(ctx)
}

// awaitEnds returns nil when the log has answered, unless that takes longer than earlyWait.
func (o *opening) awaitEnds() error {
	select {
	case <-o.answered: // also after the context has ended
	case <-time.After(earlyWait):
	}

	// If this goroutine was delayed, both cases were ready.
	select {
	case <-o.answered:
		return o.endsErr
	default:
		o.store.logLate.Store(new(time.Now()))
		return errNoEnds
	}
}

// foresee returns a batch with the usual queries of [opening.accept].
func (o *opening) foresee(ctx context.Context) *sqltable.Batch {
	v := model.View{Dialect: o.store.Dialect, Batch: new(sqltable.Batch)}
	_, _ = viewstate.On(v.Conn(), v.Dialect).States(ctx, viewstate.Service(o.store.name)) // recording can't fail
	if o.Prepare != nil {
		_ = o.Prepare(ctx, v) // it has no rows yet
	}
	return v.Batch
}

// AcceptBatch implements [lookup.Opening].
func (o *opening) AcceptBatch(ctx context.Context, checks *sqltable.Batch) error {
	err := o.accept(ctx, model.View{Dialect: o.store.Dialect, Batch: checks})
	if errors.Is(err, sqltable.ErrNotInBatch) {
		o.store.unforeseen.Store(new(time.Now()))
	}
	return err
}

// Accept implements [lookup.Opening].
func (o *opening) Accept(ctx context.Context, snapshot model.SQL) error {
	return o.accept(ctx, o.store.view(snapshot))
}

func (o *opening) accept(ctx context.Context, v model.View) error {
	if err := o.awaitEnds(); err != nil {
		return err
	}

	marks, err := viewstate.On(v.Conn(), v.Dialect).States(ctx, viewstate.Service(o.store.name))
	if err != nil {
		return err
	}
	states, err := o.observe(marks)
	if err != nil {
		return err
	}

	if err := o.store.requireEnds(states, o.ends); err != nil {
		return err
	}
	return o.admit(ctx, v, states, o.store.checkRows)
}

// seemsCurrent reports whether the tables have every transaction that this instance knows of.
func (s *Store) seemsCurrent() bool {
	return !slices.ContainsFunc(s.Status(), func(p applier.PartitionStatus) bool { return p.HighWaterMark < p.LogMark })
}

// unforeseenLately reports whether a check has just needed a query that was not in its batch, as for a dead letter or
// an added column. That is likely to recur, and each time a snapshot would be discarded.
func (s *Store) unforeseenLately() bool {
	at := s.unforeseen.Load()
	return at != nil && time.Since(*at) < 10*time.Second
}
