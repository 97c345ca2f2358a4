package service_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

func (s site) verified(events ...service.Event) *service.Verification {
	s.t.Helper()
	v, err := service.Verify(s.t.Context(), s.Options, events...)
	require.NoError(s.t, err)
	return v
}

// inspected is like verified, but records nothing.
func (s site) inspected(events ...service.Event) *service.Verification {
	s.t.Helper()
	v, err := service.VerifyReadOnly(s.t.Context(), s.Options, events...)
	require.NoError(s.t, err)
	return v
}

func (s site) requireVerified(events ...service.Event) *service.Verification {
	s.t.Helper()
	v := s.verified(events...)
	require.True(s.t, v.OK(), "%s", v)
	return v
}

func (s site) changeByHand(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		require.NoError(s.t, sqldb.Exec(s.t.Context(), s.address, statement))
	}
}

func TestVerifyFindsEveryRowThatWasChangedByHand(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 3, func(t *testing.T, s site) {
		_, err := service.Verify(t.Context(), s.Options, onPlainCards)
		require.ErrorContains(t, err, "no tables of this version")
		r := s.start(onPlainCards)
		for i := range 30 {
			require.NoError(t, r.tryPut(drawn{Card: fmt.Sprint(i % 12)}))
		}
		r.put(drawn{"11", "delete"})
		s.requireVerified(onPlainCards)
		s.requireVerified(onNotedCards) // its column does not exist yet

		require.NoError(t, r.stop()) // it would record the damage at some moment
		s.changeByHand(`UPDATE cards SET n = 9 WHERE id = '1'`, `DELETE FROM cards WHERE id = '2'`, `INSERT INTO cards (id, n) VALUES ('11', 1), ('x', 1)`)
		for _, s.MemoryMax = range []int{0, 700} {
			require.Equal(t, `service test, version 1: compared 12 rows in 1 table with a replay of 31 transactions
table cards: 1 missing, 2 surplus, 1 different
  row ("1") differs in n
  row ("11") is surplus
  row ("2") is missing
  row ("x") is surplus
the tables differ from the log: if a function was edited, run plan for the remedy; otherwise undo the change and verify again, or raise Options.Version, which builds new tables
`, s.verified(onPlainCards).String())
		}
	})
}

func TestVerifyIsExactWhileTheTablesAreWritten(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 2, func(t *testing.T, s site) {
		r := s.start(onPlainCards)
		stop := parallel.Start(t.Context(), func(ctx context.Context) {
			for i := 0; ctx.Err() == nil; i++ {
				assert.NoError(t, r.tryPut(drawn{Card: fmt.Sprint(i % 7)}))
				assert.NoError(t, r.CatchUp(t.Context()))
			}
		})
		defer stop()
		s.MemoryMax = 700
		for range 3 {
			r.put(addA)
			s.requireVerified(onPlainCards)
		}
	})
}

func TestVerifyReplaysAgainIfADeadLetterIsAppliedMeanwhile(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(bank...)
	r.put(funded{"a", 1})
	s.raw(0, "funded", `{"Wallet":"b","Amount":5}`) // without its lock
	r.put()
	require.NoError(t, r.stop())
	require.Equal(t, 1, s.requireVerified(bank...).DeadLetters)
	s.changeByHand(`UPDATE waltz_dead_letters SET state = 'discarded'`)
	require.Equal(t, 1, s.requireVerified(bank...).DeadLetters)

	retry := sync.OnceFunc(func() {
		s.changeByHand(`DELETE FROM waltz_dead_letters`, `INSERT INTO wallets (id, balance) VALUES ('b', 5)`)
	})
	v := s.requireVerified(onSent, service.Apply("funded", func(w *service.Writes, f funded) {
		retry()
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
	}, wallets))
	require.Zero(t, v.DeadLetters)
}

func TestVerifyReplaysFollowedTablesFromThePartitionsOfTheSet(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 3)
	s.Partitions = []waltz.Partition{0, 2}
	totals := service.NewTable[string, wallet]("totals")
	following := service.Follow("funded", func(w *service.Writes, f funded) {
		totals.Upsert(w, "all", func(r *wallet) { r.Balance += f.Amount })
	}, totals)
	for p := range waltz.Partition(3) {
		s.raw(p, "funded", `{"Wallet":"a","Amount":5,"Other":1}`)
	}
	s.after([]service.Event{following})
	require.EqualValues(t, 2, s.requireVerified(following).Kinds[0].Transactions)
	s.changeByHand(`UPDATE totals SET balance = 15`)
	require.False(t, s.verified(following).OK())
}

func TestVerifyNamesRowsThatMayDifferFromARebuild(t *testing.T) {
	t.Parallel()
	t.Run("FromNowOn", func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after([]service.Event{onPlainCards}, addA)
		_, noting := cardsWith(func(d drawn, c *notedCard) {
			c.N++
			c.Note = &d.Card
		})
		s.after([]service.Event{noting.FromNowOn()}, drawn{Card: "b"})
		require.Contains(t, s.requireVerified(noting.FromNowOn()).String(), "would change 1 row of the table cards")
		s.functionsFit(noting.FromNowOn())
	})
	t.Run("Ignoring", func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after([]service.Event{onNotedCards}, notedDrawn{Card: "a", Note: new("x")})
		_, plain := cardsWith(func(_ drawn, c *notedCard) { c.N++ })
		require.Contains(t, s.requireVerified(plain.Ignoring("Note")).String(), "because the program ignores")
		s.functionsFit(plain.Ignoring("Note"))
	})
	t.Run("Ignore", func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after(bank, funded{"a", 5}, funded{"b", 5}, sent{"a", "b", 1})
		s.functionsFit(onSent, service.Ignore("funded"))
		require.Contains(t, s.requireVerified(onSent, service.Ignore("funded")).String(), "would change 2 rows")
	})
}

func TestAChangedIndexFunctionIsFoundInAnyRow(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 1, func(t *testing.T, s site) {
		type dealt struct{ From int }
		indexed := func(value func(n int64) (int64, bool)) service.Event {
			deck := service.NewTable[int, card]("deck")
			service.NewGroup(deck, "suit", func(_ int, c card) (int64, bool) { return value(c.N) })
			return service.Apply("dealt", func(w *service.Writes, d dealt) {
				for i := d.From; i < d.From+210; i++ {
					deck.Put(w, i, card{int64(i)})
				}
			}, deck)
		}
		first := indexed(func(n int64) (int64, bool) { return n % 4, n != 1000 })
		var deals []any
		for i := range 10 {
			deals = append(deals, dealt{210 * i})
		}
		s.after([]service.Event{first}, deals...)
		require.EqualValues(t, 2100, s.requireVerified(first).Tables[0].Rows)
		edited := indexed(func(n int64) (int64, bool) { return n % 4, true })
		require.Equal(t, []service.VerifiedIndex{{Name: "deck.suit", Missing: 1}}, s.verified(edited).Indexes)
		require.Contains(t, s.findingsAt("refusal", edited), "the function of the index deck.suit has changed")
	})
}
