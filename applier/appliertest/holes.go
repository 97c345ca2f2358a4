package appliertest

import (
	"context"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// holedLog refuses feeds that begin in a hole.
type holedLog struct {
	applier.Log
	holes waltz.Holes
}

func (l holedLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	if _, lost := l.holes.At(o.Partition, o.From); lost {
		return nil, waltz.ErrTrimmed
	}
	return l.Log.Subscribe(ctx, o)
}

func (s *suite[Tx, S]) crossed() {
	ctx := s.Context()
	db := s.connect()
	a, err := applier.Open(ctx, holedLog{s.log, waltz.Holes{{First: 0, Last: 2}}}, db, s.options(), s.handlers()...)
	require.NoError(s, err)
	s.Cleanup(func() { require.NoError(s, a.Close()) })
	s.post(0, 10)
	rows, err := db.Rows(ctx, "")
	require.NoError(s, err)
	for _, first := range []waltz.ID{1, 0} { // the consent to a part of the hole is not enough
		require.ErrorIs(s, a.Run(ctx), waltz.ErrTrimmed)
		require.NoError(s, db.Cross(ctx, rows[0].Ref, waltz.Hole{First: first, Last: 2}, "the operator"))
	}
	i := (&instance[Tx, S]{Applier: a, s: s}).start()
	s.eventually("the view has crossed the hole", func() bool { return s.mark(0) == 9 })
	s.exact(0, 1, 2)

	retried, err := i.Retry(ctx, 0, 0, all)
	require.NoError(s, err)
	require.Zero(s, retried.Asked)
	discarded, err := i.Discard(ctx, 0, 2, "never mind")
	require.NoError(s, err)
	require.False(s, discarded)
	require.NoError(s, i.Snapshot(ctx, 0, "", func(_ context.Context, _ S, at txcontext.State) error {
		require.Equal(s, 1, at.Open)
		return nil
	}))
}
