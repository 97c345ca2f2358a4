package store

import (
	"context"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// EachKey calls each with every idempotency key that was committed in a partition before the call, and
// perhaps with later ones. Unlike the applier's, it skips none after a failover or on a replica.
func (s *Store) EachKey(ctx context.Context, p waltz.Partition, each func(key string)) error {
	end, err := s.log.HighWaterMark(ctx, p)
	if err != nil || end == waltz.None {
		return err
	}
	return viewstate.EachKey(ctx, viewstate.Service(s.name), p, each, func(read func(context.Context, viewstate.Store) error) error {
		return s.SnapshotAt(ctx, p, end, func(ctx context.Context, v model.View, _ txcontext.State) error {
			return read(ctx, viewstate.On(v.Conn(), v.Dialect))
		})
	})
}

// EstimateKeys returns roughly how many idempotency keys a partition has, or 0 if the database can't tell.
func (s *Store) EstimateKeys(ctx context.Context, p waltz.Partition) (keys int64, _ error) {
	err := s.Snapshot(ctx, p, "", func(ctx context.Context, v model.View, at txcontext.State) (err error) {
		keys, err = viewstate.On(v.Conn(), v.Dialect).EstimateKeys(ctx, at.Mark)
		return err
	})
	return keys, err
}
