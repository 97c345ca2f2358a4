package store

import (
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Reading describes a read of all partitions in the set.
type Reading struct {
	// Ends returns, by partition, a transaction that the snapshot must have. It is called once, maybe in another goroutine.
	Ends func(context.Context) ([]waltz.ID, error)
	// Matters accepts the kinds whose dead letters count. It is called after the read. If it is nil, all count.
	Matters func(waltz.Header) bool
	// Application says that the queries are the application's. They read no entries of indexes.
	Application bool
	// Stale says that Ends also waits for transactions which it does not return. So no snapshot may begin before it has ended.
	Stale bool
	// Prepare runs further queries before the read, or is nil. It follows the rules of sqltable.Batch.
	Prepare Work
}

// reading is one call of [Store.AtLeast].
type reading struct {
	Reading
	store *Store
	ends  []waltz.ID // the result of Ends

	// These describe the last snapshot.
	incomplete []*txcontext.IncompleteError
	lacking    []viewstate.Lacking
}

// AtLeast calls read at most once, after the tables have caught up, with a snapshot whose own marks prove that. It
// returns the partitions whose dead letters that snapshot lacks.
func (s *Store) AtLeast(ctx context.Context, want Reading, read Work) (_ []*txcontext.IncompleteError, err error) {
	r := &reading{Reading: want, store: s}
	if want.Application && s.open != nil && !s.unforeseenLately() {
		err = s.orClosed(s.open(ctx, r, read))
	} else {
		err = r.stepByStep(ctx, read)
	}
	return r.concerned(), err
}

// reachEnds waits until the applier has seen the ends in the tables.
func (r *reading) reachEnds(ctx context.Context) error {
	for _, p := range r.store.set {
		if err := r.store.reach(ctx, p, r.ends[p]); err != nil {
			return err
		}
	}
	return nil
}

// stepByStep reads an ordinary snapshot, in which each check takes a round trip.
func (r *reading) stepByStep(ctx context.Context, read Work) (err error) {
	if r.ends, err = r.Ends(ctx); err != nil {
		return err
	}
	if err := r.reachEnds(ctx); err != nil {
		return err
	}

	s := r.store
	began := time.Now()
	check := func(ctx context.Context, v model.View, p waltz.Partition, at txcontext.State) error {
		return s.check(ctx, v, p, at, began)
	}

	return s.snapshotAtAll(ctx, r.ends, func(ctx context.Context, v model.View, states []txcontext.State) error {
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
