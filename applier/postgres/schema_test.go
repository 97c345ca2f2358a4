package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// oneConnection makes a bench use the same connection until that is closed, so that a test knows what is prepared.
func oneConnection(t *testing.T, test func(t *testing.T, b *bench)) {
	both(t, func(t *testing.T, b *bench) {
		d, err := openDatabase(t.Context(), b.address+"&pool_max_conns=1", "one")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, d.Close()) })
		b.database = d
		test(t, b)
	})
}

func (b *bench) snapshot(read func(ctx context.Context, s *Snapshot) error) error {
	return b.Snapshot(b.Context(), b.row.Ref, "", func(ctx context.Context, s *Snapshot, _ txcontext.State) error { return read(ctx, s) })
}

// sumAfter runs a migration between the start of a snapshot and its query. Its reader ignores every error.
func (b *bench) sumAfter(migration, query string) (sum int64, _ error) {
	err := b.snapshot(func(ctx context.Context, s *Snapshot) error {
		if migration != "" {
			b.exec(migration)
		}
		_ = s.QueryRow(ctx, query).Scan(&sum)
		return nil
	})
	return sum, err
}

// reset replaces the tables of a case. They have 100 cents.
func (b *bench) reset(more string) {
	b.exec(`DROP TABLE IF EXISTS spent, shadow, old, parted, "Odd ""Name" CASCADE; DROP FUNCTION IF EXISTS total; DROP SCHEMA IF EXISTS other CASCADE;
		CREATE TABLE spent (id integer, cents integer, note text); INSERT INTO spent VALUES (1, 100, '');` + more)
}

const sumSpent = "SELECT coalesce(sum(cents), 0) FROM spent"

