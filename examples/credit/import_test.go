package main

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// imported says that a row of the old table was taken over as it was.
var imported = waltz.NewKind[Charge]("charge.imported")

// importCharges commits one event for each old row. It can be killed, and run again.
func importCharges(ctx context.Context, runner *txcontext.Runner[sqlite.Snapshot], db *sql.DB) error {
	rows, err := db.QueryContext(ctx, "SELECT id, card, dollars FROM charges ORDER BY id")
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		var id int64
		var c Charge
		if err := rows.Scan(&id, &c.Card, &c.Dollars); err != nil {
			return err
		}
		_, err := runner.Run(ctx, txcontext.Work[sqlite.Snapshot]{
			Key:     fmt.Sprint("import charge ", id),
			Request: c,
			Execute: func(_ context.Context, _ sqlite.Snapshot, b *txcontext.Builder) error {
				return imported.Put(b, c)
			},
		})
		if err != nil {
			return fmt.Errorf("import charge %d: %w", id, err)
		}
	}
	return rows.Err()
}

func startCredit(t *testing.T, log *waltztest.Log, file string) *waltztest.Scenario[sqlite.Snapshot] {
	view, err := sqlite.Open(t.Context(), log.Client(), file, applier.Options{Name: "credit"}, debts.On(charged, addCharge), debts.On(imported, addCharge))
	require.NoError(t, err)
	return waltztest.NewScenario(log, view)
}

func TestImportedRowsCountAndSurviveARebuild(t *testing.T) {
	const existing = "CREATE TABLE charges (id INTEGER PRIMARY KEY, card, dollars); INSERT INTO charges VALUES (1, 7, 50), (2, 7, 30);"
	log, file := waltztest.New(t, 1), newDatabase(t, existing+createDebts)
	db, err := sqlite.OpenDB(file)
	require.NoError(t, err)
	defer db.Close()
	s := startCredit(t, log, file)

	for range 2 {
		require.NoError(t, importCharges(t.Context(), s.Runner, db))
	}

	require.Len(t, log.All(0), 2)
	require.EqualError(t, s.Declines(Charge{Card: 7, Dollars: 21}.decide), "over the limit")
	rebuilt := startCredit(t, log, newDatabase(t, createDebts))
	rebuilt.Commits(Charge{Card: 7, Dollars: 20}.decide, charged)
	require.EqualError(t, rebuilt.Declines(Charge{Card: 7, Dollars: 1}.decide), "over the limit")

	_, err = db.ExecContext(t.Context(), "UPDATE charges SET dollars = 31 WHERE id = 2")
	require.NoError(t, err)
	require.ErrorIs(t, importCharges(t.Context(), s.Runner, db), txcontext.ErrKeyReused)
}
