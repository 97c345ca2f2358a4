package sinks

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const migratedFile = `
sink: %s
source: { postgres: %q }
derived:
  - { view: faxes, materialized: true, sql: "SELECT id, fax, born FROM member" }
  - { view: members, sql: "SELECT * FROM member" }
  - { view: with_fax, sql: "SELECT * FROM members" }
  - { view: fax_count, sql: "SELECT count(*) AS n FROM faxes" }
  - { view: spent, materialized: true, sql: "SELECT name, sum(price) AS n FROM visit v JOIN member m ON m.id = v.who GROUP BY name" }
  - { view: visits, sql: "SELECT * FROM visit" }
`

func TestAMigrationBreaksOnlyInvalidViews(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		a := &audited{T: t, source: newWorkbench(t, servers.PostgreSQL(t).NewDatabase(t)), target: newWorkbench(t, db)}
		a.source.exec("CREATE TABLE member (id int PRIMARY KEY, fax varchar(9), name text, born date)", "INSERT INTO member VALUES (1, '7', 'a')",
			"CREATE TABLE visit (id int PRIMARY KEY, who int, price int)", "INSERT INTO visit VALUES (1, 1, 1)")
		name := "migrated" + a.source.column("SELECT oid FROM pg_database WHERE datname = current_database()")[0]
		file := fmt.Sprintf(migratedFile, name, a.source.address)
		client := waltztest.New(t, 1).Client()
		run := func(ctx context.Context) error {
			return a.sink.Run(ctx, applier.FromClient(client), applier.Options{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}, nil)
		}
		start := func(file string) func() {
			a.sink = a.target.sink(file)
			stop := parallel.Start(t.Context(), func(ctx context.Context) {
				err := run(ctx)
				assert.Error(t, ctx.Err(), "the sink has ended: %v", err)
			})
			t.Cleanup(stop)
			return stop
		}
		await := func(query, pattern string) {
			t.Helper()
			poll.EventuallyWithT(t, func(c *assert.CollectT) {
				var got string
				if err := a.target.pool.QueryRowContext(t.Context(), query).Scan(&got); err != nil {
					got = err.Error()
				}
				assert.Regexp(c, pattern, got)
			}, time.Minute, 20*time.Millisecond, query)
		}
		copies := func() int64 {
			head, err := capture.Reader{Log: client, Name: capture.Name(name)}.Head(t.Context())
			require.NoError(t, err)
			return head.Manifest.Counter
		}
		const broken = "is.broken"

		stop := start(file)
		await("SELECT n FROM spent", "^1$")
		a.target.exec("CREATE VIEW theirs AS SELECT fax FROM faxes", "CREATE VIEW holder AS SELECT fax FROM with_fax", "CREATE VIEW other AS SELECT name FROM members")
		first := copies()
		a.source.exec("ALTER TABLE member DROP fax, ADD price int", "ALTER TABLE visit ADD twice int GENERATED ALWAYS AS (2 * id) STORED", "UPDATE visit SET price = 2")
		await("SELECT n FROM spent", "^2$")
		await("SELECT name FROM other", "^a$")
		for _, query := range []string{"fax FROM holder", "fax FROM theirs", "count(*) FROM faxes", "id FROM faxes WHERE fax = '7'", "n FROM fax_count"} {
			await("SELECT "+query, broken)
		}

		stop()
		a.source.exec("INSERT INTO visit VALUES (2, 1, 10)", "ALTER TABLE visit RENAME price TO cost", "ALTER TABLE visit RENAME TO stay", "INSERT INTO stay VALUES (3, 1, 100)")
		a.sink = a.target.sink(strings.Replace(file, "id, fax", "id, fux", 1))
		require.ErrorContains(t, run(t.Context()), `no column "fux"`)
		_, err := a.target.sink(file).Preview(t.Context(), nil)
		require.ErrorContains(t, err, "no table visit; it is now public.stay")
		a.sink = a.target.sink(strings.Replace(file, "* FROM visit", "price FROM stay", 1))
		require.ErrorContains(t, run(t.Context()), `"cost" AS "price"`)
		a.target.exec("CREATE VIEW priced AS SELECT price FROM visits")
		a.sink = a.target.sink(strings.Replace(file, "* FROM visit", "id, who, cost FROM stay", 1))
		require.ErrorContains(t, run(t.Context()), "priced prevents its removal: keep the old name")
		start(file + "  - { view: added, sql: SELECT name FROM member }")
		await("SELECT n FROM spent", "^112$")
		await("SELECT max(price) FROM visits", "^100$")
		require.Equal(t, first, copies())
		versions, err := a.sink.Versions(t.Context())
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(versions), `faxes broken table public.member has no column "fax"`)
		require.Regexp(t, `old name: .*"cost" AS "price"`, fmt.Sprint(versions))
		for check, r := range a.verify(nil) {
			assert.Equal(t, strings.Contains(check, "fax"), len(r.Wrong) > 0, r)
			assert.Empty(t, r.NotChecked, check)
		}

		a.source.exec("ALTER TABLE member ADD fax varchar(9) DEFAULT '8'; ALTER TABLE stay ADD price int DEFAULT 5; DELETE FROM stay WHERE id = 1")
		await("SELECT fax FROM theirs", "^8$")
		await("SELECT fax FROM holder", "^8$")
		await("SELECT n FROM spent", "^10$")
		a.source.exec("DELETE FROM stay; DROP TABLE member, stay")
		await("SELECT id FROM visits", broken)
	})
}

func TestLintExplainsRowSecurity(t *testing.T) {
	t.Parallel()
	source := newWorkbench(t, servers.PostgreSQL(t).NewDatabase(t))
	role := "tenant" + source.column("SELECT oid FROM pg_database WHERE datname = current_database()")[0]
	source.exec("CREATE ROLE "+role+" LOGIN PASSWORD 'secret'", "CREATE TABLE bill (id int PRIMARY KEY)",
		"ALTER TABLE bill OWNER TO "+role+", ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
	address, err := url.Parse(source.address)
	require.NoError(t, err)
	address.User = url.UserPassword(role, "secret")
	file := fmt.Sprintf("\nsink: guarded\nsource: { postgres: %q }\nderived: [{ view: bills, sql: SELECT id FROM bill }]\n", address)
	_, err = source.sink(file).Preview(t.Context(), nil)
	require.ErrorContains(t, err, "a role of its own")
}

func TestTheAdviceForARenamedTableNamesTheViewThatHasItsName(t *testing.T) {
	t.Parallel()
	a := newAudited(t, "sqlite://"+t.TempDir()+"/view.db", "\n  - { view: counted, materialized: true, sql: SELECT count(*) AS n FROM kinds }")
	a.start()
	awaitWarning := func(want string) {
		poll.EventuallyWithT(t, func(c *assert.CollectT) {
			versions, err := a.sink.Versions(t.Context())
			assert.NoError(c, err)
			assert.Contains(c, fmt.Sprint(versions), want)
		}, time.Minute, 20*time.Millisecond)
	}

	a.source.exec("ALTER TABLE kinds RENAME TO all_kinds", "UPDATE all_kinds SET note = 'a'")
	awaitWarning("table kinds is now public.all_kinds")

	a.source.exec("CREATE VIEW kinds AS SELECT id FROM all_kinds WHERE yes", "UPDATE all_kinds SET note = 'b'")
	awaitWarning("an SQL view has taken the old name")
}
