package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/txcontext"
)

func TestStandardMethodsShareTheSQLTransaction(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		require.NoError(t, b.step(-1, func(ctx context.Context, tx *Tx) error {
			require.NoError(t, tx.Queue(ctx, "INSERT INTO t VALUES (1, 0), (2, 0)"))
			result, err := tx.ExecContext(ctx, "UPDATE t SET n = $1", sql.Null[int64]{V: 5, Valid: true})
			require.NoError(t, err)
			changed, err := result.RowsAffected()
			require.NoError(t, err)
			require.EqualValues(t, 2, changed)

			var n int64
			require.ErrorIs(t, tx.QueryRowContext(ctx, "SELECT n FROM t WHERE id = 3").Scan(&n), sql.ErrNoRows)
			require.NoError(t, tx.QueryRowContext(ctx, "SELECT sum(n) FROM t").Scan(&n))
			require.EqualValues(t, 10, n)

			none, err := tx.QueryContext(ctx, "SELECT id, n FROM t WHERE id = $1", 3)
			require.NoError(t, err)
			defer none.Close()
			columns, err := none.Columns()
			require.NoError(t, err)
			require.Equal(t, []string{"id", "n"}, columns)
			require.False(t, none.Next())
			return none.Err()
		}))

		require.EqualValues(t, 10, b.count("SELECT sum(n)::bigint FROM t"))
	})
}

func TestStandardRowsHaveTheValuesOfTheUsualDriver(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		db, err := OpenDB(b.address)
		require.NoError(t, err)
		defer db.Close()

		for _, value := range []string{
			"NULL::bigint", "true", "7::smallint", "1.5::real", "12345678901234567890.10", "''::text", "'é'::varchar", `'\x00ff'::bytea`,
			`'{"a": 1}'::jsonb`, "'2026-01-02'::date", "'2026-01-02 03:04:05'::timestamp", "'2026-01-02 03:04:05Z'::timestamptz",
			"'00000000-0000-0000-0000-000000000007'::uuid", "'t'::regclass", "'10.0.0.0/8'::cidr",
			"'{{1,NULL},{3,4}}'::bigint[]", `'{a,"b,c",""}'::text[]`, "'{}'::text[]", "'{1.10}'::numeric[]", `ARRAY['"a"'::jsonb]`,
			"int8range(1, 5)", "int8range(1, NULL)", "'{[1,3),[5,7)}'::int4multirange",
		} {
			var want, got any
			require.NoError(t, db.QueryRowContext(t.Context(), "SELECT "+value).Scan(&want))

			err := b.snapshot(func(ctx context.Context, s *Snapshot) error {
				return s.QueryRowContext(ctx, "SELECT "+value).Scan(&got)
			})

			assert.NoError(t, err, value)
			assert.Equal(t, want, got, value)
		}
	})
}

func TestStandardMethodsLetNothingOut(t *testing.T) {
	b := newBench(t, migrated(t))
	for _, query := range []string{"BEGIN", "COMMIT", "SAVEPOINT a"} {
		for name, use := range map[string]func(context.Context, guard.DBTX) error{
			"exec": func(ctx context.Context, db guard.DBTX) error {
				_, err := db.ExecContext(ctx, query)
				return err
			},
			"row": func(ctx context.Context, db guard.DBTX) error { return db.QueryRowContext(ctx, query).Scan() },
			"prepare": func(ctx context.Context, db guard.DBTX) error {
				_, err := db.PrepareContext(ctx, query)
				return err
			},
		} {
			what := fmt.Sprint(name, " ", query)
			require.ErrorIs(t, b.snapshot(func(ctx context.Context, s *Snapshot) error { return use(ctx, s) }), guard.ErrEscape, what)
			require.ErrorIs(t, b.step(-1, func(ctx context.Context, tx *Tx) error {
				_ = use(ctx, tx) // the step fails all the same
				return nil
			}), guard.ErrEscape, what)
		}
	}
}

func TestStandardMethodsEndWithTheirHandle(t *testing.T) {
	b := newBench(t, migrated(t))
	var kept *Snapshot
	var unread *sql.Row
	require.NoError(t, b.snapshot(func(ctx context.Context, s *Snapshot) error {
		kept, unread = s, s.QueryRowContext(ctx, "SELECT 1")
		return nil
	}))

	var n int
	require.ErrorContains(t, unread.Scan(&n), "after its function had returned")
	require.ErrorContains(t, kept.QueryRowContext(t.Context(), "SELECT 1").Scan(&n), "after its function had returned")
	require.NoError(t, b.snapshot(func(ctx context.Context, s *Snapshot) error { return s.QueryRowContext(ctx, "SELECT 1").Scan(&n) }))
}

func TestStandardMethodsNoticeAMigration(t *testing.T) {
	b := newBench(t, migrated(t))
	b.reset("")
	sumAfter := func(migration string) error {
		return b.snapshot(func(ctx context.Context, s *Snapshot) error {
			b.exec(migration)
			_ = s.QueryRowContext(ctx, sumSpent).Scan(new(int64)) // the snapshot fails all the same
			return nil
		})
	}

	require.NoError(t, sumAfter("SELECT"))
	require.ErrorIs(t, sumAfter("ALTER TABLE spent ADD reference uuid DEFAULT gen_random_uuid()"), txcontext.ErrSchemaChanged)
}
