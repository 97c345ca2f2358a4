package sourcetypes_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

// typeCase is a type with awkward values.
type typeCase struct {
	sql    string
	values string // separated by |
	usual  string // an expression over v that is the same for equal values; "" if they all have one text
	can    string // the aggregates that it has
	always bool   // it is also in the short run
}

func typeCases() []typeCase {
	long := strings.Repeat("x", 200)
	return []typeCase{
		{"numeric", "1|1.0|1.000|0.5|-2.25|0.3333333333333333333333333333333333|1e40|NaN|Infinity|-Infinity", "trim_scale(v)", "max sum", true},
		{"level", `low|it's \ medium|high`, "", "max", true},
		{"citext", "ann|Ann|ANN|bob|Bob|c", "lower(v)", "max", false},
		{`text COLLATE "und-x-icu"`, "a|B|b|A|ä|z||" + long + "a|" + long + "B|X" + long, "", "max", true},
		{"text COLLATE caseless", "ann|Ann|ANN|bob|Bob|c", `lower(v COLLATE "C")`, "max", false},
		{"varchar(9) COLLATE numbered", "a10|a9|a100|B1|b1", "", "max", false},
		{"text", `a|B|a ||NULL|"|\N|😀`, "", "max", false},
		{"char(5)", "ab|ab c| ab||abcde", "", "max", false},
		{"bpchar", "ab|ab |ab  |b", "v::text", "max", false},
		{"price", "1|-4.95|999999.99|NaN", "", "max sum", false},
		{"smallint", "-32768|0|32767", "", "max sum", false},
		{"float8", "0|-0|0.5|1024|NaN|Infinity|-Infinity", "v + 0", "max sum", false},
		{"real", "0.1|0.3|1e-40|NaN|3e38", "", "max", false},
		{"timestamptz", "infinity|-infinity|2026-03-01 10:00:00.000001+02|0044-03-15 BC|12026-01-01", "", "max", false},
		{"timestamp(0)", "infinity|2026-03-29 02:30|0001-01-01", "", "max", false},
		{"date", "infinity|-infinity|2026-03-01|0044-03-15 BC", "", "max", false},
		{"timetz", "10:00+01|09:00+00|24:00+00", "", "max", false},
		{"interval", "1 day|24 hours|1 mon|30 days|-1 day +2 hours|0", "justify_interval(v)", "max sum", false},
		{"jsonb", `null|"null"|1|1.0|{"a": 1}|{"a": 1.00}|[]`, `regexp_replace(v::text, '\.0+', '')`, "", false},
		{"int[]", "{}|{1,2}|{1,NULL}|{{1},{2}}|[0:1]={1,2}", "", "max", true},
		{"numeric[]", "{1}|{1.0}|{NaN}|{2,1}", "v::float8[]", "max", false},
		{"level[]", "{low}|{high}|{low,high}|{}", "", "max", false},
		{"bytea", `\x|\x00|\x00ff|\x5c`, "", "", false},
		{"uuid", "00000000-0000-0000-0000-000000000000|A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", "", "", false},
		{"inet", "10.0.0.1|10.0.0.1/8|::1|9.0.0.0", "", "max", false},
		{"bit(3)", "000|101|111", "", "", true},
		{"varbit[]", "{}|{0}|{00,1}", "", "", false},
		{"tsvector", "a|a:1|a:1A b|", "", "", false},
		{"tsquery", "a|b|a & b", "", "", false},
		{"numrange", "[1,2)|[1.0,2)|empty|(,)", "replace(v::text, '.0', '')", "", false},
	}
}

// views returns SELECTs over k, whose key has the type, and t, which has it in another column. In those
// whose names begin with any, v may be any of some equal values.
func (c typeCase) views() (all []rules.Derived) {
	add := func(name, query string) { all = append(all, rules.Derived{Name: name, SQL: query, Materialized: true}) }
	add("joined", "SELECT t.id, t.v, k.v AS w, k.n FROM t LEFT JOIN k ON k.v = t.v")
	add("any_groups", "SELECT v, count(*) AS n FROM t GROUP BY v")
	add("counted", "SELECT n, count(DISTINCT v) AS different, count(v) AS known FROM t GROUP BY n")
	add("unmatched", "SELECT v, n FROM k WHERE NOT EXISTS (SELECT 1 FROM t WHERE t.v = k.v)")
	add("highest", "SELECT id, v FROM t WHERE v IS NOT NULL ORDER BY v DESC, id LIMIT 3")
	if testrun.Soak() {
		add("any_union", "SELECT v, n FROM t UNION SELECT v, n FROM k")
		add("any_except", "SELECT v, n FROM t EXCEPT SELECT v, n FROM k")
		add("any_rollup", "SELECT v, count(*) AS n FROM t GROUP BY ROLLUP (v)")
		add("everything", "SELECT v, t.id, k.n FROM t FULL JOIN k USING (v)")
		add("ranked", "SELECT id, v, rank() OVER (ORDER BY v) AS place, count(*) OVER (PARTITION BY v) AS peers FROM t")
		add("below", "SELECT k.v, (SELECT count(*) FROM t WHERE t.v < k.v) AS n FROM k")
		add("latest", "SELECT DISTINCT ON (v) id, v FROM t ORDER BY v, id DESC")
		add("printed", "SELECT v::text AS printed, count(*) AS n FROM t WHERE v IN (SELECT v FROM k) GROUP BY 1, id")
		add("listed", "SELECT n, jsonb_agg(v ORDER BY id) AS list FROM t GROUP BY n")
	}
	if strings.Contains(c.can, "max") {
		add("any_max", "SELECT max(v) AS v, n FROM t GROUP BY n")
		add("any_min", "SELECT min(v) AS v, count(*) AS n FROM k")
	}
	if strings.Contains(c.can, "sum") {
		add("sums", "SELECT n, sum(v) AS total, avg(v) AS mean FROM t GROUP BY n")
	}
	return all
}