func TestASnapshotThatIsOlderThanItsTableFails(t *testing.T) {
	const rewrite = "ALTER TABLE spent ADD reference uuid DEFAULT gen_random_uuid()"
	cases := []struct{ name, before, migration, query string }{
		{"a new type", "", "ALTER TABLE spent ALTER cents TYPE bigint", sumSpent},
		{"a volatile default", "", rewrite, sumSpent},
		{"an identity column", "", "ALTER TABLE spent ADD n bigint GENERATED ALWAYS AS IDENTITY", sumSpent},
		{"TRUNCATE and a refill", "", "TRUNCATE spent; INSERT INTO spent VALUES (1, 100)", sumSpent},
		{"a new table takes the name", "", "CREATE TABLE shadow AS TABLE spent; DROP TABLE spent; ALTER TABLE shadow RENAME TO spent", sumSpent},
		{
			"an older table takes the name", "CREATE TABLE shadow (LIKE spent)",
			"INSERT INTO shadow TABLE spent; ALTER TABLE spent RENAME TO old; ALTER TABLE shadow RENAME TO spent", sumSpent,
		},
		{
			"a table of another schema takes the name", "CREATE SCHEMA other; CREATE TABLE other.spent (LIKE spent)",
			"INSERT INTO other.spent TABLE spent; DROP TABLE public.spent; ALTER TABLE other.spent SET SCHEMA public", sumSpent,
		},
		{"a new column takes the name", "", "ALTER TABLE spent RENAME cents TO c; ALTER TABLE spent ADD cents integer; UPDATE spent SET cents = c; ALTER TABLE spent DROP c", sumSpent},
		{"an older column takes the name", "ALTER TABLE spent ADD c integer", "UPDATE spent SET c = cents; ALTER TABLE spent DROP cents; ALTER TABLE spent RENAME c TO cents", sumSpent},
		{"through an SQL view", "CREATE VIEW v AS SELECT cents FROM spent", rewrite, "SELECT coalesce(sum(cents), 0) FROM v"},
		{"through a function", "CREATE FUNCTION total() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN (" + sumSpent + "); END $$", rewrite, "SELECT total()"},
		{
			"through a partitioned table", "CREATE TABLE parted (LIKE spent) PARTITION BY LIST (id); ALTER TABLE parted ATTACH PARTITION spent DEFAULT",
			"TRUNCATE spent; INSERT INTO spent VALUES (1, 100)", "SELECT coalesce(sum(cents), 0) FROM parted",
		},
		{
			"with a schema and quotes", `CREATE SCHEMA other; CREATE TABLE other."Odd ""Name" AS TABLE spent`,
			`ALTER TABLE other."Odd ""Name" ALTER id TYPE bigint`, `SELECT coalesce(sum(cents), 0) FROM Other."Odd ""Name"`,
		},
		{"a materialized view", "CREATE MATERIALIZED VIEW m AS TABLE spent", "REFRESH MATERIALIZED VIEW m", "SELECT coalesce(sum(cents), 0) FROM m"},
		{
			"through a function that catches an error", `CREATE FUNCTION total() RETURNS bigint LANGUAGE plpgsql AS $$ DECLARE n bigint;
				BEGIN SELECT cents INTO STRICT n FROM spent; RETURN n; EXCEPTION WHEN no_data_found THEN RETURN 0; END $$`, rewrite, "SELECT total()",
		},
		{
			"an SQL view gets another table", "CREATE TABLE shadow (LIKE spent); CREATE VIEW v AS TABLE spent",
			"INSERT INTO shadow TABLE spent; CREATE OR REPLACE VIEW v AS TABLE shadow", "SELECT coalesce(sum(cents), 0) FROM v",
		},
		{
			"another partition takes the place", "CREATE TABLE shadow (LIKE spent); CREATE TABLE parted (LIKE spent) PARTITION BY LIST (id); ALTER TABLE parted ATTACH PARTITION spent DEFAULT",
			"INSERT INTO shadow TABLE spent; ALTER TABLE parted DETACH PARTITION spent; ALTER TABLE parted ATTACH PARTITION shadow DEFAULT", "SELECT coalesce(sum(cents), 0) FROM parted",
		},
		{
			"an older table becomes a partition", "CREATE TABLE shadow (LIKE spent); CREATE TABLE parted (LIKE spent) PARTITION BY LIST (id); ALTER TABLE parted ATTACH PARTITION spent DEFAULT",
			"INSERT INTO shadow TABLE spent; DELETE FROM spent; ALTER TABLE parted ATTACH PARTITION shadow FOR VALUES IN (1)", "SELECT coalesce(sum(cents), 0) FROM (SELECT cents FROM parted WHERE id = 1)",
		},
		{
			"another schema takes the name", "CREATE SCHEMA other; CREATE SCHEMA next; CREATE TABLE other.x AS TABLE spent; CREATE TABLE next.x (LIKE spent)",
			"INSERT INTO next.x TABLE other.x; DROP SCHEMA other CASCADE; ALTER SCHEMA next RENAME TO other", "SELECT coalesce(sum(cents), 0) FROM other.x",
		},
	}

	oneConnection(t, func(t *testing.T, b *bench) {
		for i, c := range cases {
			for _, known := range []bool{false, true} {
				b.reset(c.before)
				query := fmt.Sprintf("%s AS case_%d_%t", c.query, i, known) // no connection knows it yet
				if known {
					_, err := b.sumAfter("", query)
					require.NoError(t, err, c.name)
				}

				sum, err := b.sumAfter(c.migration, query)
				require.ErrorIs(t, err, txcontext.ErrSchemaChanged, "%s, known %v: the sum was %d", c.name, known, sum)
				fault, _ := b.Fault(err)
				require.Equal(t, applier.ClassRetry, fault.Class)

				sum, err = b.sumAfter("", query)
				require.NoError(t, err, c.name)
				require.EqualValues(t, 100, sum, c.name)
			}
		}
	})
}

func TestAHarmlessMigrationFailsNoSnapshot(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		for _, migration := range []string{
			"ALTER TABLE spent ADD more bigint NOT NULL DEFAULT 7",
			"ALTER TABLE spent DROP note",
			"ALTER TABLE spent RENAME note TO memo",
			"ALTER TABLE spent ALTER note TYPE varchar",
			"ALTER TABLE spent ALTER cents SET NOT NULL, ALTER cents SET DEFAULT 0, ADD CHECK (cents > 0)",
			"CREATE INDEX ON spent (cents)",
			"GRANT SELECT ON spent TO public",
			"BEGIN; TRUNCATE spent; ROLLBACK",
			"TRUNCATE t",
		} {
			b.reset("CREATE VIEW v AS SELECT cents FROM spent")
			for _, query := range []string{sumSpent, "SELECT sum(cents) FROM v"} {
				_, err := b.sumAfter("", query)
				require.NoError(t, err)
			}

			require.NoError(t, b.snapshot(func(ctx context.Context, s *Snapshot) error {
				b.exec(migration)
				var direct, indirect int64
				require.NoError(t, s.QueryRow(ctx, sumSpent).Scan(&direct), migration)
				require.NoError(t, s.QueryRow(ctx, "SELECT sum(cents) FROM v").Scan(&indirect), migration)
				require.Equal(t, []int64{100, 100}, []int64{direct, indirect}, migration)
				return nil
			}))
		}
	})
}

