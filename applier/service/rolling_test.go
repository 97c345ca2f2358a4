package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// release is a version of the bank.
type release struct {
	version int
	events  []service.Event
	// draw returns a transaction. If fresh is false, it uses nothing that is new in this release, as a canary does.
	draw func(r *rand.Rand, fresh bool) any
}

// releases each add something: a field, a kind, a table for a new kind, and a table for an old kind.
func releases() []release {
	type flagged struct{ Wallet string }
	flags, deposits := service.NewTable[string, count]("flags"), service.NewTable[string, count]("deposits")
	onFlagged := service.Apply("flagged", func(w *service.Writes, f flagged) { flags.Upsert(w, f.Wallet, countUp) }, flags)
	counting := service.Apply("funded", func(w *service.Writes, f fundedWithFee) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount - f.Fee })
		deposits.Upsert(w, f.Wallet, countUp)
	}, wallets, deposits)
	id := func(r *rand.Rand) string { return fmt.Sprint(r.IntN(6)) }
	drawing := func(known int) func(*rand.Rand, bool) any {
		return func(r *rand.Rand, fresh bool) any {
			most := known
			if fresh {
				most++
			}
			return []any{fundedWithFee{id(r), 5, 0}, fundedWithFee{id(r), 5, 2}, sent{id(r), id(r), 1}, flagged{id(r)}}[r.IntN(min(most, 4))]
		}
	}
	return []release{
		{1, []service.Event{onFunded}, func(r *rand.Rand, _ bool) any { return funded{id(r), 5} }},
		{1, []service.Event{onFundedWithFee}, drawing(1)},
		{1, []service.Event{onFundedWithFee, onSent}, drawing(2)},
		{1, []service.Event{onFundedWithFee, onSent, onFlagged}, drawing(3)},
		{2, []service.Event{counting, onSent, onFlagged}, drawing(4)},
	}
}

// Instances of neighbouring releases start and stop at random, while callers use them. Some are refused, and some end by themselves.
// At the end, the tables of both versions are what a rebuild gives, and what the log says.
func TestDeploysUnderLoad(t *testing.T) {
	for seed := range uint64(testrun.Size(1, 2, 100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			onAnySystem(t, 1+int(seed%2)*3, func(t *testing.T, s site) { playDeploys(t, s, seed) })
		})
	}
}

func playDeploys(t *testing.T, s site, seed uint64) {
	all, r := releases(), rand.New(rand.NewPCG(seed, 0))
	var callers sync.WaitGroup
	var answered atomic.Int64
	var live []*running
	// start starts an instance with two callers, and returns when it has got some answers, or has ended.
	start := func(n int, fresh bool) error {
		instance, err := s.version(all[n].version).try(all[n].events...)
		if err != nil {
			return err
		}
		live = append(live, instance)
		var first sync.WaitGroup
		for range 2 {
			r := rand.New(rand.NewPCG(seed, r.Uint64()))
			first.Add(1)
			enough := sync.OnceFunc(first.Done)
			callers.Go(func() {
				defer enough()
				for i := range 80 {
					switch err := instance.tryPut(all[n].draw(r, fresh)); instance.CodeOf(err) {
					case service.CodeOK:
						answered.Add(1)
					case service.CodeNotFound:
					case service.CodeInternal:
						t.Error(err)
					default:
						return
					}
					if i == 15 {
						enough()
					}
				}
			})
		}
		first.Wait()
		return nil
	}
	stopOne := func() {
		i := r.IntN(len(live))
		if err := live[i].stop(); err != nil {
			require.ErrorIs(t, err, service.ErrOutdated)
		}
		live = slices.Delete(live, i, i+1)
	}
	require.NoError(t, start(0, true))
	for n := 1; n < len(all); n++ {
		require.NoError(t, start(n, false), "the canary of release %d", n)
		for r.IntN(2) == 0 && len(live) > 0 {
			stopOne()
		}
		require.NoError(t, start(n-1, true), "back to release %d", n-1)
		require.NoError(t, start(n, true))
		if err := start(n-1, true); err != nil { // it is refused, or it ends
			require.ErrorContains(t, err, "is missing")
		}
		for len(live) > 2 {
			stopOne()
		}
	}
	for len(live) > 0 {
		stopOne()
	}
	callers.Wait()

	want := walletsOf(t, s)
	require.GreaterOrEqual(t, len(s.log.All(0)), int(answered.Load()))
	old, last, rebuilt := s.start(all[3].events...), s.version(2).start(all[4].events...), s.emptied().start(all[4].events...)
	for _, instance := range []*running{old, last, rebuilt} {
		require.Equal(t, want, instance.rows(2, allWallets))
		require.Equal(t, rebuilt.rows(2, `SELECT id, n FROM flags ORDER BY id`), instance.rows(2, `SELECT id, n FROM flags ORDER BY id`))
	}
	require.Equal(t, rebuilt.rows(2, `SELECT id, n FROM deposits ORDER BY id`), last.rows(2, `SELECT id, n FROM deposits ORDER BY id`))
}

// walletsOf computes the balances from the log alone.
func walletsOf(t *testing.T, s site) (rows []string) {
	balances := map[string]int32{}
	for c, err := range s.log.Client().Read(context.Background(), 0, 0, 1<<30) {
		require.NoError(t, err)
		var v struct {
			Wallet, From, To string
			Amount, Fee      int32
		}
		require.NoError(t, json.Unmarshal(c.Data, &v))
		switch c.Header {
		case waltz.NewKind[any]("funded").Header:
			balances[v.Wallet] += v.Amount - v.Fee
		case waltz.NewKind[any]("sent").Header:
			balances[v.From] -= v.Amount
			balances[v.To] += v.Amount
		}
	}
	for _, id := range slices.Sorted(maps.Keys(balances)) {
		rows = append(rows, fmt.Sprint(id, "|", balances[id]))
	}
	return rows
}
