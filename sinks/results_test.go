package sinks

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// analyst has a sink of sales, whose times are near midnights and a change of daylight saving time.
type analyst struct {
	*testing.T
	db     string
	client *waltz.Client
}

const salesFile = `
sink: s
source:
  kinds:
    sold: { id: int64, city: text(20), at: timestamp, due: date }
views:
  - table: sale
    key: { id: d.id }
    set: { city: d.city, at: d.at, due: d.due, folded: lower(d.city), shouted: upper(d.city), local_day: 'day(d.at, "Europe/Prague")' }
derived:
`

// firstReportLine is the line of the first report in salesFile.
const firstReportLine = 11

func newAnalyst(t *testing.T, db string) *analyst {
	log := waltztest.New(t, 1)
	recent := func(age time.Duration) string { return time.Now().Add(-age).UTC().Format(time.RFC3339) }
	times := []string{"2026-03-15T12:00:00Z", "2026-03-31T22:30:00Z", "2026-03-28T22:30:00Z", "2025-12-31T23:30:00Z", "2026-02-28T23:30:00Z", recent(time.Hour), recent(1000 * time.Hour)}
	for i, city := range []string{"MÜNCHEN", "München", "münchen", "Zurich", "aachen", "Brno", "Brno"} {
		data := fmt.Appendf(nil, `{"id":%d,"city":%q,"at":%q,"due":"2026-04-01"}`, i, city, times[i])
		log.Append(0, waltz.Transaction{Header: waltz.NewKind[int]("sold").Header, Data: data})
	}
	return &analyst{T: t, db: db, client: log.Client()}
}

// file returns a sink with the reports r0, r1 and so on.
func (a *analyst) file(selects ...string) *Sink { return a.accepting("", selects...) }

// accepting is like file, with some codes in each report's accept.
func (a *analyst) accepting(codes string, selects ...string) *Sink {
	text := salesFile
	for i, query := range selects {
		text += fmt.Sprintf("  - { view: r%d, materialized: true, sql: %q, accept: [%s] }\n", i, query, codes)
	}
	s, err := Parse("s.yaml", []byte(text), Options{DB: a.db})
	require.NoError(a, err)
	return s
}

func (a *analyst) build(s *Sink) error {
	_, err := s.Build(a.Context(), a.client, BuildOptions{})
	return err
}

// buildUnjudged builds a sink as a release that has only warned.
func (a *analyst) buildUnjudged(s *Sink) {
	s.spec.unjudged = true
	require.NoError(a, a.build(s))
}

// rows returns the sorted values of a query's column x, in a session that begins with some statements.
func (a *analyst) rows(query string, setup ...string) (all []string) {
	pool, err := sqldb.Open(a.db)
	require.NoError(a, err)
	defer pool.Close()
	pool.SetMaxOpenConns(1)
	require.NoError(a, sqltable.ExecAll(a.Context(), sqltable.Standard(pool), setup...))

	found, err := sqltable.Strings(a.Context(), sqltable.Standard(pool), 1, "SELECT x FROM ("+query+") AS q WHERE x IS NOT NULL")
	require.NoError(a, err, query)
	return slices.Sorted(slices.Values(slices.Concat(found...)))
}

// compare demands that the reports in same equal their SELECTs in a session, and that lint passes them. It must name
// each of the reports in other. If its value is true, these sales must show the difference.
func (a *analyst) compare(same []string, other map[string]bool, session func() []string) {
	selects := slices.Concat(same, slices.Sorted(maps.Keys(other)))
	s := a.file(selects...)
	warnings, err := s.Differences(a.Context())
	require.NoError(a, err)
	require.ErrorContains(a, a.build(s), "add accept: [SINK090]")
	require.NoError(a, a.build(a.accepting("SINK090", selects...)))

	setup := session()
	for i, query := range selects {
		warned := slices.ContainsFunc(warnings, func(m Mistake) bool { return m.Line == firstReportLine+i })
		equal := slices.Equal(a.rows(query, setup...), a.rows(fmt.Sprint("SELECT * FROM r", i), setup...))
		shows, differs := other[query]
		if warned != differs || !equal && !differs || equal && shows {
			a.Errorf("%s: the warning is %t, and the results are equal: %t", query, warned, equal)
		}
	}
}

