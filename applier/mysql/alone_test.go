package mysql

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
)

// An amount to add need not be a valid value of its column. Only the sum must be.
func TestUpsertSubtractsFromAColumnThatCannotBeNegative(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	const odd = `it's (a), \`
	for i, column := range []string{"bigint NOT NULL CHECK (n >= 0)", "bigint unsigned NOT NULL"} {
		u := Upsert{Table: fmt.Sprint("t", i), Key: []string{"k"}, Put: []string{"name"}, Add: []string{"n"}, Keep: []string{"first"}, Sum: []string{"money"}}
		_, err := s.db.Exec("CREATE TABLE " + u.Table + " (k varchar(20) PRIMARY KEY, name text, n " + column + ", first text, money decimal(30,2))")
		require.NoError(t, err)
		write := func(rows ...[]any) error {
			return s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
				set := u.For(tx)
				for _, r := range rows {
					set.Add(r...)
				}
				return set.Exec(ctx)
			})
		}
		require.NoError(t, write([]any{odd, "a", 10, "a", "12345678901234567890.01"}, []any{"01", "a", 5, "a", "0"}))
		require.NoError(t, write([]any{"01", nil, 1, "b", "0"}, []any{odd, odd, -3, "b", "0.01"}, []any{1, "b", 2, "b", "0"}))
		for _, key := range []string{odd, "new"} {
			f, _ := s.d.Fault(write([]any{"01", "c", 1, "c", "0"}, []any{key, "c", -8, "c", "0"}))
			require.Equal(t, applier.ClassData, f.Class, "the sum is negative")
		}
		var got string
		require.NoError(t, s.db.QueryRow("SELECT group_concat(concat_ws(' ', k, name, n, first, money) ORDER BY k SEPARATOR '; ') FROM "+u.Table).Scan(&got))
		require.Equal(t, "01 6 a 0.00; 1 b 2 b 0.00; "+odd+" "+odd+" 7 a 12345678901234567890.02", got)

		err = s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
			_, _ = tx.ExecContext(ctx, "INSERT INTO "+u.Table+" (k, n) VALUES ('x', -1)")
			set := u.For(tx)
			set.Add("y", "", 1, "", "0")
			return set.Exec(ctx)
		})
		require.True(t, refusedAsNew(err), "the set must not forget the error of an earlier statement: %v", err)
	}
}

func TestDayAsTextIsThatDay(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	_, err := s.db.Exec("CREATE TABLE days (day date)")
	require.NoError(t, err)
	day := time.Date(2026, 2, 1, 0, 0, 0, 0, time.FixedZone("Auckland", 13*3600))
	require.NoError(t, s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO days VALUES (?)", day.Format(time.DateOnly))
		return err
	}))
	var got string
	require.NoError(t, s.db.QueryRow("SELECT CAST(day AS CHAR) FROM days").Scan(&got))
	require.Equal(t, "2026-02-01", got)
}

// The test's server has no binary log, so a trigger raises its error.
func TestBinaryLogOfStatementsIsNamed(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	_, err := s.db.Exec("CREATE TRIGGER refuse BEFORE INSERT ON stock FOR EACH ROW SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1665")
	require.NoError(t, err)
	const insert = "INSERT INTO stock VALUES (1, '', 0, '')"
	_, err = s.db.Exec(insert)
	require.ErrorContains(t, err, "binlog_format is STATEMENT, want ROW or MIXED")
	f, _ := s.d.Fault(s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
		_, err := tx.ExecContext(ctx, insert)
		return err
	}))
	require.Equal(t, applier.ClassConfiguration, f.Class)
	require.Equal(t, "binlog_format", f.Code)
}
