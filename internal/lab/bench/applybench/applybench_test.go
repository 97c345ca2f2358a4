package applybench

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// databases returns addresses of empty databases, each with a function that lists the
// places in it. If few is true, there is only SQLite.
func databases(t *testing.T, few bool) map[string]func(t *testing.T) []string {
	file := filepath.Join(t.TempDir(), "view.db")
	files := func(t *testing.T) []string {
		names, err := filepath.Glob(filepath.Dir(file) + "/*")
		require.NoError(t, err)
		return names
	}
	asks := func(address, query string) func(t *testing.T) []string {
		return func(t *testing.T) (names []string) {
			require.NoError(t, sqldb.With(address, func(db *sql.DB) error {
				rows, err := db.QueryContext(t.Context(), query)
				require.NoError(t, err)
				defer rows.Close()
				for rows.Next() {
					var name string
					require.NoError(t, rows.Scan(&name))
					names = append(names, name)
				}
				return rows.Err()
			}))
			return names
		}
	}
	if few {
		return map[string]func(t *testing.T) []string{"sqlite://" + file: files}
	}
	postgres, mariadb := servers.PostgreSQL(t).NewDatabase(t), servers.MariaDB(t).NewDatabase(t)
	const schemas = `SELECT schema_name FROM information_schema.schemata WHERE schema_name LIKE 'waltz%bench%'`
	return map[string]func(t *testing.T) []string{
		"sqlite://" + file: files,
		postgres:           asks(postgres, schemas),
		mariadb:            asks(mariadb, schemas),
	}
}

func small(c *waltz.Client, address string) Options {
	return Options{Client: c, Database: address, Partitions: 2, Transactions: 200, Rounds: 2, Idle: 3}
}

// The short form of the test runs on SQLite only. The script of waltz bench apply always runs on
// the other databases.
func TestMeasuresEveryCaseAndLeavesNothing(t *testing.T) {
	c := waltztest.New(t, 2).Client()
	for address, left := range databases(t, testrun.Size(true, false, false)) {
		f, err := Run(t.Context(), small(c, address))
		require.NoError(t, err)
		require.Equal(t, strings.Split(address, ":")[0], f.Database)
		require.Len(t, f.Cases, 4)
		for i, want := range []Case{
			{Way: PerRecord, Partitions: 1, Transactions: 40},
			{Way: PerRecord, Partitions: 2, Transactions: 40},
			{Way: PerBatch, Partitions: 1, Transactions: 200},
			{Way: PerBatch, Partitions: 2, Transactions: 200},
		} {
			got := f.Cases[i]
			require.Positive(t, got.View.PerSec)
			require.Positive(t, got.Hand.PerSec)
			require.InEpsilon(t, got.View.PerSec/got.Hand.PerSec, got.Ratio(), 1e-9)
			got.View, got.Hand = bench.Speed{}, bench.Speed{}
			require.Equal(t, want, got)
		}
		require.Positive(t, f.Idle.CommitP50)
		require.GreaterOrEqual(t, f.Idle.AppliedP99, f.Idle.AppliedP50)
		require.Empty(t, left(t), address)
	}
}

func TestInterruptedLeavesNothing(t *testing.T) {
	c := waltztest.New(t, 2).Client()
	for address, left := range databases(t, testrun.Size(true, false, false)) {
		ctx, cancel := context.WithCancel(t.Context())
		o := small(c, address)
		o.Progress = func(what string) {
			if strings.Contains(what, "round 2") {
				cancel()
			}
		}
		_, err := Run(ctx, o)
		require.ErrorIs(t, err, context.Canceled)
		require.Empty(t, left(t), address)
	}
}

// A run that fails in the middle of its work leaves nothing behind.
func TestFailedWorkLeavesNothing(t *testing.T) {
	for address, left := range databases(t, testrun.Size(true, false, false)) {
		k, err := kindOf(address)
		require.NoError(t, err)
		b := &comparison{Options: Options{Database: address, Batch: batchMax}, kind: k}
		boom := errors.New("boom")
		err = b.checked(t.Context(), viewKeys, sums{}, func(context.Context, string) error {
			require.NotEmpty(t, left(t), address)
			return boom
		})
		require.ErrorIs(t, err, boom)
		require.Empty(t, left(t), address)
	}
}

// Wrong tables make a run fail. Here, a transfer was applied twice or a key was lost.
func TestWrongTablesAreTold(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	base, err := Options{Client: c}.fill(t.Context(), []int{20})
	require.NoError(t, err)
	s := stretch{c, base, 20}
	want, err := s.sums(t.Context())
	require.NoError(t, err)
	for address := range databases(t, testrun.Size(true, false, false)) {
		for statement, wrong := range map[string]bool{
			"UPDATE entry SET type = type":                                      false,
			"UPDATE account SET balance_minor = 1, transactions = transactions": true,
			"DELETE FROM hand_keys":                                             true,
			"DELETE FROM account":                                               true,
		} {
			k, err := kindOf(address)
			require.NoError(t, err)
			b := &comparison{Options: Options{Database: address, Batch: batchMax}, kind: k}
			err = b.checked(t.Context(), handKeys, want, func(ctx context.Context, place string) error {
				return errors.Join(b.runHand(ctx, place, s, &Case{Way: PerBatch, Transactions: 20}), sqldb.Exec(ctx, place, statement))
			})
			if !wrong {
				require.NoError(t, err, statement)
				continue
			}
			require.ErrorContains(t, err, "tables come to", statement)
		}
	}
}

func TestOptionsAreChecked(t *testing.T) {
	good := Options{Partitions: 4, Transactions: 20, Rounds: 1}
	require.NoError(t, good.Check())
	for _, change := range []func(*Options){
		func(o *Options) { o.Partitions = 0 },
		func(o *Options) { o.Partitions = PartitionsMax + 1 },
		func(o *Options) { o.Transactions = 19 },
		func(o *Options) { o.Rounds = 0 },
		func(o *Options) { o.Idle = -1 },
	} {
		o := good
		change(&o)
		require.Error(t, o.Check())
	}
	_, err := kindOf("oracle://x")
	require.Error(t, err)
}

// The slow commit of one pair does not change the other pairs' differences.
func TestIdleIsOfPairs(t *testing.T) {
	const ms = time.Millisecond
	require.Equal(t, &Idle{
		AppliedP50: 4 * ms, AppliedP99: 9 * ms, CommitP50: 1 * ms, CommitP99: 30 * ms, BeyondP50: 3 * ms, BeyondP99: 8 * ms,
	}, newIdle([]time.Duration{4 * ms, 9 * ms, 4 * ms, 4 * ms}, []time.Duration{1 * ms, 1 * ms, 30 * ms, 1 * ms}))
}
