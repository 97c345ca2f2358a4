package ivm

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// shop returns a catalog with a view v. A text before its SELECT, up to a semicolon, is the view earlier.
func shop(d sqldialect.Dialect, query string) *Catalog {
	c := &Catalog{Dialect: d, Prefix: "waltz"}
	for _, text := range []string{
		"customers 1 id:int64 name:text region:text(20)? score:float64?",
		"orders 1 id:int64 customer:int64 status:text(10) made:timestamp note:json?",
		"lines 2 ord:int64 pos:int32 qty:int64 price:decimal(10,2)",
	} {
		fields := strings.Fields(text)
		t := Table{Name: fields[0] + "__v1", Label: fields[0], Named: int(fields[1][0] - '0')}
		for i, f := range fields[2:] {
			name, kind, _ := strings.Cut(f, ":")
			parsed, _ := schema.Parse(kind)
			if t.Columns = append(t.Columns, Column{Name: name, Type: parsed}); i < t.Named {
				t.Key = append(t.Key, name)
			}
		}
		c.Tables, c.Views = append(c.Tables, t), append(c.Views, Definition{Name: t.Label, SQL: "SELECT * FROM " + t.Name})
	}
	if earlier, rest, has := strings.Cut(query, ";\n"); has {
		c.Views, query = append(c.Views, Definition{Name: "earlier", SQL: earlier}), rest
	}
	c.Views = append(c.Views, Definition{Name: "v", SQL: query, Materialized: true})
	return c
}

var hashed = regexp.MustCompile(`waltz_[0-9a-f]{12}`)

// Each case in testdata is a command with a database, and a SELECT. "steps" prints the steps and the indexes on the
// sink's tables, and "sql" also all statements. To write the results again, run this test with -rewrite.
//
// A changed definition gives a step another name, so users' databases fill it again, and those with tables of their
// own need a migration. Changed statements for the same definition change the stamp, which stops users without DDL.
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			dialect, known := map[string]sqldialect.Dialect{"sqlite": sqldialect.SQLite, "postgres": sqldialect.PostgreSQL, "mysql": sqldialect.MySQL}[d.CmdArgs[0].Key]
			require.True(t, known)
			catalog := shop(dialect, d.Input)
			plan, problems := Compile(catalog)
			again, _ := Compile(catalog)
			require.Equal(t, plan, again)
			requireRedirectable(t, catalog, plan)
			requireReadBack(t, catalog, plan)
			var b strings.Builder
			for _, p := range problems {
				sql := find(mapped(catalog.Views, func(v Definition) *Definition { return &v }), func(v *Definition) bool { return v.Name == p.View }).SQL
				fmt.Fprintf(&b, "%s at %.14q: %s\n", map[bool]string{false: "refused", true: "warning"}[p.Warning], sql[p.At:], p.Text)
			}
			transcribe(&b, plan, d.Cmd == "sql")
			return b.String()
		})
	})
}

// requireRedirectable checks that [SQL.Reading] finds every place where a statement reads a table.
func requireRedirectable(t *testing.T, c *Catalog, plan *Plan) {
	for _, s := range plan.Steps {
		statements := slices.Concat(s.Merge, mapped(s.Feeds, func(f Feed) SQL { return f.SQL }), []SQL{SQL(s.Fill)})
		for _, statement := range statements {
			for _, table := range c.Tables {
				quoted := c.Dialect.Quote(table.Name)
				require.NotContains(t, statement.Reading(quoted, "copy"), quoted)
			}
		}
	}
}

func transcribe(out *strings.Builder, plan *Plan, statements bool) {
	var b strings.Builder
	for _, s := range plan.Steps {
		fmt.Fprintf(&b, "%s: %s; grows with %s\n", s.Name, s.Method, s.Cost)
		if !statements {
			continue
		}
		for _, create := range s.Create {
			fmt.Fprintf(&b, "  %s\n", create)
		}
		for _, f := range s.Feeds {
			fmt.Fprintf(&b, "  %s %s: %s\n", map[bool]string{false: "before", true: "after"}[f.After], f.On, f.SQL)
		}
		for _, merge := range s.Merge {
			fmt.Fprintf(&b, "  merge: %s\n", merge.Guarded())
		}
	}
	for _, index := range plan.Indexes {
		if statements || !hashed.MatchString(index.Table) {
			fmt.Fprintf(&b, "index on %s (%s)\n", index.Table, strings.Join(index.Columns, ", "))
		}
	}
	text := b.String()
	for _, v := range plan.Views {
		text += "read: " + v.Select + "\n"
	}
	for i, s := range plan.Steps {
		if text = strings.ReplaceAll(text, s.Name, fmt.Sprint("step", i+1)); statements {
			text += fmt.Sprintf("step%d is %s\n", i+1, s.Name)
		}
	}
	out.WriteString(text)
}

