package ivm_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// functionCase is a line of functions_test.txt.
type functionCase struct {
	on, kind, sql string
	except        []string // names of shapes, each after the letter of a database and a colon
}

func functionCases(t *testing.T) (all []functionCase) {
	text, err := os.ReadFile("functions_test.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		line, except, _ := strings.Cut(strings.TrimSpace(line), " -- except ")
		if line != "" && line[0] != '#' {
			fields := strings.SplitN(line, " ", 3)
			all = append(all, functionCase{fields[0], fields[1], fields[2], strings.Fields(except)})
		}
	}
	return all
}

// tests reports whether a case begins with a function, or has an operator.
func (c functionCase) tests(name string) bool {
	sql := strings.ToLower(c.sql)
	return strings.HasPrefix(sql, name+"(") || c.kind == "operator" && slices.Contains(strings.Fields(sql), name)
}

// shape is a query around some cases. What is between braces is repeated for each case, with its SQL
// for $ and a column's name for #. EMBED is a function that shows a value's type, too.
type shape struct {
	name, query string
	long        bool
}

var scalarShapes = []shape{
	{name: "alone", query: "SELECT id, {$ AS #, EMBED($) AS e#} FROM t"},
	{name: "arguments", query: "SELECT id, row_number() OVER (PARTITION BY g ORDER BY id) AS r, {EMBED($) AS #} FROM t", long: true},
	{name: "result", query: "SELECT id, {EMBED(#) AS e#, concat(#, '') AS #} FROM (SELECT id, {$ AS #} FROM t UNION ALL SELECT -id, {$} FROM t) x"},
	{name: "key", query: "SELECT count(*) AS r, {$ AS #} FROM t GROUP BY {$}", long: true},
	{name: "embeddedkey", query: "SELECT count(*) AS r, {EMBED($) AS #} FROM t GROUP BY {$}", long: true},
}

// shapes has the shapes for each kind of case. The database must accept the first. It may refuse the
// others, as PostgreSQL does a json in GROUP BY.
var shapes = map[string][]shape{
	"scalar":   scalarShapes,
	"operator": scalarShapes,
	"aggregate": {
		{name: "alone", query: "SELECT g, {$ AS #} FROM t GROUP BY g"},
		{name: "embedded", query: "SELECT g, {EMBED($) AS #} FROM t GROUP BY g"},
		{name: "result", query: "SELECT g, {EMBED(#) AS #} FROM (SELECT g, {$ AS #} FROM t GROUP BY g) x", long: true},
		{name: "emptied", query: "SELECT {$ AS #} FROM t WHERE g > 1", long: true},
		{name: "subquery", query: "SELECT id, {EMBED((SELECT $ FROM t WHERE t.g = o.id)) AS #} FROM t o", long: true},
	},
	"window": {
		{name: "alone", query: "SELECT id, {$ OVER w AS #} FROM t WINDOW w AS (PARTITION BY g ORDER BY id)"},
		{name: "embedded", query: "SELECT id, {EMBED($ OVER w) AS #} FROM t WINDOW w AS (PARTITION BY g ORDER BY id)"},
	},
	"rows":  {{name: "alone", query: "SELECT t.id, x.value, EMBED(x.value) AS e FROM t, {$}"}},
	"query": {{name: "alone", query: "{$}"}},
}

// casesPerView saves tables, whose creation takes most of the time.
var casesPerView = map[string]int{"scalar": 16, "operator": 16, "aggregate": 12, "window": 12, "rows": 1, "query": 1}

func (s shape) around(d sqldialect.Dialect, cases ...string) string {
	embed := "json_array"
	if d == sqldialect.PostgreSQL {
		embed = "jsonb_build_array"
	}
	parts := strings.Split(strings.NewReplacer("EMBED", embed, "}", "{").Replace(s.query), "{")
	for i := 1; i < len(parts); i += 2 {
		var list []string
		for n, sql := range cases {
			list = append(list, strings.NewReplacer("$", sql, "#", fmt.Sprint("c", n)).Replace(parts[i]))
		}
		parts[i] = strings.Join(list, ", ")
	}
	return strings.Join(parts, "")
}

// keepAll checks a view with several cases. If it fails, its halves show which cases are the cause.
func (j *judge) keepAll(s shape, cases []string) bool {
	err := j.keep(s.around(j.dialect, cases...))
	if err == nil {
		return true
	}
	if half := len(cases) / 2; half > 0 {
		first := j.keepAll(s, cases[:half])
		if second := j.keepAll(s, cases[half:]); !first || !second {
			return false
		}
	}
	j.Errorf("%s:%s %s: %v", j.letter, s.name, strings.Join(cases, ", "), err)
	return false
}

func TestEveryFunctionAndOperatorHasACase(t *testing.T) {
	cases := functionCases(t)
	for _, name := range slices.Concat(ivm.Functions(), ivm.Operators()) {
		tested := slices.ContainsFunc(cases, func(c functionCase) bool { return c.tests(name) })
		assert.True(t, tested, "add a case for %s to functions_test.txt", name)
	}
}

// An address does not tell MySQL from MariaDB, so lint is silent about what one of them has.
func TestLintNamesWhatADatabaseLacks(t *testing.T) {
	cases := functionCases(t)
	for d, letters := range map[sqldialect.Dialect]string{sqldialect.SQLite: "s", sqldialect.PostgreSQL: "p", sqldialect.MySQL: "my"} {
		j := &judge{T: t, dialect: d, table: tableT(t)}
		for _, c := range cases {
			function, _, _ := strings.Cut(c.sql, "(")
			hasOtherForm := c.kind != "operator" && slices.ContainsFunc(cases, func(other functionCase) bool {
				return other.tests(function) && strings.ContainsAny(other.on, letters)
			})

			plan, problems := j.compile(shapes[c.kind][0].around(d, c.sql))
			named := plan.View("v") == nil || strings.Contains(fmt.Sprint(problems), "the start would fail")

			switch {
			case strings.ContainsAny(c.on, letters):
				assert.False(t, named, "%s has %s: %v", letters, c.sql, problems)
			case !hasOtherForm && c.kind != "query" && !slices.Contains(c.except, letters+":lint"):
				assert.True(t, named, "%s lacks %s", letters, c.sql)
			}
		}
	}
}

func TestFunctionsGiveTheResultOfTheSelect(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI, testrun.OnPostgreSQL)
	cases := functionCases(t)
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			j := newJudge(t, system)
			for kind, all := range shapes {
				for _, s := range all {
					if s.long && testrun.Short() {
						continue
					}
					for some := range slices.Chunk(j.choose(cases, kind, s), casesPerView[kind]) {
						j.keepAll(s, some)
					}
				}
			}
		})
	}
}

// choose returns the SQL of the cases that the database runs in a shape.
func (j *judge) choose(cases []functionCase, kind string, s shape) (chosen []string) {
	for _, c := range cases {
		if c.kind != kind || !strings.Contains(c.on, j.letter) || j.excepts(c, "absent") {
			continue
		}
		if j.excepts(c, s.name) {
			c.sql = withRemedy(c.sql)
		}
		if s == shapes[kind][0] || j.runs(s.around(j.dialect, c.sql)) {
			chosen = append(chosen, c.sql)
		}
	}
	return chosen
}

func (j *judge) excepts(c functionCase, name string) bool {
	return slices.Contains(c.except, j.letter+":"+name) || slices.Contains(c.except, j.release+":"+name)
}