// recipe returns SQL or an expression that a page of the manual must have.
func recipe(t *testing.T, page, text string) string {
	written, err := os.ReadFile("../docs/sinks/" + page)
	require.NoError(t, err)
	require.True(t, strings.Contains(string(written), text), "%s lacks the recipe %s", page, text)
	return text
}

func reportRecipe(t *testing.T, text string) string { return recipe(t, "materialized-views.md", text) }

func ofEachSale(value string) string     { return "SELECT id, " + value + " AS x FROM sale" }
func salesWhere(condition string) string { return "SELECT id AS x FROM sale WHERE " + condition }

func TestAReportEqualsItsSelectOnAnOrdinaryTableOrIsNamed(t *testing.T) {
	a := newAnalyst(t, linguisticDatabase(t))
	address, err := url.Parse(a.db)
	require.NoError(t, err)
	require.NoError(t, sqldb.Exec(t.Context(), a.db, "ALTER DATABASE "+address.Path[1:]+" SET timezone = 'Europe/Prague'"))

	same := []string{
		ofEachSale(reportRecipe(t, "(at AT TIME ZONE 'Europe/Prague')::date")),
		ofEachSale(reportRecipe(t, "to_char(at AT TIME ZONE 'Europe/Prague', 'YYYY-MM')")),
		salesWhere(reportRecipe(t, "at < '2026-04-01 00:00 Europe/Prague'")),
		salesWhere(reportRecipe(t, "at > now() - interval '720 hours'")),
		salesWhere("at < (due::timestamp AT TIME ZONE 'Europe/Prague')"),
		salesWhere("local_day < (now() AT TIME ZONE 'Europe/Prague')::date"),
		ofEachSale("date_trunc('day', at, 'Europe/Prague')"),
		ofEachSale("date_trunc('hour', at)"),
		ofEachSale("extract(epoch FROM at)"),
		ofEachSale("date_trunc('month', due)::date"),
		ofEachSale("to_char(date_trunc('month', due), 'YYYY-MM')"),
		ofEachSale("due + 30"),
		ofEachSale("at + id * interval '1 hour'"),
		"SELECT max(at) - min(at) AS x FROM sale",
		"SELECT count(*) AS x FROM sale GROUP BY folded",
		"SELECT id AS x FROM sale ORDER BY at LIMIT 2",
		ofEachSale("upper(md5(city))"),
		ofEachSale("substring(city FROM 1 FOR 2)"),
		salesWhere("at > '2026-03-01T00:00:00Z' AND at < timestamptz '2026-04-01 00:00+02' AND city ~ '^[a-z]'"),
		salesWhere("(at, id) > ('2026-03-01 00:00 UTC', 0)"),
		salesWhere("folded LIKE 'mün%'"),
		salesWhere("city ILIKE 'brno'"),
	}
	other := map[string]bool{
		ofEachSale("upper((SELECT o.city FROM sale o WHERE o.id = sale.id))"):                             true,
		ofEachSale(`regexp_replace(city, '\W', '', 'g')`):                                                 true,
		ofEachSale("regexp_replace(city, 'ü', 'ue', 'gi')"):                                               true,
		ofEachSale("(due || ' 23:30Z')::timestamptz::date"):                                               true,
		ofEachSale("(due || ' 00:15')::timestamptz"):                                                      true,
		ofEachSale("date_trunc('month', due) - date_trunc('month', due - 40)"):                            true,
		ofEachSale("at + interval '1 00:00:00'"):                                                          true,
		salesWhere("city ILIKE 'mü%' ESCAPE '!'"):                                                         true,
		salesWhere("(city, id) < ('b', 0)"):                                                               true,
		salesWhere("at < 'April 1, 2026'"):                                                                true,
		salesWhere("at <@ tstzrange('2026-04-01', '2026-04-02')"):                                         true,
		"SELECT upper(string_agg(city, ',' ORDER BY id)) AS x FROM sale":                                  true,
		"SELECT string_agg(DISTINCT city, ',') AS x FROM sale":                                            true,
		"SELECT upper(w) AS x FROM sale, unnest(string_to_array(city, ' ')) AS w":                         true,
		"SELECT w::date AS x FROM sale, unnest(ARRAY[at]) AS w":                                           true,
		"SELECT (array_agg(at ORDER BY id))[2]::date AS x FROM sale":                                      true,
		"SELECT city AS x FROM sale GROUP BY city ORDER BY count(*), city LIMIT 1":                        true,
		ofEachSale("date_trunc('day', at, 'Europe/Prague')::date"):                                        true,
		ofEachSale("to_char(date_trunc('month', at, 'Europe/Prague'), 'YYYY-MM')"):                        true,
		ofEachSale("date_trunc('day', at)"):                                                               true,
		ofEachSale("date_trunc('month', due)"):                                                            true,
		ofEachSale("extract(year FROM at)"):                                                               true,
		ofEachSale("date_part('hour', at)"):                                                               true,
		ofEachSale("date(at)"):                                                                            true,
		ofEachSale("at::text"):                                                                            true,
		ofEachSale("'at ' || at"):                                                                         true,
		ofEachSale("jsonb_build_object('at', at)"):                                                        true,
		ofEachSale("at + interval '1 day'"):                                                               true,
		ofEachSale("at + interval '1 month'"):                                                             true,
		ofEachSale("at - due"):                                                                            true,
		ofEachSale("due AT TIME ZONE 'UTC'"):                                                              true,
		ofEachSale("CASE WHEN id = 0 THEN due ELSE at END"):                                               true,
		salesWhere("at < '2026-04-01'"):                                                                   true,
		salesWhere("at < due"):                                                                            true,
		salesWhere("at BETWEEN timestamp '2026-03-01' AND timestamptz '2026-04-01'"):                      true,
		salesWhere("due < current_date"):                                                                  false,
		salesWhere("at < (SELECT max(due) FROM sale)"):                                                    true,
		"SELECT id AS x FROM sale s WHERE EXISTS (SELECT FROM sale o WHERE o.id = s.id AND o.due > s.at)": true,
		"SELECT m::date AS x FROM (SELECT id, max(at) AS m FROM sale GROUP BY id) AS g":                   true,
		"SELECT at AS x FROM sale UNION SELECT due FROM sale":                                             true,
		"SELECT count(*) AS x FROM sale GROUP BY upper(city)":                                             true,
		ofEachSale("initcap(city)"):                                                                       true,
		salesWhere("city ILIKE 'münchen'"):                                                                true,
		salesWhere("city ~* 'ü'"):                                                                         true,
		salesWhere("city < 'b'"):                                                                          true,
		"SELECT min(city) AS x FROM sale":                                                                 true,
		"SELECT id AS x FROM sale ORDER BY city LIMIT 1":                                                  true,
		ofEachSale("id * 10 + rank() OVER (ORDER BY city)"):                                               true,
	}

	a.compare(same, other, func() []string {
		const ordinary = `CREATE TABLE ordinary.sale AS SELECT id, city COLLATE "default" AS city, at, due, folded COLLATE "default" AS folded, local_day FROM sale`
		require.NoError(t, sqldb.Exec(t.Context(), a.db, "CREATE SCHEMA ordinary", ordinary))
		return []string{"SET search_path = ordinary, public"}
	})
}

