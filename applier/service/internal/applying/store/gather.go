package store

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

var _ lookup.Gatherer[model.View] = (*Store)(nil)

// Gather implements [lookup.Gatherer]. It takes an ordinary snapshot if the driver has no lookups, or if
// Check needs a query that was not foreseen.
func (s *Store) Gather(ctx context.Context, p waltz.Partition, keys []string, read Reader) (found map[string]waltz.ID, err error) {
	if s.lookUp != nil {
		found, err = s.inOneRoundTrip(ctx, p, keys, read)
		if !errors.Is(err, sqltable.ErrNotInBatch) {
			return found, s.orClosed(err)
		}
	}
	err = s.snapshot(connlimit.Urgent(ctx), p, "", func(ctx context.Context, v model.View, at txcontext.State) error {
		found, err = viewstate.On(v.Conn(), v.Dialect).FindKeysIn(ctx, viewstate.Service(s.name), p, keys)
		if err != nil {
			return err
		}
		return read(ctx, v, at)
	})
	return found, err
}

func (s *Store) inOneRoundTrip(ctx context.Context, p waltz.Partition, keys []string, read Reader) (map[string]waltz.ID, error) {
	q := &lookup.Request{Keys: keys}
	v := model.View{Dialect: s.Dialect, Batch: &q.Rows}
	if s.ForeseeCheck != nil {
		s.ForeseeCheck(ctx, v)
	}
	if err := read(ctx, v, txcontext.State{Mark: waltz.None, Done: waltz.None}); err != nil {
		return nil, err
	}
	began := time.Now()
	result, err := s.lookUp(ctx, p, q)
	if err != nil {
		return nil, err
	}
	if err := s.check(ctx, v, p, result.State, began); err != nil {
		return nil, err
	}
	if s.Loaded != nil && result.Open == 0 {
		at := model.Position{Mark: result.Mark, Applied: result.Applied, Epoch: result.Epoch}
		v.Loaded = func(t *model.Table, keys []string, rows map[string]rowtype.Row) {
			s.Loaded(p, model.Loaded{At: at, Table: t, Keys: keys, Rows: rows})
		}
	}
	return result.Found, read(ctx, v, result.State)
}

// GatherAt is like [Store.SnapshotAt], for a reader that follows the rules of [Store.Gather].
func (s *Store) GatherAt(ctx context.Context, p waltz.Partition, id waltz.ID, read Reader) error {
	if err := s.reach(ctx, p, id); err != nil {
		return err
	}
	return s.untilCurrent(ctx, func() error {
		var mark waltz.ID
		_, err := s.Gather(ctx, p, nil, func(ctx context.Context, v model.View, at txcontext.State) error {
			mark = at.Mark
			return read(ctx, v, at)
		})
		if err == nil && mark < id {
			return &behindError{p, mark, id}
		}
		return err
	})
}
