package binding_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/binding"
)

func TestOnlyUsedColumnsAreNeeded(t *testing.T) {
	for q, want := range map[string]string{
		`SELECT count(*), count(c) AS n FROM customers c`:                                  "[{public.customers []}]",
		`SELECT country FROM (SELECT * FROM customers) c`:                                  "[{public.customers [country]}]",
		`WITH c AS (SELECT * FROM customers) SELECT name FROM c`:                           "[{public.customers [name]}]",
		`SELECT id AS secret FROM customers ORDER BY secret`:                               "[{public.customers [id]}]",
		`SELECT to_json(r) FROM regions r`:                                                 "[{sales.regions [region boss]}]",
		`SELECT boss FROM sales.orders NATURAL JOIN regions`:                               "[{sales.orders [region]} {sales.regions [region boss]}]",
		`SELECT 1 FROM orders WHERE EXISTS (SELECT * FROM customers WHERE country = note)`: "[{public.customers [country]} {public.orders [note]}]",
		`SELECT id FROM sums`:                                                              "[{public.sums [id]}]",
	} {
		f, _, err := read(fileOf(q))
		require.NoError(t, err)
		needs, err := binding.Files{f}.Needs(catalog())
		require.NoError(t, err)
		assert.Equal(t, want, fmt.Sprint(needs), q)
	}
}

func TestNeedsKeepWhatCanBeMet(t *testing.T) {
	first, _, err := read(fileOf(`SELECT name, dropped FROM customers`, `SELECT * FROM v1, gone`))
	require.NoError(t, err)
	second, _, err := read(fileOf(`SELECT country FROM public.customers`))
	require.NoError(t, err)
	files := binding.Files{first, second}
	assert.Equal(t, []capture.TableName{{Name: "customers"}, {Name: "gone"}, {Schema: "public", Name: "customers"}}, files.Tables())
	needs, err := files.Needs(catalog())
	require.ErrorContains(t, err, `no column "dropped"`)
	require.ErrorContains(t, err, `no table "gone"`)
	assert.Equal(t, "[{public.customers [name country]}]", fmt.Sprint(needs))
}

func onlyMistake(t *testing.T, err error) mistake.Mistake {
	t.Helper()
	found, is := errors.AsType[mistake.Error](err)
	require.True(t, is, "%v", err)
	found = slices.DeleteFunc(found, func(m mistake.Mistake) bool { return m.Warning })
	require.Len(t, found, 1)
	return found[0]
}

func TestASinkRefusesWhatIsNotKnownToAgree(t *testing.T) {
	text := fileOf("SELECT ifnull(total, 0) AS n FROM orders", "SELECT n, 5 / 2 AS half FROM v1")

	_, _, err := compile(text, sqldialect.MySQL)

	assert.ErrorContains(t, err, "f.yaml:6:14: SINK073 ifnull")
}

// A ‸ marks the place of the mistake.
func TestSelectsAreRefusedAtTheirPlace(t *testing.T) {
	for d, cases := range map[sqldialect.Dialect]map[string]string{
		sqldialect.PostgreSQL: {
			`SELECT 'é' FROM ‸WHERE`:                                 "in PostgreSQL's SQL",
			`‸DELETE FROM orders`:                                    "must be one SELECT",
			`‸SELECT id FROM orders FOR UPDATE`:                      "a view only reads",
			`SELECT 1 FROM ‸ordres`:                                  `did you mean "orders"`,
			`SELECT 1 FROM ‸Customer`:                                "needs double quotes",
			`SELECT 1 FROM ‸public.regions`:                          "write sales.regions",
			`SELECT 1 FROM ‸shop.public.orders`:                      "without a database",
			`SELECT 1 FROM ONLY ‸orders`:                             "remove ONLY",
			`SELECT 1 FROM orders TABLESAMPLE ‸system (1)`:           "remove TABLESAMPLE",
			`SELECT ‸createdAt FROM "Customer"`:                      "needs double quotes",
			`SELECT ‸xmin FROM orders`:                               "system column",
			`SELECT ‸id FROM orders, customers`:                      "write its table before it",
			`SELECT ‸orders.id FROM orders o`:                        "write its alias o",
			`SELECT ‸orders.id FROM public.orders, sales.orders`:     "give each an alias",
			`SELECT 1 FROM orders, ‸orders`:                          "another alias",
			`SELECT 1 FROM orders JOIN customers USING (‸total)`:     `has no column "total"`,
			`SELECT 1 FROM orders, (SELECT ‸total) s`:                `no column "total"`,
			`SELECT ‸* FROM orders, customers`:                       `two columns with the name "id"`,
			`SELECT sum(id), ‸sum(total) FROM orders`:                "another name with AS",
			`WITH ‸reports__orders AS (SELECT) SELECT 1 FROM orders`: "needed for the mirror",
			`SELECT id FROM ‸recent`:                                 "it is a view",
			`SELECT at FROM ‸history`:                                "give it a primary key",
			`SELECT ‸* FROM sums`:                                    "it is generated",
		},
		sqldialect.SQLite: {
			`SELECT ‸* FROM sales.orders NATURAL JOIN regions`: "list them instead of *",
			`SELECT ‸id # 2 FROM orders`:                       "may have another result in SQLite",
		},
		sqldialect.MySQL: {
			`SELECT ‸id # 2 FROM orders`: "may have another result in MySQL",
			`SELECT ‸cash FROM sums`:     "change it to numeric",
		},
	} {
		for marked, want := range cases {
			t.Run(marked, func(t *testing.T) {
				before, after, _ := strings.Cut(marked, "‸")
				_, _, err := compile(fileOf(before+after), d)
				m := onlyMistake(t, err)
				assert.Contains(t, m.Text, want)
				assert.Equal(t, [2]int{6, 7 + len([]rune(before))}, [2]int{m.Line, m.Column})
			})
		}
	}
}