func TestEveryWayToReadNoticesARewrite(t *testing.T) {
	const query = "SELECT cents FROM spent"
	errSoldOut := errors.New("sold out")
	var n int64
	ways := map[string]func(context.Context, *Snapshot) error{
		"QueryRow": func(ctx context.Context, s *Snapshot) error { return s.QueryRow(ctx, query).Scan(&n) },
		"a null that can't be scanned": func(ctx context.Context, s *Snapshot) error {
			return s.QueryRow(ctx, "SELECT sum(cents) FROM spent").Scan(&n)
		},
		"Exec": func(ctx context.Context, s *Snapshot) error {
			_, err := s.Exec(ctx, query)
			return err
		},
		"Query": func(ctx context.Context, s *Snapshot) error {
			rows, _ := s.Query(ctx, query)
			_, err := pgx.CollectRows(rows, pgx.RowTo[int64])
			return err
		},
		"a batch with a callback": func(ctx context.Context, s *Snapshot) error {
			var b pgx.Batch
			b.Queue(query).QueryRow(func(row pgx.Row) error { return row.Scan(&n) })
			return s.SendBatch(ctx, &b).Close()
		},
	}
	careless := map[string]func(context.Context, *Snapshot) error{
		"rows that stay open": func(ctx context.Context, s *Snapshot) error {
			rows, err := s.Query(ctx, "SELECT count(*) FROM spent")
			rows.Next()
			return err
		},
		"a batch that stays open": func(ctx context.Context, s *Snapshot) error {
			var b pgx.Batch
			b.Queue("SELECT count(*) FROM spent")
			return s.SendBatch(ctx, &b).QueryRow().Scan(&n)
		},
	}

	oneConnection(t, func(t *testing.T, b *bench) {
		b.reset("")
		try := func(name string, read func(context.Context, *Snapshot) error) (seen error) {
			require.NoError(t, b.snapshot(read), name)
			err := b.snapshot(func(ctx context.Context, s *Snapshot) error {
				b.exec("TRUNCATE spent; INSERT INTO spent VALUES (1, 100)")
				seen = read(ctx, s)
				return txcontext.Decline(errSoldOut)
			})
			require.ErrorIs(t, err, txcontext.ErrSchemaChanged, name)
			require.NotErrorIs(t, err, errSoldOut, name)
			return seen
		}

		for name, read := range ways {
			require.Error(t, try(name, read), name)
		}
		for name, read := range careless {
			_ = try(name, read)
		}
	})
}

// A statement's check also covers a table that is only named like one of its columns. That table is not locked.
func TestACheckOfAnotherStatementDoesNotCount(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		b.reset("CREATE TABLE old (spent integer)")
		read := func(migration string, queries ...string) error {
			return b.snapshot(func(ctx context.Context, s *Snapshot) error {
				_, _ = s.Exec(ctx, queries[0])
				b.exec(migration)
				_, _ = s.Exec(ctx, queries[1])
				return nil
			})
		}

		require.NoError(t, read("SELECT", "SELECT 1 FROM spent", "SELECT spent FROM old"))
		require.ErrorIs(t, read("TRUNCATE spent", "SELECT spent FROM old", "SELECT 1 FROM spent"), txcontext.ErrSchemaChanged)
	})
}

// whileLocked starts read while a migration has its lock, and commits the migration once read waits for it.
func (b *bench) whileLocked(migration string, read func() error) error {
	b.exec("BEGIN; " + migration)
	done := make(chan error, 1)
	go func() { done <- read() }()
	poll.Eventually(b.T, func() bool {
		return b.count("SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype = 'relation' AND pg_backend_pid() = ANY (pg_blocking_pids(pid))") > 0
	}, time.Minute, time.Millisecond)
	b.exec("COMMIT")
	return <-done
}

