package sqlite

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/applier/driver"
)

func TestGuarantees(t *testing.T) {
	appliertest.Run(t, appliertest.Database[Tx, Snapshot]{
		KeyTypes: keyTypes, Write: writeRows, Snapshots: snapshotsMax,
		New: newEmpty,
		Exec: func(ctx context.Context, tx Tx, query string, args ...any) error {
			_, err := tx.ExecContext(ctx, query, args...)
			return err
		},
		Count: func(ctx context.Context, tx Tx, query string, args ...any) (n int64, err error) {
			return n, tx.QueryRowContext(ctx, query, args...).Scan(&n)
		},
		Read: func(ctx context.Context, s Snapshot, query string, args ...any) (n int64, err error) {
			err = s.QueryRowContext(ctx, query, args...).Scan(&n)
			return n, err
		},
	})
}

func newEmpty(t *testing.T) appliertest.Empty[Tx, Snapshot] {
	path := filepath.Join(t.TempDir(), "view.db")
	require.NoError(t, migrate(t.Context(), path, applier.Options{}))
	db, err := OpenDB(path)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return appliertest.Empty[Tx, Snapshot]{
		DB:      db,
		Connect: func() (driver.Database[Tx, Snapshot], error) { return openDatabase(path) },
		Exec: func(query string, args ...any) error {
			_, err := db.Exec(query, args...)
			return err
		},
		Count: func(query string, args ...any) (n int64, err error) {
			err = db.QueryRow(query, args...).Scan(&n)
			return n, err
		},
		Clear: func() error { return clearDatabase(db) },
	}
}

func clearDatabase(db *sql.DB) error {
	var drop string
	err := db.QueryRow("SELECT group_concat('DROP TABLE ' || name, ';') FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'waltz%' AND name NOT LIKE 'sqlite%'").Scan(&drop)
	if err != nil {
		return err
	}
	_, err = db.Exec(drop + "; DELETE FROM waltz_high_water_marks; DELETE FROM waltz_keys; DELETE FROM waltz_dead_letters; DELETE FROM waltz_view_kinds")
	return err
}
