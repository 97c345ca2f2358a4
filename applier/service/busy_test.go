package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// roundTrip is how long the log takes for an append in these tests, in virtual time.
const roundTrip = 10 * time.Millisecond

// Many decisions on one row need one round trip together, and each is a transaction of its own.
func TestOneFlushCommitsMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(bank...)
		r.put(funded{"a", 40}, funded{"b", 0})
		s.log.Delay(roundTrip)
		began := time.Now()
		require.Equal(t, 40, race(t, []*running{r}, 50, func(d *service.Decision, _ int) error { return sending(sent{"a", "b", 1})(d) }))
		require.Less(t, time.Since(began), 8*roundTrip)
		require.Len(t, s.log.All(0), 42)
		require.Zero(t, r.Stats().Retries)
		require.Positive(t, r.Stats().Rested)
	})
}

// The first transaction is refused, because another program has taken the money. So the second one, which rests on it, must not commit.
// And a decline or a panic that rests on it must not reach the caller.
func TestNothingRestsOnARefusedTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(bank...)
		r.put(funded{"a", 10}, funded{"b", 0}, funded{"c", 0})
		require.NoError(t, r.do(sending(sent{"a", "b", 0})))
		synctest.Wait()
		s.log.SuspendFeed()
		s.raw(0, "funded", `{"Wallet":"a","Amount":-10}`, waltz.LockName("wallets").Text("a"))
		s.log.Delay(roundTrip)
		var sawMoney atomic.Int32
		errs := make([]error, 4)
		var all sync.WaitGroup
		for i, decide := range []func(*service.Decision) error{
			sending(sent{"a", "b", 10}),
			func(d *service.Decision) error { return putIf(d, rowOf(d, wallets, "b").Balance == 0, funded{"d", 1}) },
			func(d *service.Decision) error { return d.Put(funded{"e", 10 / (10 - rowOf(d, wallets, "b").Balance)}) },
			func(d *service.Decision) error {
				sawMoney.Add(rowOf(d, wallets, "b").Balance)
				return sending(sent{"b", "c", 10})(d)
			},
		} {
			all.Go(func() { errs[i] = r.do(decide) })
			synctest.Wait()
		}
		require.EqualValues(t, 10, sawMoney.Load())
		s.log.ResumeFeed()
		all.Wait()
		for i, want := range []service.Code{service.CodeDeclined, service.CodeOK, service.CodeOK, service.CodeDeclined} {
			require.Equal(t, want, r.CodeOf(errs[i]), "%d: %v", i, errs[i])
		}
		require.Equal(t, []string{"a|0", "b|0", "c|0", "d|1", "e|1"}, r.rows(2, allWallets))
	})
}

// With own SQL, the new value is not known. Decisions then commit in the order in which they have come, without a conflict.
func TestDecisionsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1).tables(createPurses)
		r := s.start(fundedOn(purses))
		r.put(funded{"a", 1000})
		s.log.Delay(roundTrip)
		var all errgroup.Group
		for n := range int32(20) {
			all.Go(func() error { return r.do(withdrawing(purses, "a", n)) })
			synctest.Wait()
		}
		require.NoError(t, all.Wait())
		for n, c := range s.log.All(0)[1:] {
			require.JSONEq(t, fmt.Sprintf(`{"Wallet":"a","Amount":%d}`, -n), string(c.Data))
		}
		require.Zero(t, r.Stats().Retries)
	})
}

// One instance keeps a row busy without a break. The other one still gets it, soon and each time.
func TestInstancesDoNotStarve(t *testing.T) {
	t.Run("with reservations", func(t *testing.T) { testNoStarving(t, 0, 30*roundTrip) })
	// Older releases make no reservations, and retry after a random backoff. A retry may miss the moment
	// in which the busy instance yields the row, so the limit allows for many retries.
	t.Run("without", func(t *testing.T) { testNoStarving(t, -1, 500*roundTrip) })
}

func testNoStarving(t *testing.T, memoryMax int, limit time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		greedy := s.start(bank...)
		modest := s.with(func(o *service.Options) { o.MemoryMax = memoryMax }).start(bank...)
		greedy.put(funded{"a", 1 << 30}, funded{"b", 0})
		s.log.Delay(roundTrip)
		var done atomic.Bool
		var callers errgroup.Group
		for n := range 4 {
			callers.Go(func() (err error) {
				<-time.After(time.Duration(n) * roundTrip / 4) // so that one is always in flight
				for err == nil && !done.Load() {
					err = greedy.do(sending(sent{"a", "b", 1}))
				}
				return err
			})
		}
		defer func() {
			done.Store(true)
			require.NoError(t, callers.Wait())
		}()
		for range 5 {
			<-time.After(10 * roundTrip)
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			_, err := modest.Decide(ctx, "", sending(sent{"a", "b", 1}))
			cancel()
			require.NoError(t, err)
		}
	})
}

