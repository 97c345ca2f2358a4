package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"log/slog"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var servers dbtest.Servers

// TestMain is also the main function of the process that is killed, because the test
// binary starts itself.
func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	kills.Main()
	os.Exit(servers.Run(m))
}

// patience limits how long a test waits for something that must happen.
const patience = 2 * time.Minute

// The tests that every database must pass.
func TestGuarantees(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	appliertest.Run(t, appliertest.Database[*Tx, *Snapshot]{
		KeyTypes: keyTypes, Write: writeRows, Snapshots: readsMax, Late: true,
		New: func(t *testing.T) appliertest.Empty[*Tx, *Snapshot] {
			return newEmpty(t, servers.MariaDB(t).NewDatabase(t))
		},
		Exec: func(ctx context.Context, tx *Tx, query string, args ...any) error {
			_, err := tx.ExecContext(ctx, query, args...)
			return err
		},
		Count: func(ctx context.Context, tx *Tx, query string, args ...any) (n int64, err error) {
			return n, tx.QueryRowContext(ctx, query, args...).Scan(&n)
		},
		Read: func(ctx context.Context, s *Snapshot, query string, args ...any) (n int64, err error) {
			err = s.QueryRowContext(ctx, query, args...).Scan(&n)
			return n, err
		},
	})
}

// partitionWord finds a column name of the tests' SQL that is a reserved word here.
var partitionWord = regexp.MustCompile(`\bpartition\b`)

func newEmpty(t *testing.T, url string) appliertest.Empty[*Tx, *Snapshot] {
	db := migrated(t, url)
	word := func(query string) string { return partitionWord.ReplaceAllString(query, "`partition`") }
	return appliertest.Empty[*Tx, *Snapshot]{
		DB: db,
		Connect: func() (driver.Database[*Tx, *Snapshot], error) {
			return open(context.Background(), url, applier.Options{})
		},
		Exec: func(query string, args ...any) error {
			_, err := db.Exec(word(query), args...)
			return err
		},
		Count: func(query string, args ...any) (n int64, err error) {
			err = db.QueryRow(word(query), args...).Scan(&n)
			return n, err
		},
		Clear: func() error { return clearDatabase(db) },
	}
}

func clearDatabase(db *sql.DB) error {
	var tables string
	err := db.QueryRow("SELECT group_concat(table_name) FROM information_schema.tables WHERE table_schema = database() AND table_name NOT LIKE 'waltz%'").Scan(&tables)
	if err != nil {
		return err
	}
	for _, query := range []string{"DROP TABLE " + tables, "DELETE FROM waltz_high_water_marks", "DELETE FROM waltz_keys", "DELETE FROM waltz_dead_letters", "DELETE FROM waltz_view_kinds"} {
		if _, err := db.Exec(query); err != nil {
			return err
		}
	}
	return nil
}

// migrated brings the schema up to date, and returns a pool for the database.
func migrated(t testing.TB, url string) *sql.DB {
	t.Helper()
	a, err := parse(url)
	require.NoError(t, err)
	require.NoError(t, a.migrate(t.Context(), applier.Options{}))
	db, err := OpenDB(url)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// open opens a database as an applier does.
func open(ctx context.Context, url string, o applier.Options) (*database, error) {
	a, err := parse(url)
	if err != nil {
		return nil, err
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return a.database(ctx, o)
}

// waited returns the error of a statement after it has run.
func waited(r sql.Result, err error) error {
	if err == nil {
		_, err = r.RowsAffected()
	}
	return err
}
