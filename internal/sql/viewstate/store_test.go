package viewstate_test

import (
	"database/sql"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

func TestStore(t *testing.T) {
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			address := "sqlite://" + t.TempDir() + "/test.db"
			switch system {
			case "postgresql":
				testrun.Long(t)
				address = servers.PostgreSQL(t).NewDatabase(t)
			case "mariadb":
				testrun.Long(t)
				address = servers.MariaDB(t).NewDatabase(t)
			}
			dialect, err := sqldb.DialectOf(address)
			require.NoError(t, err)
			require.NoError(t, sqldb.With(address, func(db *sql.DB) error {
				m, err := migrations.New(db, dialect, migrations.Options{})
				require.NoError(t, err)
				_, err = m.Up(t.Context())
				require.NoError(t, err)
				testStore(t, sqltable.Standard(db), sqldialect.Of(dialect))
				return nil
			}))
		})
	}
}

func testStore(t *testing.T, conn sqltable.Conn, d sqldialect.Dialect) {
	must := func(value any, err error) any {
		t.Helper()
		require.NoError(t, err)
		return value
	}
	ctx, s, shop := t.Context(), viewstate.On(conn, d), viewstate.Service("shop")
	never := [...]string{"0", "'epoch'", "'1970-01-01'"}[d]
	for _, row := range []string{"'shop', 1, 1, 20, 'stopped'", "'shop', 1, 0, 10, 'applying'", "'shop', 2, 0, 5, ''", "'shop2', 1, 0, 0, ''"} {
		require.NoError(t, conn.Exec(ctx, fmt.Sprintf(`INSERT INTO waltz_high_water_marks (name, version, %s, high_water_mark, state, epoch, open_letters,
			owner, lease_until, log_id, meaning_hash, updated_at, applied, skipped, last_error_code) VALUES (%s, 3, 4, '', %s, 'log', '', %[3]s, 0, 0, '')`,
			d.Quote("partition"), row, never)))
	}
	marks, err := s.Marks(ctx, shop)
	require.NoError(t, err)
	require.Len(t, marks, 2)
	require.Equal(t, viewstate.Mark{View: shop, Number: marks[1].Number, Partition: 1, HighWaterMark: 20, Epoch: 3, Open: 4, Stopped: true, LogID: "log"}, marks[1])
	require.Len(t, must(s.MarksOfVersions(ctx, "shop")), 3)
	require.Equal(t, false, must(s.WrittenWithin(ctx, shop, time.Hour)))
	require.Equal(t, true, must(s.WrittenWithin(ctx, shop, 200*365*24*time.Hour)))

	for id, key := range []string{"", "a", "A", "a ", "b", "c", "d"} {
		for _, m := range marks {
			require.NoError(t, conn.Exec(ctx, fmt.Sprintf("INSERT INTO waltz_keys VALUES (%d, '%s', %d)", m.Number, key, id+100*int(m.Partition))))
		}
	}
	require.Equal(t, txn.ID(102), must(s.Key(ctx, shop, 1, "A")))
	require.Equal(t, txn.None, must(s.Key(ctx, viewstate.Service("shop2"), 0, "A")))
	require.Equal(t, []string{"A"}, must(s.KeysAfter(ctx, shop, 1, "", 1)))
	require.NotContains(t, must(s.KeysAfter(ctx, shop, 1, "A", 10)), "A")
	first := []viewstate.Number{marks[0].Number}
	var found []string
	require.NoError(t, s.Keys(ctx, viewstate.KeyRange{Numbers: first, From: "A", To: "b", Limit: 3, Descending: true}, func(key string, _ txn.ID) {
		found = append(found, key)
	}))
	require.Equal(t, []string{"b", "a ", "a"}, found)
	require.Equal(t, map[string]bool{"c": true}, must(s.HasKeys(ctx, first, []string{"c", "C"})))

	require.NoError(t, s.DeleteKeys(ctx, marks[0].Number, 2))
	require.Equal(t, [][]string{{"7", "100"}}, must(sqltable.Strings(ctx, conn, 2, "SELECT count(*), min(transaction_id) FROM waltz_keys")))

	// Version 2 is at 5. Of the holes of version 1, it lacks only the first in full.
	for _, l := range []struct{ version, first, last int }{{1, 0, 1}, {2, 0, 1}, {1, 3, 4}, {2, 4, 4}, {1, 5, 9}} {
		row := fmt.Sprintf("%d, %d, %s'%02d'", l.version, l.last, [...]string{"x", "", ""}[d], l.first)
		require.NoError(t, conn.Exec(ctx, fmt.Sprintf(`INSERT INTO waltz_dead_letters (version, transaction_id, data, name, %s, state, error_code,
			header, kind, business_key, view_keys, committed_at, error_class, error, instance, failed_at, attempts, reason, changed_by)
			VALUES (%s, 'shop', 0, 'dead', 'hole', 0, '', '', '', %s, 'data', '', '', %[3]s, 0, '', '')`, d.Quote("partition"), row, never)))
	}
	lacking, _, err := s.Lacks(ctx, shop, 2, 0, txn.None)
	require.NoError(t, err)
	require.EqualValues(t, 2, lacking)

	failure := viewstate.Failure{At: time.UnixMicro(7).UTC(), Attempts: 2, Error: "full"}
	for _, task := range []string{"s_:1", "sx:1"} {
		require.NoError(t, s.SetFailure(ctx, task, &failure))
	}
	require.NoError(t, s.DeleteFailures(ctx, "s_:"))
	require.Equal(t, map[string]viewstate.Failure{"sx:1": failure}, must(s.Failures(ctx, []string{"s_:1", "sx:1"})))

	require.Empty(t, must(s.RefreshMetadata(ctx, "shop", "{}")))
	require.NoError(t, s.InsertMetadata(ctx, "shop", "{}"))
	for _, known := range []string{"", "{}", "{ }"} {
		require.Equal(t, "{}", must(s.RefreshMetadata(ctx, "shop", known)))
	}
	require.Equal(t, viewstate.Batch{Metadata: "{}", HighWaterMark: 20, Epoch: 3}, must(s.Batch(ctx, "shop", 1)))
	_, err = s.Batch(ctx, "shop", 2)
	require.ErrorIs(t, err, sql.ErrNoRows)
}

func TestSpellingsTables(t *testing.T) {
	table := viewstate.SpellingsTable("Seat row", 0xabc)
	require.Equal(t, "waltz_spellings_seat_row_000abc", table)
	require.True(t, viewstate.IsSpellingsTable(table, "Seat row"))
	require.False(t, viewstate.IsSpellingsTable(table, "Seat"))
}