func TestNamesThatDifferInCaseNeedPostgreSQL(t *testing.T) {
	_, _, err := compile(fileOf(`SELECT v + "V" AS n FROM cases`), sqldialect.SQLite)
	require.ErrorContains(t, err, "ignores case")
	_, _, err = compile(fileOf(`SELECT "V" FROM cases`), sqldialect.SQLite)
	require.NoError(t, err)
}

func TestKeysOfOtherSinksAreRefused(t *testing.T) {
	const view = "derived: [{ view: v, sql: SELECT id FROM orders }]\n"
	for _, line := range []string{
		"version: 2", "views: [{ table: t, key: [id] }]", "tests: [{ name: t, given: [], expect: {} }]", "errors: { data: dead_letter }",
		"target: { db: 'postgres://db/r', tables: external }",
		"source: { capture: shop, start: latest }", "source: { capture: shop, partitions: 1 }",
		"source: { capture: shop, headers: [1] }", "source: { capture: shop, record: { id: int64 } }",
	} {
		t.Run(line, func(t *testing.T) {
			text := "sink: s\n" + line + "\n" + view
			if !strings.HasPrefix(line, "source") {
				text += "source: { capture: shop }\n"
			}
			if !strings.HasPrefix(line, "target") {
				text += "target: postgres://db/reports\n"
			}
			_, _, err := read(text)
			m := onlyMistake(t, err)
			assert.Equal(t, binding.CodeKey, m.Code, m.Text)
			assert.Equal(t, 2, m.Line)
		})
	}
}

// Targets have these names, so they must never change.
func TestNamesOfMirrors(t *testing.T) {
	b, _, err := compile(fileOf(`SELECT 1 FROM orders a, sales.orders b, "Customer", `+longName), sqldialect.PostgreSQL)
	require.NoError(t, err)
	var names []string
	for _, m := range b.Mirrors {
		names = append(names, m.Name)
	}
	names = append(names, binding.ColumnName("total"), binding.ColumnName("createdAt"), binding.ColumnName("waltz_partition"))
	assert.Equal(t, []string{
		"reports__a_name_that_is_as_long_as_post_55051d70", "reports__orders", "reports__sales__customer_324fbd3f", "reports__sales__orders",
		"total", "createdat_70c2c561", "xwaltz_partition_b81adb69",
	}, names)
}

func TestAFileThatNeedsMoreThanItsBinding(t *testing.T) {
	b, _, err := compile(fileOf(`SELECT name, country FROM customers`), sqldialect.PostgreSQL)
	require.NoError(t, err)
	for q, want := range map[string]error{
		`SELECT id, upper(name) FROM customers`: nil,
		`SELECT secret FROM customers`:          binding.ErrOutdated,
		`SELECT total FROM orders`:              binding.ErrOutdated,
	} {
		f, unbound, err := read(fileOf(q))
		require.NoError(t, err)
		_, err = f.Compile(unbound, b, 2, sqldialect.PostgreSQL)
		require.ErrorIs(t, err, want, q)
	}
}

func TestColumnThatASharedCaptureLacks(t *testing.T) {
	f, _, err := read(fileOf(`SELECT name, country FROM customers`))
	require.NoError(t, err)
	c := catalog()
	c.Tables[0].Column("name").Since = 1
	assert.Contains(t, onlyMistake(t, f.CheckCaptured(c, "")).Text, `"country" of table public.customers is not captured`)
}
