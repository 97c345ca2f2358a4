package portable

import (
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func newTranslator(d sqldialect.Dialect) *Translator {
	return New(d, map[string][]sqltable.Column{"sales": {
		{Name: "id", Type: schema.Type{Kind: schema.Int64}},
		{Name: "total", Type: schema.Type{Kind: schema.Decimal, Digits: 12, Scale: 2}},
		{Name: "due", Type: schema.Type{Kind: schema.Timestamp}},
	}}, warnings.New(slog.New(slog.DiscardHandler)))
}

func TestPlaceholders(t *testing.T) {
	for _, c := range []struct {
		dialect     sqldialect.Dialect
		query, want string
		bound       []any
	}{
		{sqldialect.MySQL, "SELECT $2, '\\'$1', \"$1\", `$1`, $1 # $3\n, $2--$1", "SELECT ? , '\\'$1', \"$1\", `$1`, ? # $3 , ? -- ?", []any{"b", "a", "b", "a"}},
		{sqldialect.PostgreSQL, `SELECT ?, "?", '\', $a$ ? $a$ /* /* ? */ ? */ WHERE (j) ? 'k' LIMIT?`, `SELECT $1 , "?", '\', $a$ ? $a$ /* /* ? */ ? */ WHERE (j) ? 'k' LIMIT $2`, []any{"a", "b"}},
		{sqldialect.PostgreSQL, `SELECT ?- $1, j ?| $2`, `SELECT ?- $1, j ?| $2`, []any{"a", "b"}},
		{sqldialect.MySQL, `SELECT ?, ? FROM sales WHERE due BETWEEN'2030-01-02'AND due`, `SELECT ? , ? FROM sales WHERE due BETWEEN TIMESTAMP'2030-01-02 00:00:00.000000'AND due`, []any{"a", "b"}},
		{sqldialect.PostgreSQL, `SELECT u.groups ? ?, groups ? 'k', ?`, `SELECT u.groups ? $1 , groups ? 'k', $2`, []any{"a", "b"}},
		{sqldialect.SQLite, `SELECT $2, :a, [?]`, `SELECT $2, :a, [?]`, []any{"a", "b"}},
	} {
		translator := newTranslator(c.dialect)
		query, bound, err := translator.bind(translator.plan(c.query), []any{"a", "b"})
		require.NoError(t, err)
		require.Equal(t, c.want, strings.Join(strings.Fields(query), " "))
		require.Equal(t, c.bound, bound)
	}
}

// pgx.NamedArgs is one argument, so its number does not show that the ? is an operator.
func TestOperatorsBeforeNamedArgumentsStay(t *testing.T) {
	const query = `SELECT id FROM users WHERE groups ? @name`
	translator := newTranslator(sqldialect.PostgreSQL)
	translated, _, err := translator.bind(translator.plan(query), []any{map[string]any{"name": "a"}})
	require.NoError(t, err)
	require.Equal(t, query, translated)
}

const topCustomers = `
SELECT customer_id, sum(total), max(paid_at) FROM invoices
WHERE paid_at >= $1 AND total * 1.19 > $2
GROUP BY customer_id ORDER BY sum(total) DESC
`

func TestArgumentsBecomeTypedLiteralsOnMySQL(t *testing.T) {
	translator := New(sqldialect.MySQL, map[string][]sqltable.Column{"invoices": {
		{Name: "total", Type: schema.Type{Kind: schema.Decimal, Digits: 12, Scale: 2}},
		{Name: "paid_at", Type: schema.Type{Kind: schema.Timestamp}},
	}}, nil)
	query, bound, err := translator.bind(translator.plan(topCustomers), []any{"2030-01-02T12:00:00+01:00", "9.50"})
	require.NoError(t, err)
	require.Empty(t, bound)
	require.Contains(t, query, "paid_at >=  TIMESTAMP'2030-01-02 11:00:00.000000'  AND total * 1.19 >  (9.50)")
	_, _, err = translator.bind(translator.plan(topCustomers), []any{nil, "1 OR 1"})
	require.ErrorContains(t, err, "argument 2 of the query is used as a decimal")
}

func TestAnArgumentIsNotBothADateAndATime(t *testing.T) {
	translator := New(sqldialect.SQLite, map[string][]sqltable.Column{"invoices": {
		{Name: "due", Type: schema.Type{Kind: schema.Date}},
		{Name: "paid_at", Type: schema.Type{Kind: schema.Timestamp}},
	}}, nil)
	require.ErrorContains(t, translator.plan(`SELECT 1 FROM invoices WHERE due < $1 AND paid_at > $1`).err, "pass it twice")
	require.NoError(t, translator.plan(`SELECT 1 FROM invoices WHERE due < $1 AND paid_at > $2`).err)
}

// No text makes the analysis panic or loop, and one without decimals and times stays as it is.
func TestAnyTextIsTranslated(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	parts := strings.Fields(`SELECT FROM sales sales WITH AS ( ( ( ) ) ) , , . * + - / = < || id total total due ? 1 1.5 'a' NOT IN IS BETWEEN AND CASE WHEN THEN
		END CAST decimal date sum( coalesce( iif( lag( OVER FILTER ORDER GROUP PARTITION BY UNION VALUES JOIN ON WHERE WINDOW RANGE INTERVAL DISTINCT COLLATE
		USING NATURAL ANY least( ; ' " /* $`)
	for range testrun.Size(5_000, 50_000, 3_000_000) {
		words := []string{[]string{"SELECT id FROM sales WHERE", "SELECT", "WITH", "SELECT * FROM sales", ""}[r.IntN(5)]}
		for range r.IntN(14) {
			words = append(words, parts[r.IntN(len(parts))])
		}
		query := strings.Join(words, " ") + []string{"", " FROM sales"}[r.IntN(2)]
		translator := newTranslator(sqldialect.Dialect(r.IntN(3)))
		var translated string
		require.NotPanics(t, func() { translated, _, _ = translator.bind(translator.plan(query), nil) }, query)
		if !strings.Contains(query, "total") && !strings.Contains(query, "due") && !strings.Contains(query, "CAST") && !strings.Contains(query, "date") && !strings.Contains(query, "*") {
			require.Equal(t, query, translated)
		}
	}
}
