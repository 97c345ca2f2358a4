package losttail

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// payment has the total on which it was decided.
type payment struct{ Cents, Seen int64 }

var paid = waltz.NewKind[payment]("paid")

func TestAValueForgetsALostTail(t *testing.T) {
	s := newSite(t)
	log := s.dial()
	_, err := s.openDB(s.url).Exec("CREATE TABLE totals (id bigint PRIMARY KEY, cents bigint NOT NULL)")
	require.NoError(t, err)

	totals := postgres.NewValue[int64, int64]("totals", "cents")
	add := totals.On(paid, func(c *applier.Changes[int64, int64], p payment) {
		c.Update(1, func(old int64) int64 { return old + p.Cents })
	})
	view, err := postgres.Open(t.Context(), log, s.url, applier.Options{Name: "till", Logger: s.logger()}, add)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, view.Close()) })
	s.start(view.Run)
	runner, err := txcontext.NewRunner(log, view, txcontext.Options{})
	require.NoError(t, err)
	defer runner.Close()

	// pay repeats a request until it is committed, and returns the total that its decision has seen.
	pay := func(key string, cents int64) int64 {
		var res txcontext.Result
		s.await("the payment "+key, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			res, err = runner.Run(ctx, txcontext.Work[*postgres.Snapshot]{Key: key, Request: cents, Execute: func(ctx context.Context, _ *postgres.Snapshot, b *txcontext.Builder) error {
				total, err := totals.Get(ctx, 1)
				if err != nil {
					return err
				}
				return paid.Put(b, payment{cents, total})
			}})
			return err == nil
		})
		event, err := paid.Decode(*res.Event)
		require.NoError(t, err)
		return event.Value.Seen
	}

	pay("kept", 1)
	pay("also kept", 2)
	s.pair.StopReplication(t)
	require.EqualValues(t, 3, pay("lost", 10))
	require.EqualValues(t, 13, pay("also lost", 20))

	s.failOver()

	require.EqualValues(t, 3, pay("new", 100))
	require.EqualValues(t, 103, pay("lost", 10), "its key is free again")
	require.EqualValues(t, 113, pay("last", 1000))
}
