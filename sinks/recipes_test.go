package sinks

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The pages with commands are run by package docs. These tests run the pieces of sink files that the other pages show.

var yamlBlock = regexp.MustCompile("(?s)```yaml\n(.*?)```")

// listings returns the YAML blocks of a page, which must have so many.
func listings(t *testing.T, page string, count int) (all []string) {
	text, err := os.ReadFile("../docs/sinks/" + page)
	require.NoError(t, err)
	for _, m := range yamlBlock.FindAllStringSubmatch(string(text), -1) {
		all = append(all, m[1])
	}
	require.Len(t, all, count, "each listing of %s needs a test", page)
	return all
}

// passes runs the tests of a sink file in a database. The file must have no warning of a wrong result.
func (r report) passes(text string) {
	s, err := Parse("recipe.yaml", []byte("sink: recipe\n"+text), Options{DB: r.db})
	require.NoError(r, err)
	for _, m := range s.Warnings() {
		require.False(r, m.WrongResult, m.Text)
	}

	results, err := s.Test(r.Context(), TestOptions{DB: r.db, Seed: 1})
	require.NoError(r, err)
	require.NotEmpty(r, results)
	for _, result := range results {
		require.True(r, result.OK, result.Failure)
	}
}

func TestTheRecipesForExpressions(t *testing.T) {
	onReports(t, func(r report) {
		written := func(text string) string { return recipe(r.T, "expressions.md", text) }
		rule := strings.ReplaceAll(listings(r.T, "expressions.md", 1)[0], "\n", "\n    ")

		r.passes(`
source:
  record:
    { shipped: date, due: date, discount: "decimal(3,2)", price: "decimal(8,2)", flag: text(1), order-id: int64, at: int64, type: text?, city: text, ` +
			written("note: text?") + `, tags: ` + written("{ type: list, null: true, of: text }") + ` }
views:
  - table: totals
    ` + rule + `
  - table: recipes
    key: { id: '` + written(`d["order-id"]`) + `', type: '` + written(`coalesce(d.type, "OTHER")`) + `' }
    set:
      half: round(` + written("decimal(7) / 2") + `, 1)
      rounded: ` + strings.Replace(written("int(round(x))"), "x", "d.price", 1) + `
      later: ` + written("d.due + 30") + `
      longer: ` + written(`tx.time + duration("36h")`) + ` > tx.time
      today: ` + written(`day(tx.time, "Europe/Prague")`) + ` >= date(tx.time)
      moment: ` + written(`timestamp(d.at / 1000) + duration(string(d.at % 1000) + "ms")`) + `
      cities: ` + written("lower(d.city)") + ` + ` + written("upper(d.city)") + `
      missing: d.note == null && d.tags == null
tests:
  - name: recipes
    given: [{ data: { shipped: 1998-01-05, due: 2026-01-31, discount: 0.10, price: 2.70, flag: A, order-id: 7, at: 1500, city: ΒΌΛΟΣ } }]
    expect:
      totals: [{ flag: A, year: 1998, net: 2.43, tax: 0.51 }]
      recipes: [{ id: 7, type: OTHER, half: 3.5, rounded: 3, later: 2026-03-02, longer: true, today: true, moment: "1970-01-01T00:00:01.5Z", cities: βόλοςΒΌΛΟΣ, missing: true }]
`)
	})
}

func TestTheRecipeForAMirror(t *testing.T) {
	onReports(t, func(r report) {
		r.passes(listings(r.T, "mirrors.md", 1)[0] + `
tests:
  - name: an update keeps what it lacks
    given:
      - data: { table: product, op: insert, after: { id: 7, name: tea, price: 2 } }
      - data: { table: product, op: update, before: { id: 7 }, after: { id: 7, price: 3 } }
    expect: { product: [{ id: 7, name: tea, price: 3, sold_out_on: null }] }
`)
	})
}

const recipeTables = `
source: { record: { id: int64, at: timestamp, a: int64, b: int64 } }
views:
  - { table: genre, key: { genre_id: d.id }, set: { name: '"jazz"' } }
  - { table: track, key: { track_id: d.id }, set: { genre_id: d.id } }
  - { table: invoice_line, key: { track_id: d.id }, set: { unit_price: d.a, quantity: d.b } }
  - { table: sale, key: { id: d.id }, set: { shop: 1, at: d.at, total: d.a, a: d.a, b: d.b, n: d.a } }
tests:
  - name: recipes
    given:
      - { time: "2026-03-01T00:00:00Z", data: { id: 1, at: "2026-01-01T00:00:00Z", a: 20, b: 60 } }
      - { time: "2026-03-01T00:00:00Z", data: { id: 2, at: "2026-02-20T00:00:00Z", a: 10, b: 0 } }
    expect: %s
`

func TestTheRecipesForReports(t *testing.T) {
	testrun.Long(t)
	onReports(t, func(r report) {
		files := listings(r.T, "materialized-views.md", 2)
		r.passes(fmt.Sprintf(recipeTables, "{ revenue_by_genre: [{ name: jazz, revenue: 1200 }] }") + files[0])

		recent := map[sqldialect.Dialect]string{
			sqldialect.PostgreSQL: "at > now() - interval '720 hours'",
			sqldialect.MySQL:      "at > utc_timestamp() - INTERVAL 30 DAY",
			sqldialect.SQLite:     "unixepoch(at) > unixepoch('now', '-30 days')",
		}
		period := strings.Replace(files[1], recent[sqldialect.PostgreSQL], reportRecipe(r.T, recent[r.dialect()]), 1)
		r.passes(fmt.Sprintf(recipeTables, "{ last_30_days: [{ shop: 1, revenue: 10 }] }") + period)

		query := "SELECT count(" + reportRecipe(r.T, "a / nullif(b, 0)") + ") AS x FROM sale"
		want := "{ v: [{ x: 1 }] }"
		if r.dialect() == sqldialect.MySQL {
			query = fmt.Sprintf("SELECT sum(%s) AS quotients, sum(%s) AS finer, %s * 2 AS average, %s * 2 AS deviation, %s AS share FROM sale",
				reportRecipe(r.T, "CAST(a / b AS decimal(20, 4))"), reportRecipe(r.T, "CAST(CAST(a AS decimal(20, 6)) / b AS decimal(20, 6))"),
				reportRecipe(r.T, "CAST(sum(n) / count(n) AS decimal(20, 4))"), reportRecipe(r.T, "stddev(CAST(n AS double))"), reportRecipe(r.T, "round(100 * sum(a) / sum(b), 2)"))
			want = "{ v: [{ quotients: 0.3333, finer: 0.333333, average: 30.0000, deviation: 10, share: 50.00 }] }"
		}
		r.passes(fmt.Sprintf(recipeTables, want) + fmt.Sprintf("derived: [{ view: v, materialized: true, sql: %q }]", query))
	})
}
