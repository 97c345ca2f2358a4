package mysql

import (
	"context"
	"database/sql"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
)

func TestNaNAndInfinityAreErrorsOfTheData(t *testing.T) {
	address := servers.MariaDB(t).NewDatabase(t)
	s := newSets(t, address)
	_, err := s.db.Exec("CREATE TABLE t (x double)")
	require.NoError(t, err)

	const insert = "INSERT INTO t VALUES (?)"
	calls := map[string]func(context.Context, *Tx, any) error{
		"statement": func(ctx context.Context, tx *Tx, x any) error {
			_, err := tx.ExecContext(ctx, insert, x)
			return err
		},
		"query": func(ctx context.Context, tx *Tx, x any) error {
			return tx.QueryRowContext(ctx, "SELECT count(*) FROM t WHERE x < ?", x).Scan(new(int))
		},
		"prepared": func(ctx context.Context, tx *Tx, x any) error {
			prepared, err := tx.PrepareContext(ctx, insert)
			require.NoError(t, err)
			return waited(prepared.ExecContext(ctx, x))
		},
	}

	for _, noPipeline := range []bool{false, true} {
		s.reopen(t, address, applier.Options{NoPipeline: noPipeline})
		for name, call := range calls {
			for _, x := range []any{math.NaN(), math.Inf(1), float32(math.Inf(-1)), sql.NullFloat64{Float64: math.NaN(), Valid: true}} {
				err := s.apply(t.Context(), func(ctx context.Context, tx *Tx) error { return call(ctx, tx, x) })

				f, is := s.d.Fault(err)
				require.True(t, is, "%s, %v: %v", name, x, err)
				require.Equal(t, applier.ClassData, f.Class, "%s, %v: %v", name, x, err)
			}
		}
	}
}

func TestANarrowCharacterSetHasARemedy(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	_, err := s.db.Exec("CREATE TABLE t (name varchar(20) CHARACTER SET utf8mb3, city varchar(20) CHARACTER SET latin1, n int)")
	require.NoError(t, err)
	faultText := func(query string) string {
		f, is := s.d.Fault(s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
			return waited(tx.ExecContext(ctx, query, "😀 secret"))
		}))
		require.True(t, is, query)
		require.NotContains(t, f.Text, "secret")
		return f.Text
	}

	require.Contains(t, faultText("INSERT INTO t (name) VALUES (?)"), "CONVERT TO CHARACTER SET utf8mb4")
	require.Contains(t, faultText("DELETE FROM t WHERE name = ?"), "CONVERT TO CHARACTER SET utf8mb4")
	require.Contains(t, faultText("DELETE FROM t WHERE city = ?"), "CONVERT TO CHARACTER SET utf8mb4")
	require.NotContains(t, faultText("INSERT INTO t (n) VALUES (?)"), "utf8mb4")
}