// Whatever the text is, it is planned or refused with a place in it.
func FuzzCompile(f *testing.F) {
	for _, query := range []string{
		"SELECT c.region, count(DISTINCT o.status) AS n, max(o.made) AS m FROM customers c LEFT JOIN orders o ON o.customer = c.id GROUP BY 1 HAVING count(*) > 1",
		"WITH a AS (SELECT ord, sum(qty * price) AS s FROM lines GROUP BY ord) SELECT *, rank() OVER (PARTITION BY ord % 2 ORDER BY s) AS r FROM a ORDER BY 2 LIMIT 3",
		"SELECT id FROM orders o WHERE NOT EXISTS (SELECT 1 FROM lines l WHERE l.ord = o.id AND l.qty > o.id) OR id IN (SELECT id FROM customers) UNION SELECT 1",
		"SELECT DISTINCT CASE WHEN `id` DIV 2 = 1 THEN \"a\" END AS k, (SELECT avg(qty) FROM lines) AS a FROM orders NATURAL RIGHT JOIN customers # no more",
		"SELECT \xff\xff (", "SELECT", "SELECT FROM orders", "SELECT 1 AS a", "VALUES (1)", "TABLE orders", "SELECT DISTINCT 1 AS a FROM orders ORDER BY 1 LIMIT 0",
		"SELECT sum(*) AS a, round() AS b, if() AS c FROM orders", "SELECT lag() OVER () AS a, max(*) OVER () AS b, count() AS c FROM orders",
		"SELECT mode() WITHIN GROUP (ORDER BY id) AS a, string_agg(DISTINCT status, ',') AS b, max(1) AS c, count(DISTINCT 1) AS d FROM orders",
		"SELECT id FROM orders WHERE id IN (SELECT FROM lines) OR (id, 1) IN (SELECT ord, 1 FROM lines)", "SELECT 1 AS a FROM orders WHERE EXISTS (SELECT) GROUP BY ()",
		"SELECT * FROM generate_series() g", "SELECT (SELECT 1 LIMIT 1) AS a, (SELECT count(*)) AS b", "SELECT * FROM (SELECT 1 AS a) x LEFT JOIN (SELECT 2 AS b) y ON true",
		"SELECT row_number() OVER (PARTITION BY 1 ORDER BY 2) AS a", "SELECT id FROM orders o WHERE id IN (SELECT o.id FROM lines UNION SELECT 1)", "SELECT FROM orders UNION SELECT FROM lines",
		"SELECT id FROM orders WHERE id NOT IN (SELECT ord FROM lines WHERE qty = id)", "SELECT sum() WITHIN GROUP (ORDER BY id) AS a, if(1) AS b, -id AS c FROM orders GROUP BY id",
		"SELECT id FROM orders o WHERE id NOT IN (SELECT max(ord) FROM lines WHERE qty < o.id GROUP BY pos)", "SELECT (SELECT max(o.id) FROM lines) AS a FROM orders o",
	} {
		f.Add(query)
	}
	f.Fuzz(func(t *testing.T, query string) {
		for _, d := range []sqldialect.Dialect{sqldialect.SQLite, sqldialect.PostgreSQL, sqldialect.MySQL} {
			plan, problems := Compile(shop(d, query))
			for _, p := range problems {
				require.LessOrEqual(t, p.At, len(query))
				require.NotEmpty(t, p.Text)
			}
			require.Equal(t, every(problems, func(p Problem) bool { return p.Warning }), plan.View("v") != nil)
		}
	})
}

// Other names make a database fill the steps again, and an unchanged plan needs no privilege.
func TestOnlyCorrectedViewsGetAnotherPlan(t *testing.T) {
	for query, corrected := range map[string]bool{
		"SELECT customer, count(*) AS n FROM orders GROUP BY customer":                false,
		"SELECT json_object('n', count(*)) AS doc FROM orders GROUP BY customer":      false,
		"SELECT json_array(json_arrayagg(note)) AS doc FROM orders GROUP BY customer": true,
		"SELECT json_array(id > 7) AS doc, count(*) AS n FROM orders GROUP BY id > 7": true,
	} {
		catalog := shop(sqldialect.MySQL, query)
		plan, _ := Compile(catalog)
		catalog.Uncorrected = true
		earlier, _ := Compile(catalog)

		require.Equal(t, corrected, plan.Result("v") != earlier.Result("v"), query)
		require.Equal(t, corrected, plan.Compiler != earlier.Compiler, query)
		for _, s := range plan.Steps {
			require.NotContains(t, fmt.Sprint(s.Merge), sqldialect.OtherRow, query)
		}
	}
}

// A service that may not create tables must find the steps of the earlier release.
func TestUncorrectedStepsHaveTheirReleasedNames(t *testing.T) {
	catalog := shop(sqldialect.MySQL, "SELECT customer, json_array(json_arrayagg(note)) AS notes FROM orders GROUP BY customer")
	catalog.Uncorrected = true

	plan, _ := Compile(catalog)

	require.Equal(t, "waltz_98f16db46aa0", plan.Result("v"))
}

// With SQLite before 3.54, the compiler embedded the JSON of a subquery. A start fills a view whose result has a new name.
func TestAViewThatEmbeddedTheJSONOfASubqueryHasANewResult(t *testing.T) {
	for query, released := range map[string]string{
		"SELECT json_object('all', (SELECT json_array(count(*)) FROM orders)) AS doc FROM orders":                           "waltz_44cef1f1f26a",
		"SELECT json_array((SELECT json_array(count(*)) FROM orders b WHERE b.customer = a.customer)) AS doc FROM orders a": "waltz_4a2ecf149522",
		"SELECT json_array((SELECT json_array(count(*)) FROM orders), count(*)) AS doc FROM orders GROUP BY customer":       "waltz_b94f7e0f44a8",
	} {
		plan, _ := Compile(shop(sqldialect.SQLite, query))

		require.NotEqual(t, released, plan.Result("v"), query)
	}
}
