package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Reading describes a read of all partitions in the set.
type Reading struct {
	// Ends has, by partition, a transaction that the snapshot must have.
	Ends []waltz.ID
	// Matters accepts the kinds whose dead letters count. It is called after the read. If it is nil, all count.
	Matters func(waltz.Header) bool
	// Application says that the queries are the application's. They read no entries of indexes, and the
	// snapshot may begin only with the first of them.
	Application bool
	// Prepare runs further queries before the read, or is nil. It follows the rules of [sqltable.Batch].
	Prepare Work
	// SetsPath says that Prepare changes PostgreSQL's search path.
	SetsPath bool
}

// reading is one call of [Store.AtLeast].
type reading struct {
	Reading
	store *Store

	// These describe the last snapshot.
	incomplete []*txcontext.IncompleteError
	lacking    []viewstate.Lacking
}

// AtLeast calls read at most once, after the tables have caught up, with a snapshot whose own marks prove that. It
// returns the partitions whose dead letters that snapshot lacks.
func (s *Store) AtLeast(ctx context.Context, want Reading, read Work) (_ []*txcontext.IncompleteError, err error) {
	for _, p := range s.set {
		if err := s.reach(ctx, p, want.Ends[p]); err != nil {
			return nil, err
		}
	}

	r := &reading{Reading: want, store: s}
	if want.Application && s.open != nil && !s.unforeseenLately() {
		err = s.orClosed(s.open(ctx, r, read))
	} else {
		err = r.stepByStep(ctx, read)
	}
	return r.concerned(), err
}

// stepByStep reads an ordinary snapshot, in which each check takes a round trip.
func (r *reading) stepByStep(ctx context.Context, read Work) error {
	s := r.store
	began := time.Now()
	check := func(ctx context.Context, v model.View, p waltz.Partition, at txcontext.State) error {
		return s.check(ctx, v, p, at, began)
	}

	return s.snapshotAtAll(ctx, r.Ends, func(ctx context.Context, v model.View, states []txcontext.State) error {
		if err := r.admit(ctx, v, states, check); err != nil {
			return err
		}
		return read(ctx, v)
	})
}

// admit checks a snapshot that has reached the ends, notes its dead letters, and prepares it for the read.
func (r *reading) admit(ctx context.Context, v model.View, states []txcontext.State, check RowsCheck) (err error) {
	r.incomplete = nil
	for _, p := range r.store.set {
		at := states[p]
		if err := check(ctx, v, p, at); err != nil {
			return err
		}
		if at.Open > 0 {
			r.incomplete = append(r.incomplete, &txcontext.IncompleteError{Partition: p, Mark: at.Mark, Open: at.Open})
		}
	}

	if len(r.incomplete) > 0 && r.Matters != nil {
		r.lacking, err = viewstate.On(v.Conn(), v.Dialect).LackingKinds(ctx, viewstate.Service(r.store.name))
	}
	if err != nil || r.Prepare == nil {
		return err
	}
	return r.Prepare(ctx, v)
}

// concerned returns the partitions whose dead letters matter. A partition whose letters can't be seen is among them.
func (r *reading) concerned() []*txcontext.IncompleteError {
	matters := map[waltz.Partition]bool{}
	for _, k := range r.lacking {
		matters[k.Partition] = matters[k.Partition] || k.Hole || r.Matters(k.Header)
	}
	return slices.DeleteFunc(r.incomplete, func(e *txcontext.IncompleteError) bool {
		is, seen := matters[e.Partition]
		return seen && !is
	})
}

// opening implements [lookup.Opening] for a reading. S is the driver's type of snapshots.
type opening[S any] struct {
	*reading
	view     func(S) model.View
	announce func(context.Context) (lookup.Observer, error)
	observe  lookup.Observer // of the present attempt
}

// Open implements [lookup.Opening]. Only the first attempt has a batch.
func (o *opening[S]) Open(ctx context.Context, begin func(*sqltable.Batch) error) error {
	attempt := func(checks *sqltable.Batch) (err error) {
		if o.observe, err = o.announce(ctx); err != nil {
			return err
		}
		return begin(checks)
	}

	err := attempt(o.foresee(ctx))
	_, behind := errors.AsType[*behindError](err)
	if !behind && !errors.Is(err, sqltable.ErrNotInBatch) {
		return err
	}
	return o.store.untilCurrent(ctx, func() error { return attempt(nil) })
}

// foresee returns a batch with the usual queries of [opening.accept].
func (o *opening[S]) foresee(ctx context.Context) *sqltable.Batch {
	v := model.View{Dialect: o.store.Dialect, Batch: new(sqltable.Batch)}
	_, _ = viewstate.On(v.Conn(), v.Dialect).States(ctx, viewstate.Service(o.store.name)) // recording can't fail
	if o.Prepare != nil {
		_ = o.Prepare(ctx, v) // it has no rows yet
	}
	return v.Batch
}

// AcceptBatch implements [lookup.Opening].
func (o *opening[S]) AcceptBatch(ctx context.Context, checks *sqltable.Batch) error {
	err := o.accept(ctx, model.View{Dialect: o.store.Dialect, Batch: checks})
	if errors.Is(err, sqltable.ErrNotInBatch) {
		o.store.unforeseen.Store(new(time.Now()))
	}
	return err
}

// Accept implements [lookup.Opening].
func (o *opening[S]) Accept(ctx context.Context, s S) error { return o.accept(ctx, o.view(s)) }

// SetsPath implements [lookup.Opening].
func (o *opening[S]) SetsPath() bool { return o.Reading.SetsPath }

func (o *opening[S]) accept(ctx context.Context, v model.View) error {
	marks, err := viewstate.On(v.Conn(), v.Dialect).States(ctx, viewstate.Service(o.store.name))
	if err != nil {
		return err
	}
	states, err := o.observe(marks)
	if err != nil {
		return err
	}

	if err := o.store.requireEnds(states, o.Ends); err != nil {
		return err
	}
	return o.admit(ctx, v, states, o.store.checkRows)
}

// unforeseenLately reports whether a check has just needed a query that was not in its batch, as for a dead letter or
// an added column. That is likely to recur, and each time the application's first query would run twice.
func (s *Store) unforeseenLately() bool {
	at := s.unforeseen.Load()
	return at != nil && time.Since(*at) < 10*time.Second
}