func TestALookupThatWaitsForARewriteFails(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		b.reset("")
		var sum int64
		lookUp := func() error {
			q := new(lookup.Request)
			read := func() error {
				return sqltable.First(t.Context(), &q.Rows, "SELECT coalesce(sum(cents), 0)::text FROM spent", &sum)
			}
			require.NoError(t, read())
			if _, err := b.LookUp(t.Context(), b.row.Ref, q); err != nil {
				return err
			}
			return read()
		}
		require.NoError(t, lookUp())

		// The second try of a lookup has a new snapshot.
		for _, migration := range []string{"ALTER TABLE spent ALTER id TYPE bigint", "ALTER TABLE spent ADD more text"} {
			require.NoError(t, b.whileLocked(migration, lookUp))
			require.EqualValues(t, 100, sum, migration)
		}
	})
}

func TestAKeyIsFoundAfterARewriteOfTheKeys(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		step := &driver.Step[*Tx]{Ref: b.row.Ref, Old: waltz.None, Epoch: b.row.Epoch, Keys: []driver.Key{{Key: "a"}}}
		step.Work = func(context.Context, *Tx) error { return nil }
		require.NoError(t, b.Apply(t.Context(), step))

		var state txcontext.State
		require.NoError(t, b.whileLocked("CREATE TEMP TABLE copy ON COMMIT DROP AS TABLE waltz_keys; TRUNCATE waltz_keys; INSERT INTO waltz_keys TABLE copy", func() error {
			return b.Snapshot(t.Context(), b.row.Ref, "a", func(_ context.Context, _ *Snapshot, at txcontext.State) error {
				state = at
				return nil
			})
		}))
		require.EqualValues(t, 0, state.Done)
	})
}

func (b *bench) nextStep(work func(context.Context, *Tx) error) error {
	return b.step(waltz.ID(b.count("SELECT high_water_mark FROM waltz_high_water_marks")), work)
}

func TestHandlersFollowTheTypesOfColumns(t *testing.T) {
	const insert = "INSERT INTO spent (v) VALUES ($1)"
	ways := map[string]func(context.Context, *Tx, any) error{
		"Queue": func(ctx context.Context, tx *Tx, v any) error { return tx.Queue(ctx, insert, v) },
		"QueryRow": func(ctx context.Context, tx *Tx, v any) error {
			return tx.QueryRow(ctx, insert+" RETURNING true", v).Scan(new(bool))
		},
		"SendBatch": func(ctx context.Context, tx *Tx, v any) error {
			var b pgx.Batch
			b.Queue(insert+" ON CONFLICT DO NOTHING", v)
			return tx.SendBatch(ctx, &b).Close()
		},
		"CopyFrom": func(ctx context.Context, tx *Tx, v any) error {
			_, err := tx.CopyFrom(ctx, pgx.Identifier{"spent"}, []string{"v"}, pgx.CopyFromRows([][]any{{v}}))
			return err
		},
		"a function": func(ctx context.Context, tx *Tx, v any) error { return tx.Queue(ctx, "SELECT total($1)", v) },
	}
	noon := time.Date(2026, 1, 2, 12, 30, 0, 0, time.UTC)
	changes := []struct {
		from, to      string
		before, after any
		stored        string
	}{
		{"real", "double precision", 1.5, 1234567.89, "1234567.89"},
		{"date", "timestamptz", noon, noon, "2026-01-02 12:30:00Z"},
		{"integer", "bigint", 1, int64(3e9), "3000000000"},
		{"integer", "text", 1, "seven", "seven"},
	}
	const function = "CREATE FUNCTION total(x %s) RETURNS void LANGUAGE plpgsql AS $$ BEGIN INSERT INTO spent (v) VALUES (x); END $$"

	oneConnection(t, func(t *testing.T, b *bench) {
		for name, write := range ways {
			for _, c := range changes {
				b.reset(fmt.Sprintf("ALTER TABLE spent ADD v %s; "+function, c.from, c.from))
				require.NoError(t, b.nextStep(func(ctx context.Context, tx *Tx) error { return write(ctx, tx, c.before) }), "%s, %s", name, c.from)

				b.exec(fmt.Sprintf("DELETE FROM spent; ALTER TABLE spent ALTER v TYPE %s; DROP FUNCTION total; "+function, c.to, c.to))
				require.NoError(t, b.nextStep(func(ctx context.Context, tx *Tx) error { return write(ctx, tx, c.after) }), "%s, %s", name, c.to)

				require.EqualValues(t, 1, b.count("SELECT count(*) FROM spent"))
				require.EqualValues(t, 1, b.count("SELECT count(*) FROM spent WHERE v = '"+c.stored+"'"), "%s, %s", name, c.to)
			}
		}
	})
}

