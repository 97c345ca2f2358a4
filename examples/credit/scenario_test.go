package main

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const createDebts = "CREATE TABLE debts (card INTEGER PRIMARY KEY, dollars INTEGER)"

// newDatabase returns a new file in which some statements were executed.
func newDatabase(t *testing.T, statements string) string {
	file := filepath.Join(t.TempDir(), "credit.db")
	db, err := sqlite.OpenDB(file)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), statements)
	require.NoError(t, err)
	return file
}

func TestAChargeMustFitTheLimit(t *testing.T) {
	log, file := waltztest.New(t, 1), newDatabase(t, createDebts)
	view, err := sqlite.Open(t.Context(), log.Client(), file, applier.Options{Name: "credit"}, debts.On(charged, addCharge))
	require.NoError(t, err)
	s := waltztest.NewScenario(log, view)

	s.Given(charged, Charge{Card: 7, Dollars: 60})
	require.Equal(t, Charge{Card: 7, Dollars: 40}, s.Commits(Charge{Card: 7, Dollars: 40}.decide, charged))
	require.EqualError(t, s.Declines(Charge{Card: 7, Dollars: 1}.decide), "over the limit")
}

// reports collects the errors that would fail a test.
type reports struct {
	testing.TB
	text string
}

func (r *reports) Errorf(format string, args ...any) { r.text += fmt.Sprintf(format, args...) }

func TestAScenarioFindsAnEventWithoutTheLock(t *testing.T) {
	const cardLock waltz.LockName = "card"
	failures := &reports{TB: t}
	s := startCredit(t, waltztest.New(failures, 1), newDatabase(t, createDebts))
	s.Commits(func(ctx context.Context, view sqlite.Snapshot, b *txcontext.Builder) error {
		var debt int64
		if err := view.QueryRowContext(ctx, "SELECT coalesce(sum(dollars), 0) FROM debts WHERE card = 7").Scan(&debt); err != nil {
			return err
		}
		b.Write(cardLock.ID(7))
		return charged.Put(b, Charge{Card: 7, Dollars: 100 - debt})
	}, charged)

	s.Given(imported, Charge{Card: 7, Dollars: 1}, cardLock.ID(7))
	require.Empty(t, failures.text)

	s.Given(imported, Charge{Card: 7, Dollars: 1})
	require.Contains(t, failures.text, "A lock is missing")
}
