package reactor

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// The column has a timer each hour, without end.
func TestTimersAreFoundOnTimeWithoutPolling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1).Client()
		first := time.Now().Add(time.Hour + 1234*time.Millisecond)
		var queries, rows, fired atomic.Int64
		read := func(_ context.Context, _ *reaction.Index, after Timer, limit int) (all []Timer, _ error) {
			for n := fired.Load(); len(all) < limit; n++ {
				if at := first.Add(time.Duration(n) * time.Hour); at.After(after.At) {
					all = append(all, Timer{At: at, Row: "a"})
				}
			}
			queries.Add(1)
			rows.Add(int64(limit))
			return all, nil
		}
		firedAt := make(chan time.Time, 1)
		fire := func(context.Context, *Attempt) error {
			fired.Add(1)
			firedAt <- time.Now()
			return nil
		}
		newInstance(t, log, fire, func(o *Options) {
			o.LookEvery = time.Second
			o.Reactions[0].Header = reaction.NoHeader
			o.Reactions[0].Anywhere = true
			o.Reactions[0].Source = "a column"
			o.Reactions[0].Timers = &Timers{Writers: []waltz.Header{causeHeader}, Read: read}
		}).start()
		require.WithinRange(t, <-firedAt, first, first.Add(time.Millisecond))
		require.LessOrEqual(t, queries.Load(), int64(60+5), "one a minute")
		require.Less(t, rows.Load(), 10*queries.Load())

		busy := func(header waltz.Header) int64 {
			time.Sleep(time.Second)
			before := queries.Load()
			for range 100 {
				_, err := log.Append(t.Context(), 0, waltz.Transaction{Header: header})
				require.NoError(t, err)
				time.Sleep(10 * time.Millisecond)
			}
			return queries.Load() - before
		}
		require.Zero(t, busy(causeHeader+1), "for another table")
		require.InDelta(t, 10, busy(causeHeader), 1)
	})
}

// stalling is a host whose next snapshot can be delayed, as in a failover.
type stalling struct {
	Host
	delays chan time.Duration
}

func (s stalling) Index(ctx context.Context, read func(context.Context, *reaction.Index) error) error {
	select {
	case delay := <-s.delays:
		time.Sleep(delay)
	default:
	}
	return s.Host.Index(ctx, read)
}

func TestWaitForTheDatabaseDoesNotDelayTheNextSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1).Client()
		var sweeps atomic.Int64
		read := func(context.Context, *reaction.Index, Timer, int) ([]Timer, error) {
			sweeps.Add(1)
			return nil, nil
		}
		delays := make(chan time.Duration, 1)
		newInstance(t, log, nil, func(o *Options) {
			o.Host = stalling{o.Host, delays}
			o.LookEvery = time.Second
			o.Reactions[0].Header = reaction.NoHeader
			o.Reactions[0].Anywhere = true
			o.Reactions[0].Source = "a column"
			o.Reactions[0].Timers = &Timers{Writers: []waltz.Header{causeHeader}, Read: read}
		}).start()
		time.Sleep(time.Second)
		before := sweeps.Load()

		delays <- 20 * time.Second
		cause(t, log)
		time.Sleep(21 * time.Second)
		require.Equal(t, before+1, sweeps.Load())
		cause(t, log)
		time.Sleep(time.Second)
		require.Equal(t, before+2, sweeps.Load())
	})
}