func TestNoReportIsWarnedOfInUTCWithTheCollationC(t *testing.T) {
	r := newReport(t, onPostgreSQLOnly(t))
	address, err := url.Parse(r.db)
	require.NoError(t, err)
	address.Path += "_c"
	name := address.Path[1:]
	require.NoError(t, sqldb.Exec(t.Context(), r.db, "CREATE DATABASE "+name+" TEMPLATE template0 LOCALE 'C'", "ALTER DATABASE "+name+" SET timezone = 'Etc/UTC'"))

	warnings, err := newAnalyst(t, address.String()).file(ofEachSale("upper(city) || at::date"), "SELECT min(city) AS x FROM sale").Differences(t.Context())

	require.NoError(t, err)
	require.Empty(t, warnings)
}

// loadZone gives a server of MySQL a zone that is always two hours ahead of UTC.
func loadZone(t *testing.T, db, name string, id int) {
	require.NoError(t, sqldb.Exec(t.Context(), db,
		fmt.Sprintf("INSERT INTO mysql.time_zone VALUES (%d, 'N')", id),
		fmt.Sprintf("INSERT INTO mysql.time_zone_name VALUES ('%s', %d)", name, id),
		fmt.Sprintf("INSERT INTO mysql.time_zone_transition_type VALUES (%d, 0, 7200, 0, 'X')", id),
	))
}