func TestAValueThatTheColumnRefusesStaysBadData(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		b.reset("")
		write := func(cents int64) error {
			return b.nextStep(func(ctx context.Context, tx *Tx) error { return tx.Queue(ctx, "UPDATE spent SET cents = $1", cents) })
		}
		require.NoError(t, write(1))

		err := write(3e9)
		require.ErrorContains(t, err, "greater than maximum value")
		require.NotErrorIs(t, err, txcontext.ErrSchemaChanged)
	})
}

func TestAnAddedColumnRepeatsNoStep(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		require.NoError(t, b.step(waltz.None, insert(0)))

		b.exec("ALTER TABLE t ADD more text")

		calls := 0
		require.NoError(t, b.step(0, func(ctx context.Context, tx *Tx) error {
			calls++
			return insert(1)(ctx, tx)
		}))
		require.Equal(t, 1, calls)
	})
}

func TestQueriesFollowTheTypesOfColumns(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		for i, c := range []struct {
			query, from, to string
			value           any
		}{
			{"SELECT id FROM spent WHERE v = $1", "real", "double precision", 1234567.89},
			{"SELECT id FROM spent WHERE $1 = v", "integer", "bigint", int64(3e9)},
			{"SELECT * FROM spent WHERE $1::integer = 1", "integer", "bigint, ADD more text", 1},
		} {
			b.reset("ALTER TABLE spent ADD v " + c.from)
			var found int64
			find := func(value any) error {
				return b.snapshot(func(ctx context.Context, s *Snapshot) error {
					tag, _ := s.Exec(ctx, c.query, value)
					found = tag.RowsAffected()
					return nil
				})
			}
			require.NoError(t, find(1))

			b.exec("ALTER TABLE spent ALTER v TYPE " + c.to)
			b.exec(fmt.Sprint("UPDATE spent SET v = ", c.value))

			require.ErrorIs(t, find(c.value), txcontext.ErrSchemaChanged, i)
			require.NoError(t, find(c.value))
			require.EqualValues(t, 1, found, i)
		}
	})
}

func TestARoleThatCannotReadTheLocksIsRefused(t *testing.T) {
	b := newBench(t, migrated(t))
	role := fmt.Sprint("blind_", time.Now().UnixNano())
	b.exec("CREATE ROLE " + role + "; GRANT ALL ON ALL TABLES IN SCHEMA public TO " + role + "; REVOKE SELECT ON pg_locks FROM public")
	d, err := openDatabase(t.Context(), b.address+"&role="+role, "blind")
	require.NoError(t, err)
	defer d.Close()
	b.database = d

	require.ErrorContains(t, d.probeSchemaChecks(t.Context(), applier.Options{}), "grant its role SELECT on waltz_keys, pg_locks")

	b.exec("GRANT SELECT ON pg_locks TO " + role)
	require.NoError(t, d.probeSchemaChecks(t.Context(), applier.Options{}))
	require.False(t, d.unchecked)
	require.NoError(t, b.step(waltz.None, insert(0)))
	sum, err := b.sumAfter("", "SELECT count(*) FROM t")
	require.NoError(t, err)
	require.EqualValues(t, 1, sum)
}

// queryTracer counts the traces of one query. It knows no batches.
type queryTracer struct{ ended atomic.Int64 }

type tracedKey struct{}

func (*queryTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	return context.WithValue(ctx, tracedKey{}, q.SQL)
}

func (q *queryTracer) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, end pgx.TraceQueryEndData) {
	if ctx.Value(tracedKey{}) == sumSpent && end.CommandTag.RowsAffected() == 1 {
		q.ended.Add(1)
	}
}

func TestATracerSeesAQueryThatHasChecks(t *testing.T) {
	b := newBench(t, migrated(t))
	b.reset("")
	c, err := pgdial.Parse(b.address + "&application_name=traced")
	require.NoError(t, err)
	tracer := new(queryTracer)
	c.Pool.ConnConfig.Tracer = tracer
	c, err = pgdial.Adopt(c.Pool)
	require.NoError(t, err)
	b.database, err = newDatabase(t.Context(), c, openClient(c, 4, applier.Options{}))
	require.NoError(t, err)
	defer b.Close()

	_, err = b.sumAfter("", sumSpent)

	require.NoError(t, err)
	require.EqualValues(t, 1, tracer.ended.Load())
}

