package service_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func tenantOf(wallet string) string { return strings.Split(wallet, "/")[0] }

// spreadBank returns the bank with another placement.
func spreadBank(partitionKey func(string) string) []service.Event {
	t := service.NewTable[string, wallet]("wallets").PartitionBy(partitionKey)
	return []service.Event{
		service.Apply("funded", func(w *service.Writes, f funded) { t.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount }) }, t),
		service.Apply("sent", func(w *service.Writes, s sent) {
			t.Update(w, s.From, func(r *wallet) { r.Balance -= s.Amount })
			t.Update(w, s.To, func(r *wallet) { r.Balance += s.Amount })
		}, t),
	}
}

func TestADecisionStaysWithOnePartitionKey(t *testing.T) {
	for _, partitions := range []int{1, 16} {
		r := onSQLite(t, partitions).start(spreadBank(tenantOf)...)
		for i := range 8 {
			a, b := fmt.Sprint(i, "/a"), fmt.Sprint(i, "/b")
			r.put(funded{a, 5}, funded{b, 0})
			res, err := r.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(sent{a, b, 1}) })
			require.NoError(t, err)
			require.Equal(t, r.Log().PartitionFor(fmt.Sprint(i)), res.Partition)
			if i > 0 {
				require.ErrorContains(t, r.tryPut(sent{a, "0/b", 1}), `but wallets "0/b" is placed by the key "0"`)
			}
		}
	}
}

func TestPlacementOfEntities(t *testing.T) {
	load := func(context.Context, service.View, string) (int, error) { return 0, nil }
	for _, partitions := range []int{1, 16} {
		own, kept, byTenant := service.NewEntity("own", load), service.NewEntity("kept", load).Together(), service.NewEntity("tenants", load).PartitionBy(tenantOf)
		r := onSQLite(t, partitions).start(onFunded, service.On("sent", none[sent], service.ChangesEach(byTenant, func(s sent) []string { return []string{s.From, s.To, s.To} })))
		with := func(e *service.Entity[string, int]) error {
			return r.do(func(d *service.Decision) error {
				_, _ = e.Read(d, "x")
				return d.Put(funded{"a", 1})
			})
		}
		require.NoError(t, with(kept))
		require.ErrorContains(t, with(own), "see Together and PartitionBy")
		require.NoError(t, r.tryPut(sent{"1/a", "1/b", 1}))
		require.ErrorContains(t, r.tryPut(sent{"1/a", "2/b", 1}), "is placed by the key")
	}
}

func TestWhatHasTransactionsCannotMove(t *testing.T) {
	s := onSQLite(t, 16)
	var deposits []any
	for i := range 20 {
		deposits = append(deposits, funded{fmt.Sprint(i, "/a"), 1})
	}
	s.after(bank)
	s.after(spreadBank(tenantOf), deposits...) // it had none
	s.refuses("was placed by PartitionBy, and would now be placed together", bank...)
	moved := spreadBank(strings.ToUpper)
	s.refuses("what has transactions can't move", moved...)
	s.version(2).refuses("what has transactions can't move", moved...)
	fresh := s.emptied().start(moved...) // only the log can tell
	require.Error(t, fresh.tryPut(funded{"new", 1}))
	require.ErrorContains(t, fresh.ends(), "what has transactions can't move")
	require.Len(t, s.start(spreadBank(tenantOf)...).rows(2, allWallets), 20)

	one := onSQLite(t, 1) // nothing moves there
	one.after(bank, deposits...)
	one.after(moved, deposits...)
}

// The decision chooses the ID of a new thing, and the ID chooses the partition.
func TestARepeatedRequestCommitsOnce(t *testing.T) {
	r := onSQLite(t, 16).start(spreadBank(tenantOf)...)
	for key := range 3 {
		for range 10 {
			_, err := r.Decide(t.Context(), fmt.Sprint(key), func(d *service.Decision) error { return d.Put(funded{d.NewID().String(), 1}) })
			require.NoError(t, err)
		}
	}
	for range 60 {
		_, err := r.Decide(t.Context(), "random", func(d *service.Decision) error { return d.Put(funded{rand.Text(), 1}) })
		require.ErrorContains(t, err, "take new IDs from Decision.NewID")
	}
	for _, caller := range []string{"ada", "bob", "ada"} {
		_, err := r.Decide(service.WithCaller(t.Context(), caller), "0", func(d *service.Decision) error {
			require.NotEqual(t, d.NewID(), d.NewID())
			return d.Put(funded{d.NewID().String(), 1})
		})
		require.NoError(t, err)
	}
	require.Equal(t, []string{"5|5"}, r.rows(2, `SELECT count(*), sum(balance) FROM wallets`))
}

func TestGetInADecisionStaysWithOnePartitionKey(t *testing.T) {
	table := service.NewTable[string, wallet]("wallets").PartitionBy(tenantOf)
	for _, partitions := range []int{1, 16} {
		r := onSQLite(t, partitions).start(service.Apply("funded", func(w *service.Writes, f funded) { table.Put(w, f.Wallet, wallet{}) }, table))
		r.put(funded{"1/a", 0})
		for other, fails := range map[string]bool{"1/b": false, "2/b": true} {
			err := r.do(func(d *service.Decision) error {
				_, _ = table.Get(d.Context(), r.Service, "1/a")
				return d.Put(funded{other, 0})
			})
			require.Equal(t, fails, err != nil, "%v", err)
		}
	}
}