// The test changes the server's time zone, so it has a server of its own.
func TestReportsAndTheTimeZonesOfMySQL(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	server := dbtest.MariaDB(t)
	localDays := ofEachSale(reportRecipe(t, "date(convert_tz(at, '+00:00', 'Europe/Prague'))"))

	a := newAnalyst(t, server.NewDatabase(t))
	require.ErrorContains(t, a.build(a.file(localDays)), "SINK091 the server does not know the time zone 'Europe/Prague'")
	require.ErrorContains(t, a.file(localDays).Check(t.Context(), 1), "SINK091")

	a.buildUnjudged(a.file(localDays))
	require.NoError(t, a.build(a.file(localDays)), "a report that has served keeps starting")
	require.ErrorContains(t, a.build(a.file(localDays+" WHERE id > 0")), "SINK091", "an edited report is a new one")

	loadZone(t, a.db, "Europe/Prague", 1)
	require.NoError(t, sqldb.Exec(t.Context(), a.db, "SET GLOBAL time_zone = '+02:00'"))
	same := []string{
		localDays,
		salesWhere(reportRecipe(t, "at > utc_timestamp() - INTERVAL 30 DAY")),
		ofEachSale("timestampdiff(SECOND, '1970-01-01', at)"),
		ofEachSale("timestampadd(SECOND, id, CAST('1970-01-01' AS datetime))"),
		ofEachSale("upper(city)"),
		"SELECT count(*) AS x FROM sale GROUP BY folded",
		"SELECT count(*) AS x FROM sale GROUP BY lower(city)",
	}
	other := map[string]bool{
		salesWhere("at > now() - INTERVAL 2 HOUR"): true,
		ofEachSale("unix_timestamp(at)"):           true,
		ofEachSale("from_unixtime(id)"):            true,
	}
	a = newAnalyst(t, server.NewDatabase(t))
	a.compare(same, other, func() []string {
		const ordinary = "CREATE TABLE ordinary (id bigint, city varchar(20), folded varchar(20), at datetime(6)) DEFAULT CHARSET utf8mb4 AS SELECT id, city, folded, at FROM sale"
		require.NoError(t, sqldb.Exec(t.Context(), a.db, ordinary, "DROP VIEW sale", "RENAME TABLE ordinary TO sale"))
		return []string{"SET time_zone = @@global.time_zone"}
	})
}

func TestSQLitesOtherFormatOfTimesIsRefused(t *testing.T) {
	t.Parallel()
	a := newAnalyst(t, "sqlite://"+t.TempDir()+"/s.db")
	for _, condition := range []string{"at > datetime('now', '-1 hour')", "current_timestamp >= at", "at < '2026-03-15 13:00'", "at > strftime('%Y-%m-%d %H:%M', due)", "at BETWEEN datetime(due) AND '2027'"} {
		require.ErrorContains(t, a.build(a.file(salesWhere(condition))), "SINK063 SQLite compares", condition)
	}

	s := a.file(salesWhere(reportRecipe(t, "unixepoch(at) > unixepoch('now', '-30 days')")), salesWhere("datetime(at) > datetime('now', '-2 hours') AND at > '2026-03-15'"))
	require.NoError(t, a.build(s))
	require.Equal(t, []string{"5"}, a.rows("SELECT * FROM r0"))
	require.Equal(t, []string{"5"}, a.rows("SELECT * FROM r1"))
}

