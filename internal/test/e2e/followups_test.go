package e2e

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// transferBooks is what the log says about the money of examples/transfers. It shares no code with that.
type transferBooks struct {
	*tail
	balances  map[int64]int64
	transfers map[string]*transferStory
	ended     int
}

type transferStory struct {
	From, To, Amount int64
	steps            map[string]waltz.Partition // by kind
}

func (b *transferBooks) enter(kind string, c waltz.Committed) {
	if kind == "" {
		// An instance that gets a cause a second late compares its clock with the log's.
		require.Regexp(b.t, `^waltz\.(claim|clock):`, c.Key, "%s", c.Data)
		return
	}
	var tx struct {
		ID                                 string
		Account, Deposit, From, To, Amount int64
	}
	require.NoError(b.t, json.Unmarshal(c.Data, &tx))
	switch kind {
	case "opened":
		b.balances[tx.Account] += tx.Deposit
		return
	case "debited":
		b.balances[tx.From] -= tx.Amount
		require.GreaterOrEqual(b.t, b.balances[tx.From], int64(0), "account %d is overdrawn", tx.From)
	case "credited":
		b.balances[tx.To] += tx.Amount
		b.ended++
	case "refunded":
		b.balances[tx.From] += tx.Amount
		b.ended++
	}
	if b.transfers[tx.ID] == nil { // any step may be read first
		b.transfers[tx.ID] = &transferStory{tx.From, tx.To, tx.Amount, map[string]waltz.Partition{}}
	}
	s := b.transfers[tx.ID]
	require.Equal(b.t, [3]int64{s.From, s.To, s.Amount}, [3]int64{tx.From, tx.To, tx.Amount})
	require.NotContains(b.t, s.steps, kind, "transfer %s", tx.ID)
	s.steps[kind] = c.Partition
}

// goesOn waits until all transfers so far have ended, and some more.
func (b *transferBooks) goesOn(more int) {
	b.read()
	var open []*transferStory
	for _, s := range b.transfers {
		open = append(open, s)
	}
	want := b.ended + more
	b.until("transfers end", func() bool {
		open = slices.DeleteFunc(open, func(s *transferStory) bool {
			return s.is("debited", "credited") || s.is("debited", "bounced", "refunded")
		})
		return len(open) == 0 && b.ended >= want
	})
}

func (s *transferStory) is(kinds ...string) bool {
	return len(kinds) == len(s.steps) && !slices.ContainsFunc(kinds, func(kind string) bool { _, has := s.steps[kind]; return !has })
}

func balancesIn(t *testing.T, file string) map[int64]int64 {
	all := map[int64]int64{}
	require.NoError(t, sqldb.With("sqlite://"+file, func(db *sql.DB) error {
		rows, err := db.QueryContext(t.Context(), `SELECT id, balance FROM accounts`)
		require.NoError(t, err)
		defer rows.Close()
		for rows.Next() {
			var account, balance int64
			require.NoError(t, rows.Scan(&account, &balance))
			all[account] = balance
		}
		return rows.Err()
	}))
	return all
}

// TestTransfersAcrossPartitions runs two instances of examples/transfers on 16 partitions, while they are killed and lose their
// databases. Each transfer is credited or refunded once, and no money is lost or made.
func TestTransfersAcrossPartitions(t *testing.T) {
	testrun.Long(t)
	const partitions, accounts, deposit = 16, 96, 1000
	some, name := sized(30, 150, 10_000, "between_faults")
	t.Run(name, func(t *testing.T) {
		log := newServer(t, partitions)
		ctx, cancel := context.WithTimeout(t.Context(), 5*patience())
		defer cancel()
		defer http.DefaultClient.CloseIdleConnections()
		folder := filepath.Join(t.TempDir(), "databases")
		files, all := []string{folder + "/a.db", folder + "/b.db"}, []*instance{}
		for _, file := range files {
			i := example(t, "transfers", "-log", log.url(), "-db", file, "-lease", "400ms")
			i.launch()
			all = append(all, i)
		}
		b := &transferBooks{balances: map[int64]int64{}, transfers: map[string]*transferStory{}}
		b.tail = newTail(t, log.url(), b.enter, "opened", "debited", "credited", "bounced", "refunded")
		for n := range accounts {
			got := final(ctx, t, all, "POST", "/accounts", fmt.Sprint(n), fmt.Sprintf(`{"Account":%d,"Deposit":%d}`, n, deposit))
			require.Equal(t, http.StatusOK, got.status, got.text)
		}

		var answered sync.Map
		stop := paced(t, new(atomic.Int64), func(n int64) { // a quarter of the payees don't exist
			body := fmt.Sprintf(`{"From":%d,"To":%d,"Amount":%d}`, n%accounts, rand.IntN(accounts*4/3), 1+rand.IntN(deposit/2))
			if got := final(ctx, t, all, "POST", "/transfers", fmt.Sprint(n), body); got.status != http.StatusConflict {
				var debit struct{ ID string }
				require.Equal(t, http.StatusOK, got.status, got.text)
				require.NoError(t, json.Unmarshal([]byte(got.text), &debit))
				answered.Store(debit.ID, true)
			}
		})
		b.goesOn(some)
		all[0].process.kill()
		b.goesOn(some) // so the other one has nearly all the work
		all[0].launch()
		for onItsWay := false; !onItsWay; { // until the databases were lost while money was in neither account
			all[1].process.kill()
			b.until("money is on its way", func() bool { return len(b.transfers) > b.ended })
			all[0].process.kill()
			b.read()
			onItsWay = len(b.transfers) > b.ended
			require.NoError(t, os.RemoveAll(folder))
			all[0].launch()
			all[1].launch()
			b.goesOn(some)
		}
		b.until("each partition has taken part", func() bool { return !slices.ContainsFunc(b.debits(), func(n int) bool { return n == 0 }) })
		stop()
		b.goesOn(0)
		for _, i := range all {
			require.Equal(t, http.StatusOK, final(ctx, t, []*instance{i}, "GET", "/accounts/0", "", "").status)
		}
		for _, file := range files {
			b.until("the tables have caught up", func() bool { return maps.Equal(b.balances, balancesIn(t, file)) })
		}
		terminate(t, all...)
		b.read()

		var total, refunded, crossed int64
		for _, balance := range b.balances {
			total += balance
		}
		require.EqualValues(t, accounts*deposit, total)
		require.Len(t, b.balances, accounts)
		for id, s := range b.transfers {
			_, was := answered.LoadAndDelete(id)
			require.True(t, was, "nobody was told of transfer %s", id)
			if s.To >= accounts {
				require.True(t, s.is("debited", "bounced", "refunded"), "%s: %+v", id, s)
				refunded++
			} else if require.True(t, s.is("debited", "credited"), "%s: %+v", id, s); s.steps["debited"] != s.steps["credited"] {
				crossed++
			}
		}
		for id := range answered.Range {
			require.Fail(t, "a transfer is not in the log", id)
		}
		t.Logf("%d transfers: %d credited in another partition, %d refunded", len(b.transfers), crossed, refunded)
		require.NotZero(t, refunded)
		require.NotZero(t, crossed)
	})
}

// debits returns how many transfers have begun in each partition.
func (b *transferBooks) debits() []int {
	all := make([]int, len(b.next))
	for _, s := range b.transfers {
		if p, has := s.steps["debited"]; has {
			all[p]++
		}
	}
	return all
}