func TestTheChecksForMigrationsStopNoHandler(t *testing.T) {
	cases := []struct {
		name, before string
		statements   []string
	}{
		{
			"a temporary table", "CREATE FUNCTION total() RETURNS void LANGUAGE plpgsql AS $$ BEGIN CREATE TEMP TABLE w AS TABLE spent; DROP TABLE w; END $$",
			[]string{"SELECT total()", "UPDATE spent SET cents = 1"},
		},
		{
			"a search path for each tenant", "CREATE SCHEMA other; CREATE TABLE other.spent (LIKE spent)",
			[]string{"UPDATE spent SET cents = 2", "SELECT set_config('search_path', 'other,public', true)", "UPDATE spent SET cents = 2"},
		},
	}

	oneConnection(t, func(t *testing.T, b *bench) {
		for i, c := range cases {
			b.reset(c.before)
			require.NoError(t, b.step(waltz.ID(i-1), func(ctx context.Context, tx *Tx) (err error) {
				for _, statement := range c.statements {
					err = errors.Join(err, tx.Queue(ctx, statement))
				}
				return err
			}), c.name)
			require.EqualValues(t, i+1, b.count("SELECT cents FROM public.spent"), c.name)
		}
	})
}

func TestALookupLeavesNoStatementBehindAPooler(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		b.reset("")
		const prepared = "SELECT count(*) FROM pg_prepared_statements WHERE statement LIKE 'SELECT ''changed''%'"
		for i := range 20 {
			var q lookup.Request
			var sum int64
			require.NoError(t, sqltable.First(t.Context(), &q.Rows, fmt.Sprintf("SELECT sum(cents)::text AS c%d FROM spent", i), &sum))
			_, err := b.LookUp(t.Context(), b.row.Ref, &q)
			require.NoError(t, err)
		}
		require.Zero(t, b.count(prepared))
	})
}

func TestALazySnapshotThatWaitsForARewriteFails(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		b.reset("")
		sum := func() (sum int64, _ error) {
			accept := func(txcontext.State) error { return nil }
			err := b.LazySnapshot(t.Context(), b.row.Ref, lookup.Start{Key: "key", Accept: accept}, func(ctx context.Context, s *Snapshot) error {
				_ = s.QueryRow(ctx, sumSpent).Scan(&sum)
				return nil
			})
			return sum, err
		}
		for range 2 { // then the snapshot begins in the query's batch
			got, err := sum()
			require.NoError(t, err)
			require.EqualValues(t, 100, got)
		}

		migration := connect(t, b.address)
		_, err := migration.Exec(t.Context(), "BEGIN; ALTER TABLE spent ADD reference uuid DEFAULT gen_random_uuid()")
		require.NoError(t, err)
		var got int64
		ended := make(chan error)
		go func() {
			var err error
			got, err = sum()
			ended <- err
		}()
		require.Eventually(t, func() bool {
			return b.count("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation'") > 0
		}, time.Minute, time.Millisecond)
		_, err = migration.Exec(t.Context(), "COMMIT")
		require.NoError(t, err)

		// If the server has waited while it parsed the batch, the snapshot has begun after the migration.
		if err := <-ended; err != nil || !b.pooled {
			require.ErrorIs(t, err, txcontext.ErrSchemaChanged, "the sum was %d", got)
		} else {
			require.EqualValues(t, 100, got)
		}
	})
}

// Without sequential scans, the estimate of a query of the catalogs is huge, and compiling it would take seconds.
func TestTheChecksForMigrationsAreNeverCompiled(t *testing.T) {
	oneConnection(t, func(t *testing.T, b *bench) {
		b.reset("")
		var jit string
		var compiled bool

		err := b.snapshot(func(ctx context.Context, s *Snapshot) error {
			_, err := s.Exec(ctx, "SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'on', true)")
			require.NoError(t, err)
			const query = "SELECT current_setting('jit'), coalesce(pg_read_file('/proc/self/maps', 0, 1000000, true) LIKE '%llvmjit%', false)"
			return s.QueryRow(ctx, query).Scan(&jit, &compiled)
		})

		require.NoError(t, err)
		require.False(t, compiled, "the server has loaded its JIT compiler")
		require.Equal(t, "on", jit, "the reader's own setting")
	})
}