func TestAReportInAnotherTimeZoneIsRefusedUnlessItHasServed(t *testing.T) {
	a := newAnalyst(t, newReport(t, onPostgreSQLOnly(t)).db)
	address, err := url.Parse(a.db)
	require.NoError(t, err)
	require.NoError(t, sqldb.Exec(t.Context(), a.db, "ALTER DATABASE "+address.Path[1:]+" SET timezone = 'Europe/Prague'"))
	a.db += "&application_name=prague" // the sessions that exist keep their zone
	const inUTC = "SELECT to_char(at, 'YYYY-MM') AS x FROM sale WHERE id = 1"
	isWrong := func(s *Sink) bool {
		all, err := s.WrongResults(t.Context(), 1)
		require.NoError(t, err)
		return len(all) > 0
	}

	require.ErrorContains(t, a.build(a.file(inUTC)), "SINK090 the report uses the time zone UTC")

	a.buildUnjudged(a.file(inUTC))
	served := a.file(inUTC)
	stop := parallel.Start(t.Context(), func(ctx context.Context) {
		_ = served.Run(ctx, applier.FromClient(a.client), applier.Options{}, nil) // the status shows a failure
	})
	poll.Eventually(t, func() bool { return strings.Contains(statustest.Inspect(t, a.db), "bad: Its results can be wrong") }, time.Minute, 10*time.Millisecond)
	stop()
	require.True(t, isWrong(served))
	require.Equal(t, []string{"2026-03"}, a.rows("SELECT * FROM r0"))
	require.ErrorContains(t, a.build(a.file(inUTC+" AND id > 0")), "SINK090", "an edited report is a new one")

	require.False(t, isWrong(a.accepting("SINK090", inUTC)))
	require.True(t, isWrong(a.accepting("SINK063", inUTC)))
	local := a.file(strings.Replace(inUTC, "(at,", "(at AT TIME ZONE 'Europe/Prague',", 1))
	require.NoError(t, a.build(local))
	require.Equal(t, []string{"2026-04"}, a.rows("SELECT * FROM r0"))
}

func TestARuleWhoseResultCanBeWrongIsRefusedInANewVersion(t *testing.T) {
	t.Parallel()
	const form = `
sink: s
version: %d
source: { record: { id: int64, weight: float64, price: "decimal(6,2)" } }
views:
  - { table: first, key: { id: d.id }, count: n, accept: [%s] }
  - { table: second, %s, accept: [%s] }`
	client := waltztest.New(t, 2).Client()

	for _, c := range []struct{ code, wrong, right string }{
		{"SINK024", "key: { id: tx.id }, count: n", "key: { id: tx.id, part: tx.partition }, count: n"},
		{"SINK025", "key: { id: d.id }, add: { n: d.weight }", "key: { id: d.id }, add: { n: 'decimal(d.weight, 3)' }"},
		{"SINK027", "key: { id: d.id }, columns: { n: text }, max: { n: d.price }", "key: { id: d.id }, max: { n: d.price }"},
		{"SINK027", "key: { id: d.id }, set: { n: string(d.id) + d.price }", `key: { id: d.id }, set: { n: '"EUR " + string(d.id) + d.price' }`},
		{"SINK012", `key: { id: d.id }, count: n, when: 'd.id in [1, "2"]'`, "key: { id: d.id }, count: n, when: 'd.id in [1, 2]'"},
	} {
		db := "sqlite://" + t.TempDir() + "/s.db"
		build := func(version int, inFirst, rule, inSecond string) error {
			s, err := Parse("s.yaml", fmt.Appendf(nil, form, version, inFirst, rule, inSecond), Options{DB: db})
			require.NoError(t, err)
			_, err = s.Build(t.Context(), client, BuildOptions{})
			return err
		}

		require.ErrorContains(t, build(1, c.code, c.wrong, ""), "add accept: ["+c.code+"]", "another table accepts it")
		require.NoError(t, build(1, "", c.wrong, c.code))
		require.NoError(t, build(1, "", c.wrong, ""), "the version has served")
		require.ErrorContains(t, build(2, "", c.wrong, ""), c.code)
		require.NoError(t, build(2, "", c.right, ""))
	}
}

func TestRulesFoldLettersAndFindLocalDaysOnEveryDatabase(t *testing.T) {
	onReports(t, func(r report) {
		require.Contains(t, salesFile, reportRecipe(t, "lower(d.city)"))
		require.Contains(t, salesFile, reportRecipe(t, `day(d.at, "Europe/Prague")`))
		a := newAnalyst(r.T, r.db)

		require.NoError(r, a.build(a.file("SELECT folded AS x FROM sale GROUP BY folded HAVING count(*) = 3", "SELECT DISTINCT shouted AS x FROM sale WHERE id < 3", salesWhere("local_day = due"))))

		require.Equal(r, []string{"münchen"}, a.rows("SELECT * FROM r0"))
		require.Equal(r, []string{"MÜNCHEN"}, a.rows("SELECT * FROM r1"))
		require.Equal(r, []string{"1"}, a.rows("SELECT * FROM r2"))
	})
}
