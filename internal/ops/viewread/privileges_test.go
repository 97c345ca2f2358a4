package viewread_test

import (
	"crypto/rand"
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks"
)

// userName returns a new name, because users belong to the whole server.
func userName(prefix string) string { return prefix + "_" + strings.ToLower(rand.Text()) }

func TestAReaderKeepsItsViewsWhenTheirTablesChange(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	f := newFixture(t, servers.PostgreSQL(t).NewDatabase(t), 1)
	f.add(0, `{"n":1}`)
	build := func(text string) {
		s := f.parse(text)
		stop := f.run(s)
		err := sinks.ErrBehind
		for errors.Is(err, sinks.ErrBehind) {
			err = s.Promote(t.Context())
		}
		require.NoError(t, err)
		read(t, f.reader(s), viewread.Query{View: "counts", After: f.end()})
		require.NoError(t, stop())
	}
	build(strings.Replace(counting(1), "materialized: true", "materialized: false", 1))
	gateway, analyst := userName("Gate way"), userName("analyst")
	f.exec(`CREATE USER "`+gateway+`" PASSWORD 'secret'`, `GRANT SELECT ON ALL TABLES IN SCHEMA public TO "`+gateway+`"`,
		"CREATE USER "+analyst, "GRANT SELECT ON counts, kept TO "+analyst)
	address, err := url.Parse(f.db)
	require.NoError(t, err)
	address.User = url.UserPassword(gateway, "secret")
	source := viewread.OfSink(f.parse(counting(1)))
	source.DB = address.String()
	r := openReader(t, source, viewread.Options{Log: f.log})

	const secret = `
  - table: secret
    key: { n: d.n }
    count: [times]
derived:
  - view: secrets
    materialized: true
    sql: SELECT n, sum(times) AS times FROM secret GROUP BY n`
	for _, text := range []string{
		counting(1),
		strings.Replace(counting(1), "FROM counts", "FROM counts WHERE n > 0", 1) + "\nerrors: { views: mark_broken }",
		counting(2),
		strings.Replace(counting(3), "\nderived:", secret, 1),
	} {
		build(text)
		for _, view := range []string{"counts", "kept", "computed"} {
			require.NoError(t, checkCounts(read(t, r, viewread.Query{View: view})), text)
		}
	}
	for _, view := range []string{"secret", "secrets"} {
		_, err = r.Read(t.Context(), viewread.Query{View: view})
		require.ErrorContains(t, err, "permission denied")
	}
	f.exec(`DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace
		AND has_table_privilege('` + analyst + `', oid, 'SELECT')); END $$`)
}

// PostgreSQL skips a schema of the search path that the user may not use, so its tables seem to be missing.
func TestAReaderWithoutUsageOfTheSchema(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	f := newFixture(t, servers.PostgreSQL(t).NewDatabase(t), 1)
	outsider := userName("outsider")
	f.exec("CREATE SCHEMA reports", "CREATE USER "+outsider+" PASSWORD 'secret'")
	f.db += "&search_path=reports"
	s := f.parse(seats)
	address, err := url.Parse(f.db)
	require.NoError(t, err)
	address.User = url.UserPassword(outsider, "secret")
	source := viewread.OfSink(s)
	source.DB = address.String()
	r := openReader(t, source, viewread.Options{})
	q := viewread.Query{View: "taken"}

	f.run(s)
	_, err = f.reader(s).Wait(t.Context())
	require.NoError(t, err)
	f.exec("GRANT SELECT ON ALL TABLES IN SCHEMA reports TO " + outsider)
	_, err = r.Read(t.Context(), q)
	require.ErrorContains(t, err, "GRANT USAGE ON SCHEMA reports TO "+outsider)
	require.NotErrorIs(t, err, viewread.ErrNoVersion)

	f.exec("GRANT USAGE ON SCHEMA reports TO " + outsider)
	read(t, r, q)
}