// change returns a random statement.
func (c typeCase) change(r *rand.Rand) string {
	values := strings.Split(c.values, "|")
	v := "'" + strings.ReplaceAll(values[r.IntN(len(values))], "'", "''") + "'"
	switch r.IntN(8) {
	case 0:
		return fmt.Sprintf("DELETE FROM t WHERE id = %d OR v = %s;", r.IntN(9), v)
	case 1:
		return fmt.Sprintf("DELETE FROM k WHERE v = %s;", v)
	case 2, 3:
		return fmt.Sprintf("INSERT INTO k VALUES (%s, %d) ON CONFLICT (v) DO UPDATE SET v = excluded.v, n = excluded.n;", v, r.IntN(3))
	case 4:
		return fmt.Sprintf("UPDATE t SET v = NULL WHERE id = %d;", r.IntN(9))
	}
	return fmt.Sprintf("INSERT INTO t VALUES (%d, %s, %d) ON CONFLICT (id) DO UPDATE SET v = excluded.v, n = excluded.n;", r.IntN(9), v, r.IntN(3))
}

func TestViewsEqualTheSourcesSelectForEachType(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	connect(t, address).exec(ownTypes)
	for i, c := range typeCases() {
		if !c.always && testrun.Short() {
			continue
		}
		t.Run(c.sql, func(t *testing.T) {
			from, to := fmt.Sprint("source", i), fmt.Sprint("target", i)
			s := connect(t, inSchemas(address, from, "public"))
			s.exec(fmt.Sprintf("CREATE SCHEMA %s; CREATE SCHEMA %s; CREATE TABLE k (v %s PRIMARY KEY, n int); CREATE TABLE t (id int PRIMARY KEY, v %[3]s, n int)", from, to, c.sql))
			keyed := newMirror(t, sqldialect.PostgreSQL, s.table("k"))
			other := newMirror(t, sqldialect.PostgreSQL, s.table("t"))
			// The target's sessions print values in another way than the source's.
			const settings = "&timezone=Asia/Tokyo&datestyle=German&intervalstyle=sql_standard&extra_float_digits=-3"
			target := newTarget(t, sqldialect.PostgreSQL, inSchemas(address, to, "public")+settings, c.views(), keyed, other)
			r := rand.New(rand.NewPCG(1, uint64(i)))
			for round := range testrun.Size(12, 12, 40) {
				var statements strings.Builder
				for range 1 + r.IntN(9) {
					statements.WriteString(c.change(r))
				}
				s.exec(statements.String())
				require.NoError(t, target.apply(append(keyed.changes(s), other.changes(s)...)))
				for _, v := range append(c.views(), rules.Derived{Name: "k", SQL: "TABLE k"}, rules.Derived{Name: "t", SQL: "TABLE t"}) {
					read := "SELECT * FROM "
					if strings.HasPrefix(v.Name, "any") {
						read = "SELECT " + cmp.Or(c.usual, "v") + ", n FROM "
					}
					require.Equal(t, s.lines(read+"("+v.SQL+") AS s"), s.lines(read+to+"."+v.Name), "view %s in round %d", v.Name, round)
				}
			}
		})
	}
}