// Two instances fight for few rows, while the log loses requests and answers. Each transaction says which balance its decision
// has read. The log, read from its start, must agree with each of them, and with each answer.
func TestChainsAreSerializable(t *testing.T) {
	type moved struct {
		Request  int
		From, To string
		Saw      int32
	}
	move := service.Apply("moved", func(w *service.Writes, m moved) {
		wallets.Update(w, m.From, func(r *wallet) { r.Balance-- })
		wallets.Update(w, m.To, func(r *wallet) { r.Balance++ })
	}, wallets)
	updated := service.NewEntity("purse", loadPurse)
	by := func(n int32) func(int32, moved) int32 { return func(old int32, _ moved) int32 { return old + n } }
	moveInSQL := service.On("moved", func(ctx context.Context, tx service.Tx, m moved) error {
		return tx.Exec(ctx, `UPDATE purses SET balance = balance + (id = $2) - (id = $1)`, m.From, m.To)
	}, service.Updates(updated, func(m moved) string { return m.From }, by(-1)), service.Updates(updated, func(m moved) string { return m.To }, by(1)))
	for name, c := range map[string]struct {
		events []service.Event
		read   func(d *service.Decision, id string) int32
	}{
		"tables":  {[]service.Event{onFunded, move}, func(d *service.Decision, id string) int32 { return rowOf(d, wallets, id).Balance }},
		"own SQL": {[]service.Event{fundedOn(updated), moveInSQL}, func(d *service.Decision, id string) int32 { n, _ := updated.Read(d, id); return n }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ids := onSQLite(t, 1).tables(createPurses), []string{"a", "b", "c", "d"}
			instances := []*running{s.start(c.events...), s.start(c.events...)}
			instances[0].put(funded{"a", 3}, funded{"b", 3}, funded{"c", 3}, funded{"d", 3})
			s.log.FailAppends(0.02, 1)
			each := testrun.Size(20, 80, 2000)
			answers := make([]service.Code, 16*each)
			var callers sync.WaitGroup
			for n := range 16 {
				callers.Go(func() {
					r := rand.New(rand.NewPCG(1, uint64(n)))
					for request := n * each; request < (n+1)*each; request++ {
						from, to, limit := pick(r, ids...), pick(r, ids...), pick(r, waitMax, waitMax, waitMax, time.Duration(r.IntN(3000))*time.Microsecond)
						ctx, cancel := context.WithTimeout(t.Context(), limit)
						_, err := instances[n%2].Decide(ctx, "", func(d *service.Decision) error {
							saw := c.read(d, from)
							return putIf(d, saw > 0, moved{request, from, to, saw})
						})
						cancel()
						answers[request] = instances[n%2].CodeOf(err)
					}
				})
			}
			callers.Wait()
			balances, committed := map[string]int32{"a": 3, "b": 3, "c": 3, "d": 3}, map[int]bool{}
			for _, tx := range s.log.All(0)[4:] {
				var m moved
				require.NoError(t, json.Unmarshal(tx.Data, &m))
				require.Equal(t, balances[m.From], m.Saw, "transaction %d", tx.ID)
				require.False(t, committed[m.Request], "request %d twice", m.Request)
				balances[m.From]--
				balances[m.To]++
				committed[m.Request] = true
			}
			for request, code := range answers {
				require.NotEqual(t, service.CodeInternal, code)
				require.True(t, code == service.CodeUnknown || committed[request] == (code == service.CodeOK), "request %d: %s", request, code)
			}
			require.Greater(t, len(committed), len(answers)/3)
			require.Positive(t, instances[0].Stats().Rested)
		})
	}
}

// The tables of a busy service wait for a larger batch: not for long, and not at all if somebody wants to read them.
func TestBusyTablesLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(bank...)
		behind := func() bool {
			synctest.Wait()
			return int(r.Status()[0].HighWaterMark) < len(s.log.All(0))-1
		}
		burst := func() {
			for rounds := 0; !behind(); rounds++ {
				require.Less(t, rounds, 100)
				s.log.SuspendFeed()
				for range 20 {
					require.NoError(t, r.tryPut(funded{"a", 1}))
				}
				s.log.ResumeFeed()
			}
		}
		burst()
		began := time.Now()
		r.put()
		require.Zero(t, time.Since(began))
		burst()
		<-time.After(25 * time.Millisecond)
		require.False(t, behind())
	})
}

// Events that come one by one share batches, but not while somebody reads the tables.
func TestALightLoadSharesBatchesUnlessTheTablesAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := onSQLite(t, 1).start(bank...)
		batchesOf20 := func() uint64 {
			before := r.Status()[0].Batches
			for range 20 {
				require.NoError(t, r.tryPut(funded{"a", 1}))
				<-time.After(6 * time.Millisecond)
			}
			return r.Status()[0].Batches - before
		}

		r.put(funded{"a", 1})
		<-time.After(25 * time.Millisecond) // the applier may have begun to linger before that read
		require.EqualValues(t, 20, batchesOf20())

		<-time.After(time.Second)
		require.EqualValues(t, 5, batchesOf20())
	})
}
