package store

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func TestALookupIsCheckedLikeASnapshot(t *testing.T) {
	s := (&replica{partitions: 1, mark: end - 3}).store(t)
	s.lookUp = func(ctx context.Context, p waltz.Partition, q *lookup.Request) (result lookup.Result, err error) {
		err = s.snapshot(ctx, p, "", func(_ context.Context, _ model.View, at txcontext.State) error {
			result.State = at
			return q.Rows.Send(func([]*sqltable.Query) error { return nil })
		})
		return result, err
	}
	s.Loaded = func(waltz.Partition, model.Loaded) {}
	var last model.View
	var mark waltz.ID
	read := func(_ context.Context, v model.View, at txcontext.State) error {
		last = v
		mark = at.Mark
		return nil
	}
	require.NoError(t, s.GatherAt(t.Context(), 0, end, read))
	require.EqualValues(t, end, mark)
	require.NotNil(t, last.Batch)
	require.Nil(t, last.Loaded, "rows beside a dead letter are not offered")

	s.Check = func(ctx context.Context, v model.View, _ waltz.Partition, _ txcontext.State, _ time.Time) error {
		return v.Conn().Exec(ctx, "SELECT 1")
	}
	require.NoError(t, s.GatherAt(t.Context(), 0, end, read))
	require.Nil(t, last.Batch, "an unforeseen query gets a snapshot")

	s.Check = func(context.Context, model.View, waltz.Partition, txcontext.State, time.Time) error { return io.EOF }
	require.ErrorIs(t, s.GatherAt(t.Context(), 0, end, read), io.EOF)
	s.closed.Store(true)
	require.ErrorIs(t, s.GatherAt(t.Context(), 0, end, read), txcontext.ErrClosed)
}
