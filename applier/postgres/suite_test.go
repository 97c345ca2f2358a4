package postgres

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/postgres/internal/guess"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestGuarantees(t *testing.T) {
	run(t, readersMax, false, migrated)
}

// The same tests through a pooler. It uses another process of the server for each
// transaction.
func TestGuaranteesBehindPgBouncer(t *testing.T) {
	testrun.Long(t)
	pg := servers.PostgreSQL(t)
	bouncer := dbtest.PgBouncer(t, pg, "transaction")
	run(t, 2, true, func(t *testing.T) string { return through(t, migrated(t), bouncer.Addr()) })
}

// The same tests with an Exec that guesses its tags.
func TestGuaranteesWithGuessedTags(t *testing.T) {
	t.Run("direct", func(t *testing.T) { appliertest.Run(t, guessing(suite(readersMax, true, migrated))) })
	t.Run("pooled", func(t *testing.T) {
		testrun.Long(t)
		bouncer := dbtest.PgBouncer(t, servers.PostgreSQL(t), "transaction")
		appliertest.Run(t, guessing(suite(2, true, func(t *testing.T) string { return through(t, migrated(t), bouncer.Addr()) })))
	})
}

func guessing(s appliertest.Database[*Tx, *Snapshot]) appliertest.Database[*Tx, *Snapshot] {
	s.Exec = func(ctx context.Context, tx *Tx, query string, args ...any) error {
		_, err := tx.Exec(ctx, numbered(query), args...)
		return err
	}

	plain := s.New
	s.New = func(t *testing.T) appliertest.Empty[*Tx, *Snapshot] {
		empty := plain(t)
		connect := empty.Connect
		empty.Connect = func() (driver.Database[*Tx, *Snapshot], error) {
			d, err := connect()
			if err == nil {
				d.(*database).tags = new(guess.Memory)
			}
			return d, err
		}
		return empty
	}
	return s
}

func run(t *testing.T, snapshots int, again bool, address func(t *testing.T) string) {
	appliertest.Run(t, suite(snapshots, again, address))
}

// suite uses Queue for all statements, so all errors come late.
func suite(snapshots int, again bool, address func(t *testing.T) string) appliertest.Database[*Tx, *Snapshot] {
	return appliertest.Database[*Tx, *Snapshot]{
		KeyTypes: keyTypes, Write: writeRows, Snapshots: snapshots,
		Late: true, Again: again,
		New: func(t *testing.T) appliertest.Empty[*Tx, *Snapshot] { return newEmpty(t, address(t)) },
		Exec: func(ctx context.Context, tx *Tx, query string, args ...any) error {
			return tx.Queue(ctx, numbered(query), args...)
		},
		Count: func(ctx context.Context, tx *Tx, query string, args ...any) (n int64, err error) {
			return n, tx.QueryRow(ctx, numbered(query), args...).Scan(&n)
		},
		Read: func(ctx context.Context, s *Snapshot, query string, args ...any) (n int64, err error) {
			err = s.QueryRow(ctx, numbered(query), args...).Scan(&n)
			return n, err
		},
	}
}

func newEmpty(t *testing.T, address string) appliertest.Empty[*Tx, *Snapshot] {
	t.Helper()
	require.NoError(t, createTables(t.Context(), address))
	db, err := OpenDB(address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	_, err = db.Exec("CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level1', deterministic = false)")
	require.NoError(t, err)
	return appliertest.Empty[*Tx, *Snapshot]{
		DB: db,
		Connect: func() (driver.Database[*Tx, *Snapshot], error) {
			return openDatabase(context.Background(), address, "bank")
		},
		Exec: func(query string, args ...any) error {
			_, err := db.Exec(numbered(query), args...)
			return err
		},
		Count: func(query string, args ...any) (n int64, err error) {
			err = db.QueryRow(numbered(query), args...).Scan(&n)
			return n, err
		},
		Clear: func() error {
			_, err := db.Exec(clearDatabase)
			return err
		},
	}
}

const clearDatabase = `DO $$ BEGIN
	EXECUTE (SELECT 'DROP TABLE ' || string_agg(quote_ident(tablename), ', ') FROM pg_tables WHERE schemaname = 'public' AND tablename NOT LIKE 'waltz%');
	TRUNCATE waltz_high_water_marks, waltz_keys, waltz_dead_letters, waltz_view_kinds RESTART IDENTITY;
END $$`

// numbered replaces ? by the form that PostgreSQL uses.
func numbered(query string) string {
	var b strings.Builder
	n := 0
	for _, c := range query {
		if c != '?' {
			b.WriteRune(c)
			continue
		}
		n++
		b.WriteString("$" + strconv.Itoa(n))
	}
	return b.String()
}

// through returns the address with another host and port.
func through(t *testing.T, address, by string) string {
	t.Helper()
	before, rest, found := strings.Cut(address, "@")
	_, path, slash := strings.Cut(rest, "/")
	require.True(t, found && slash)
	return before + "@" + by + "/" + path
}
