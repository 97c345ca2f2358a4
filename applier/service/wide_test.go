package service_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/waltz"
)

// executionsMax is the bound that the manual states.
const executionsMax = 8

// rival commits transactions from inside the executions of a decision, so that each of them loses if
// it can. The tests run in virtual time.
type rival struct {
	on      *running
	running errgroup.Group
}

// strike puts a transaction. It returns when that is in flight, or waits for something.
func (r *rival) strike(value any) {
	r.running.Go(func() error { return r.on.tryPut(value) })
	<-time.After(roundTrip / 10)
}

// withRival runs a test with a rival on the decision's own instance, and on another one.
func withRival(t *testing.T, events []service.Event, test func(t *testing.T, own *running, other *rival)) {
	for _, instances := range []int{1, 2} {
		t.Run(fmt.Sprint("instances=", instances), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := onSQLite(t, 1)
				own := s.start(events...)
				other := &rival{on: own}
				if instances == 2 {
					other.on = s.start(events...)
				}
				own.put(funded{"first", 0})
				other.on.put(funded{"first", 0})
				s.log.Delay(roundTrip)
				test(t, own, other)
				require.NoError(t, other.running.Wait())
			})
		})
	}
}

// Each execution loses on another one of its rows. Rows that it does not use stay free all the time.
func TestAWideDecisionDoesNotStarve(t *testing.T) {
	withRival(t, bank, func(t *testing.T, own *running, other *rival) {
		executions := 0
		require.NoError(t, own.do(func(d *service.Decision) error {
			executions++
			var total int32
			for n := range 20 {
				row, _, err := wallets.Find(d, fmt.Sprint(n))
				if err != nil {
					return err
				}
				total += row.Balance
			}
			other.strike(funded{fmt.Sprint(executions % 20), 1})
			began := time.Now()
			require.NoError(t, other.on.tryPut(funded{"unrelated", 1}))
			require.Less(t, time.Since(began), 2*roundTrip)
			return d.Put(funded{"total", total})
		}))
		require.LessOrEqual(t, executions, 4)
		require.NoError(t, other.running.Wait())
		want := []string{fmt.Sprint("total|", executions-1)}
		require.Equal(t, want, own.rows(2, `SELECT id, balance FROM wallets WHERE id = 'total'`))
	})
}

// Each execution reads a row that none before it has read, and loses on that one.
func TestADecisionWhoseRowsChangeDoesNotStarve(t *testing.T) {
	withRival(t, bank, func(t *testing.T, own *running, other *rival) {
		executions := 0
		require.NoError(t, own.do(func(d *service.Decision) error {
			executions++
			id := fmt.Sprint(executions)
			row := rowOf(d, wallets, id)
			other.strike(funded{id, 1})
			return d.Put(funded{"seen", row.Balance})
		}))
		require.LessOrEqual(t, executions, executionsMax)
	})
}

// A writer that ignores reservations still wins, and the decision commits when it has stopped.
func TestAReservationDoesNotReplaceTheLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(bank...)
		const rivals = 2 * executionsMax
		executions := 0
		require.NoError(t, r.do(func(d *service.Decision) error {
			row, _, err := wallets.Find(d, "a")
			if executions++; err == nil && executions <= rivals {
				s.raw(0, "funded", `{"Wallet":"a","Amount":1}`, waltz.LockName("wallets").Text("a"))
			}
			return d.Put(funded{"seen", row.Balance})
		}))
		require.Equal(t, []string{fmt.Sprint("a|", rivals), fmt.Sprint("seen|", rivals)}, r.rows(2, allWallets))
	})
}

// Two instances write one row all the time. They alternate, so few transactions are refused, and each
// round trip commits many.
func TestInstancesAlternateOnAContendedRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers, each = 12, 20
		s := onSQLite(t, 1)
		instances := []*running{s.start(bank...), s.start(bank...)}
		instances[0].put(funded{"a", callers * each}, funded{"b", 0})
		instances[1].put()
		s.log.Delay(roundTrip)
		var all errgroup.Group
		var attempts atomic.Int64
		for n := range callers {
			all.Go(func() error {
				for range each {
					res, err := instances[n%2].Decide(t.Context(), "", sending(sent{"a", "b", 1}))
					if err != nil {
						return err
					}
					attempts.Add(int64(res.Attempts))
				}
				return nil
			})
		}
		require.NoError(t, all.Wait())
		require.Equal(t, []string{"a|0", fmt.Sprint("b|", callers*each)}, instances[0].rows(2, allWallets))
		require.Less(t, attempts.Load(), int64(callers*each*6/5))
	})
}

// The instance that has lost a race stands back. It takes over when the other one stops, and at
// once for a reader.
func TestOneInstanceAppliesABusyLog(t *testing.T) {
	testStandingBack(t, 10, roundTrip, 250*time.Millisecond)
}

// At a modest rate, it takes over as soon as Options.Linger has passed.
func TestOneInstanceAppliesAQuietLog(t *testing.T) {
	testStandingBack(t, 1, 26*time.Millisecond, 0)
}

func testStandingBack(t *testing.T, burst int, pause, takeover time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		instances := []*running{s.start(bank...), s.start(bank...)}
		commit := func(bursts int) {
			for range bursts {
				s.log.SuspendFeed()
				for range burst {
					s.raw(0, "funded", `{"Wallet":"a","Amount":1}`, waltz.LockName("wallets").Text("a"))
				}
				s.log.ResumeFeed()
				<-time.After(pause)
			}
		}
		lost := func() uint64 { return instances[0].Status()[0].Lost + instances[1].Status()[0].Lost }
		byBatches := func() (idle, applying *running) {
			before := instances[0].Status()[0].Batches
			commit(5)
			if instances[0].Status()[0].Batches > before {
				return instances[1], instances[0]
			}
			return instances[0], instances[1]
		}
		commit(15)
		before := lost()
		idle, _ := byBatches()
		require.Equal(t, before, lost())

		commit(1)
		began := time.Now()
		require.NoError(t, idle.CatchUp(t.Context()))
		require.Zero(t, time.Since(began))

		commit(15)
		idle, applying := byBatches()
		require.NoError(t, applying.stop())
		commit(3)
		<-time.After(takeover)
		require.EqualValues(t, len(s.log.All(0))-1, idle.Status()[0].HighWaterMark)
	})
}