func TestAnEnumWithOtherLabelsIsAnotherTypeAndOldOnesAreRemoved(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	s := connect(t, address)
	s.exec("CREATE SCHEMA reports; CREATE TYPE level AS ENUM ('low', 'high'); CREATE TABLE t (id int PRIMARY KEY, v level)")
	old := newMirror(t, sqldialect.PostgreSQL, s.table("t"))
	s.exec("ALTER TYPE level ADD VALUE 'medium' BEFORE 'high'")
	s.exec("INSERT INTO t VALUES (1, 'medium'), (2, 'high')")
	m := newMirror(t, sqldialect.PostgreSQL, s.table("t"))
	views := []rules.Derived{{Name: "top", SQL: "SELECT max(v) AS v FROM t WHERE v > 'low'", Materialized: true}}
	target := newTarget(t, sqldialect.PostgreSQL, inSchemas(address, "reports"), views, m)
	require.NoError(t, target.apply(m.changes(s)))
	s.exec("DROP TYPE level CASCADE") // the application's migrations don't wait for the sink
	assert.Equal(t, []string{"(high)"}, s.lines("TABLE reports.top"))

	const count = "SELECT count(*) FROM pg_type WHERE typtype = 'e'"
	s.exec("SET search_path = reports;" + old.columns[1].Type.Native.Create[0])
	assert.Equal(t, []string{"(2)"}, s.lines(count))
	connect(t, address).exec("BEGIN; TABLE reports.top")
	s.exec("SET lock_timeout = '1ms'") // the clean-up waits for no reader
	s.exec(sourcetypes.Target{Dialect: sqldialect.PostgreSQL, Sink: "reports"}.RemoveUnused())
	assert.Equal(t, []string{"(1)"}, s.lines(count))
}

func TestJSONKeepsItsTextAndItsNull(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	s := connect(t, address)
	s.exec("CREATE SCHEMA reports; CREATE TABLE t (id int PRIMARY KEY, doc json, c char(5))")
	m := newMirror(t, sqldialect.PostgreSQL, s.table("t"))
	const query = "SELECT doc->>'a' AS a, doc::text AS written, doc IS NULL AS missing, count(*) AS n FROM t WHERE c = 'ab' GROUP BY 1, 2, 3"
	target := newTarget(t, sqldialect.PostgreSQL, inSchemas(address, "reports"), []rules.Derived{{Name: "v", SQL: query, Materialized: true}}, m)
	for _, statement := range []string{
		`INSERT INTO t VALUES (1, 'null', 'ab'), (2, NULL, 'ab '), (3, '{"a":  1, "a": 2.0}', 'ab'), (4, '1', 'abc')`,
		`UPDATE t SET doc = '{"a": null}' WHERE id IN (2, 3)`,
	} {
		s.exec(statement)
		require.NoError(t, target.apply(m.changes(s)))
		assert.Equal(t, s.lines(query), s.lines("TABLE reports.v"))
	}
}

func TestAJoinComparesAPlainTextByTheCollationOfTheOther(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	s := connect(t, address)
	s.exec(ownTypes + "; CREATE SCHEMA reports; CREATE TABLE t (id int PRIMARY KEY, loose text COLLATE caseless, plain text)")
	m := newMirror(t, sqldialect.PostgreSQL, s.table("t"))
	const query = "SELECT a.id, b.id AS other FROM t a JOIN t b ON a.loose = b.plain"
	target := newTarget(t, sqldialect.PostgreSQL, inSchemas(address, "reports"), []rules.Derived{{Name: "v", SQL: query, Materialized: true}}, m)
	for _, statement := range []string{
		"INSERT INTO t VALUES (1, 'x', 'ann')", "INSERT INTO t VALUES (2, 'ANN', 'y')", "INSERT INTO t VALUES (3, 'z', 'Ann')", "DELETE FROM t WHERE id = 2",
	} {
		s.exec(statement)
		require.NoError(t, target.apply(m.changes(s)))
		assert.Equal(t, s.lines(query), s.lines("TABLE reports.v"), statement)
	}
}

// A copy can give a row the key that a later change will give it.
func TestChangesMeetACopiedRowWhoseKeyHasALaterText(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	s := connect(t, address)
	s.exec("CREATE SCHEMA reports; CREATE TABLE k (v numeric PRIMARY KEY, n int)")
	m := newMirror(t, sqldialect.PostgreSQL, s.table("k"))
	views := []rules.Derived{{Name: "total", SQL: "SELECT sum(v * n) AS total FROM k", Materialized: true}}
	target := newTarget(t, sqldialect.PostgreSQL, inSchemas(address, "reports"), views, m)
	row := func(v, n string) []rules.Value { return m.parse(t, []byte(v), []byte(n)) }
	for _, batch := range [][]rules.Change{
		{m.Put(row("1.00", "5")), m.Put(row("1.0", "1"))},
		{m.Patch(row("1.000", "2"), m.All())},
		{m.Put(row("1.000", "3")), m.Patch(row("1.000", "4"), m.All())},
		{m.Delete(row("1.000", "4")), m.Put(row("1.00", "5"))},
	} {
		require.NoError(t, target.apply(batch))
	}
	assert.Equal(t, []string{"(1.00,5,5.00)"}, s.lines("SELECT * FROM reports.k, reports.total"))
}
