package sinks

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestPastedViews(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	server := servers.PostgreSQL(t)
	a := &audited{T: t, source: newWorkbench(t, server.NewDatabase(t)), target: newWorkbench(t, server.NewDatabase(t))}
	const rate = "CREATE OR REPLACE FUNCTION rate() RETURNS int IMMUTABLE RETURN "
	const functions = rate + `2; CREATE FUNCTION gross(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN n * rate(); END';
		CREATE AGGREGATE product(int) (sfunc = int4mul, stype = int);
		CREATE FUNCTION today() RETURNS date IMMUTABLE RETURN now()::date; CREATE FUNCTION vague() RETURNS int RETURN 1`
	a.target.exec(functions)
	a.source.exec(functions, `CREATE FUNCTION lonely() RETURNS int IMMUTABLE RETURN 1;
		CREATE TYPE state AS ENUM ('new', 'paid'); CREATE SCHEMA x; CREATE TYPE x."Size" AS ENUM ('s', 'l'); CREATE DOMAIN cents AS numeric(8,2);
		CREATE TABLE t (id int PRIMARY KEY, s state, size text, j json, q int);
		INSERT INTO t VALUES (1, 'paid', 's', '{"b": 1,  "a": 2}', 2), (2, 'new', 'l', NULL, 3)`)
	name := "pasted" + a.source.column("SELECT oid FROM pg_database WHERE datname = current_database()")[0]
	file := fmt.Sprintf("\nsink: %s\nsource: { postgres: %q }\nderived:\n", name, a.source.address)
	for call, refusal := range map[string]string{
		"lonely()": "the target lacks", "vague()": "not immutable", "today()": "reads the clock", "version()": "write its value",
	} {
		s, err := a.target.sink(file+derivedView{"v", "SELECT " + call + " FROM t", true}.entry()).Preview(t.Context(), nil)
		if err == nil {
			err = s.Check(t.Context(), 1)
		}
		assert.ErrorContains(t, err, refusal)
	}

	var views []string
	paste := func(materialized bool, queries ...string) {
		for _, query := range queries {
			view := fmt.Sprint("v", len(views))
			a.source.exec("CREATE VIEW " + view + " AS " + query)
			printed := a.source.column(fmt.Sprintf("SELECT pg_get_viewdef('%s', %t)", view, len(views)%2 == 0))[0]
			file += fmt.Sprintf("  - { view: %s, materialized: %t, sql: %q }\n", view, materialized, printed)
			views = append(views, view)
		}
	}
	client := waltztest.New(t, 1).Client()
	start := func() func() {
		a.sink = a.target.sink(file)
		stop := parallel.Start(t.Context(), func(ctx context.Context) {
			err := a.sink.Run(ctx, applier.FromClient(client), applier.Options{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}, nil)
			assert.Error(t, ctx.Err(), "the sink has ended: %v", err)
		})
		t.Cleanup(stop)
		return stop
	}
	const rows = "SELECT array_agg(to_json(v)::text ORDER BY v::text)::text FROM %s v"
	await := func(view, want string) {
		t.Helper()
		poll.EventuallyWithT(t, func(c *assert.CollectT) {
			var got string
			if err := a.target.pool.QueryRowContext(t.Context(), fmt.Sprintf(rows, view)).Scan(&got); err != nil {
				got = err.Error()
			}
			assert.Contains(c, got, want)
		}, time.Minute, 50*time.Millisecond, view)
	}
	change := func(statements ...string) {
		t.Helper()
		a.source.exec(statements...)
		for _, view := range views {
			await(view, a.source.column(fmt.Sprintf(rows, view))[0])
		}
	}

	paste(true, "SELECT s, sum(gross(q)), product(q) FROM t GROUP BY s",
		`SELECT id, j FROM t WHERE s = ANY ('{paid}') AND size::x."Size" < 'l'`,
		"SELECT a.s, json_agg(b ORDER BY a.id), jsonb_agg(a ORDER BY a.id) FROM t a LEFT JOIN t b ON b.q = a.id GROUP BY a.s",
		"SELECT a.j, to_json(b) FROM t a LEFT JOIN t b ON b.q > a.q",
		"SELECT row_to_json(x), to_jsonb(x) FROM (SELECT json_build_object('q', q) AS o FROM t UNION ALL SELECT j FROM t) x")
	stop := start()
	change()
	stop()
	paste(false, "SELECT (q / 3.0)::cents, gross(q), to_jsonb(t) FROM t WHERE s IN ('new', 'paid')")
	file += "verify: [{ name: any_function, sql: SELECT id FROM t WHERE vague() = 0 }]\n"
	start()
	change(`UPDATE t SET j = '{"a":2,"b":1}'`)
	change(`ALTER TYPE state ADD VALUE 'lost'; ALTER TYPE x."Size" ADD VALUE 'm' BEFORE 'l'`, "INSERT INTO t VALUES (3, 'paid', 'm', '[]', 9), (4, 'lost', 's', '1', 1)")
	a.target.exec(rate + "3")
	await("v0", "broken")
	change(rate + `3; ALTER TYPE state RENAME TO status; ALTER TYPE x."Size" RENAME TO fit; DELETE FROM t WHERE id = 1`)
	a.wantRight(a.verify(nil))
}
