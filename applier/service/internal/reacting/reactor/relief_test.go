package reactor

import (
	"context"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// slowTables is a host whose tables show a transaction only at a certain age. Like a service with
// its memory, it commits without them.
type slowTables struct {
	Host
	log     *waltz.Client
	lag     *atomic.Int64
	refuses bool
}

func (s slowTables) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	all, err := s.log.Fetch(ctx, p, []waltz.ID{id})
	for err == nil && time.Since(all[0].Time) < time.Duration(s.lag.Load()) {
		if s.refuses {
			return os.ErrClosed
		}
		err = retry.Sleep(ctx, 100*time.Millisecond)
	}
	if err != nil {
		return err
	}
	return s.Host.WaitFor(ctx, p, id)
}

func TestLaneMovesOnlyToAnInstanceWithBetterTables(t *testing.T) {
	t.Parallel()
	const outage = 23 * time.Second
	for name, test := range map[string]struct {
		lag, call, delay              time.Duration
		refuses, shared, alone, moves bool
	}{
		"refused":       {lag: time.Hour, refuses: true, moves: true},
		"hanging":       {lag: time.Hour, moves: true},
		"far behind":    {lag: 20 * time.Second, moves: true},
		"timer":         {lag: time.Hour, delay: time.Second, moves: true},
		"a bit behind":  {lag: 3 * time.Second},
		"alone":         {lag: 12 * time.Second, alone: true},
		"shared lag":    {lag: 12 * time.Second, shared: true},
		"shared outage": {lag: time.Hour, shared: true},
		"slow provider": {call: 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := waltztest.New(t, 1).Client()
				var calls, lag, noLag atomic.Int64
				launch := func(lag *atomic.Int64) *instance {
					call := func(ctx context.Context, _ *Attempt) error {
						calls.Add(1)
						return retry.Sleep(ctx, test.call)
					}
					return newInstance(t, log, call, func(o *Options) {
						o.Lease = 5 * time.Second
						o.LookEvery = time.Second
						o.Host = slowTables{o.Host, log, lag, test.refuses}
						o.Reactions[0].Delay = test.delay
						o.Reactions[0].Anywhere = test.delay > 0
						run := o.Reactions[0].Run
						o.Reactions[0].Run = func(ctx context.Context, a *Attempt) error {
							if err := o.Host.WaitFor(ctx, 0, a.ID); err != nil {
								return Trouble(err)
							}
							return run(ctx, a)
						}
					}).start()
				}
				want := []string{"", launch(&lag).name}
				cause(t, log)
				time.Sleep(outage)
				if test.shared {
					launch(&lag)
				} else if test.moves {
					want = append(want, launch(&noLag).name)
				} else if !test.alone {
					launch(&noLag)
				}

				lag.Store(int64(test.lag))
				cause(t, log)
				wait := min(test.lag+test.call, outage) + time.Second/10
				if test.moves {
					wait = 12 * time.Second
				}
				time.Sleep(wait)
				if wait < outage {
					require.Len(t, records(t, log, reaction.Done), 2)
				}
				lag.Store(0)
				time.Sleep(outage)

				require.Len(t, records(t, log, reaction.Done), 2)
				if test.delay == 0 {
					require.EqualValues(t, 2, calls.Load(), "the former owner repeats no effect when its tables are back")
				}
				var owners []string
				for _, r := range records(t, log, reaction.Claimed) {
					owners = append(owners, r.Claim.Owner)
					require.Zero(t, r.Claim.Crashes)
				}
				require.Equal(t, want, slices.Compact(owners))
			})
		})
	}
}
