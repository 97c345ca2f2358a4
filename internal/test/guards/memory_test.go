package guards

import (
	"context"
	"database/sql"
	"net/http"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/txcontext"
)

// remembering returns an instance that has the debt of the card 7 in memory.
func (s *site) remembering(o applier.Options) *instance {
	s.t.Helper()
	in := s.withDebts().inProduction().start(o)
	s.awaitMemory(in, debts)
	in.commit(within(debts, 100, seven))
	return in
}

func (s *site) migrate(statement string) {
	s.t.Helper()
	dialect, err := sqldb.DialectOf(s.db)
	require.NoError(s.t, err)
	program := migrations.Program{Dialect: dialect, Files: fstest.MapFS{"00001_change.sql": {Data: []byte("-- +goose Up\n" + statement)}}}
	require.NoError(s.t, sqldb.With(s.db, func(db *sql.DB) error { return program.Up(s.t.Context(), db) }))
}

func TestNoDecisionUsesAValueThatAMigrationHasChanged(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		in := s.remembering(applier.Options{})

		s.migrate(`UPDATE debts SET dollars = dollars * 100;`)

		require.ErrorIs(t, in.try(within(debts, 100, seven)), errOverLimit)
		s.awaitMemory(in, debts)
		require.EqualValues(t, 1000, in.sees(debts, 7))
		require.NotContains(t, statustest.Inspect(t, s.db), "bad:")
	})
}

func TestAnInstanceThatStartsDuringAPauseReadsTheTables(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		s.remembering(applier.Options{}).stop()
		s.exec(`INSERT INTO waltz_view_kinds VALUES ('flyway', 0, 0, 'paused', '')`)
		in := s.start(applier.Options{})

		for _, want := range []int64{20, 40, 80} {
			s.exec(`UPDATE debts SET dollars = dollars * 2`)
			require.Equal(t, want, in.sees(debts, 7))
		}

		s.exec(`DELETE FROM waltz_view_kinds WHERE fact = 'paused'`)
		s.awaitMemory(in, debts)
		require.EqualValues(t, 80, in.sees(debts, 7))
	})
}

func TestAChangeByHandMakesTheStatusBad(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		in := s.remembering(applier.Options{})

		s.exec(`UPDATE debts SET dollars = 95 WHERE card = 7`)

		poll.Eventually(t, func() bool {
			return strings.Contains(statustest.Inspect(t, s.db), "bad: A value in memory has differed from its row in the table debts")
		}, patience, 50*time.Millisecond)
		require.EqualValues(t, 95, in.sees(debts, 7))
	})
}

func TestAWriterWithoutTheLockMakesTheStatusBad(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, s *site) {
		s.remembering(applier.Options{})

		s.append(charged, "", seven, card.Int(7).Append())

		poll.Eventually(t, func() bool {
			return strings.Contains(statustest.Inspect(t, s.db), `bad: A transaction of the kind "charged" has changed a row of the table debts without its lock`)
		}, patience, 50*time.Millisecond)
	})
}

func addDebtAndFee(c *applier.Changes[int64, int64], ch charge) {
	c.Update(ch.Card, func(old int64) int64 { return old + ch.Dollars + 1 })
}

func TestTwoReleasesNeverDecideOnEachOthersValues(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		older := s.remembering(applier.Options{Linger: time.Hour})
		s.handlers = []applier.Handler[any]{debts.On(charged, addDebtAndFee)}
		newer := s.start(applier.Options{})

		for _, applying := range []*instance{newer, older, newer} {
			applying.reaches(s.append(charged, "", seven, debts.Lock(7).Append()))
			stored := s.number(`SELECT dollars FROM debts WHERE card = 7`)
			require.Equal(t, stored, older.sees(debts, 7))
			require.Equal(t, stored, newer.sees(debts, 7))
		}

		older.stop()
		s.awaitMemory(newer, debts)
		require.Equal(t, s.number(`SELECT dollars FROM debts WHERE card = 7`), newer.sees(debts, 7))
		require.NotContains(t, statustest.Inspect(t, s.db), "bad:")
	})
}

func TestValuesDecideNothingAfterAnAppliedVoidTransaction(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, s *site) {
		in := s.remembering(applier.Options{})

		in.reaches(s.void(s.end()))

		err := in.try(within(debts, 100, seven))
		require.ErrorContains(t, err, "which is void now")
		require.Equal(t, http.StatusServiceUnavailable, statusOf(err))
	})
}

func TestAValueLeavesOutADiscardedLetter(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		if s.system == "sqlite" {
			s.exec(`DROP TABLE charges`, strings.Replace(createCharges, "NOT NULL)", "CHECK (length(note) <= 10))", 1))
		}
		in := s.remembering(applier.Options{Policy: applier.PolicyDeadLetter})

		poison := s.append(charged, "", charge{7, 50, "a note that is too long"}, debts.Lock(7).Append())
		in.reaches(poison)
		require.ErrorAs(t, in.try(within(debts, 100, seven)), new(*txcontext.IncompleteError))

		discarded, err := in.discard(t.Context(), 0, poison, "a mistake")
		require.NoError(t, err)
		require.True(t, discarded)
		require.EqualValues(t, 10, in.sees(debts, 7))
		s.awaitMemory(in, debts)
		require.EqualValues(t, 10, in.sees(debts, 7))
		require.NotContains(t, statustest.Inspect(t, s.db), "has differed")
	})
}

func TestADecisionInMemoryKnowsItsKey(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, s *site) {
		in := s.remembering(applier.Options{})
		first, err := in.run(work{key: "k", request: seven, execute: within(debts, 100, seven), hasty: true})
		require.NoError(t, err)
		never := func(context.Context, query, *txcontext.Builder) error { panic("the key is done") }
		in.reaches(first.ID)

		again, err := in.run(work{key: "k", request: seven, execute: never})
		require.NoError(t, err)
		require.Equal(t, first.ID, again.ID)
		_, err = in.run(work{key: "k", request: charge{Card: 7, Dollars: 11}, execute: never})
		require.ErrorIs(t, err, txcontext.ErrKeyReused)
	})
}
