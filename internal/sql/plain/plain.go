// Package plain writes the SELECT of a view as a query that needs no SQL views: a WITH clause gives
// each name its meaning. The database runs such a query to check a materialized view.
package plain

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// View is a name for a query.
type View struct{ Name, SQL string }

// Create returns the statement that creates the view, as a sink's registry stores it.
func (v View) Create(d sqldialect.Dialect) string {
	return "CREATE VIEW " + d.Quote(v.Name) + " AS " + v.SQL
}

// Created is the inverse of [View.Create], and skips other statements. A name must have no spaces.
func Created(statements []string) []View {
	var views []View
	for _, s := range statements {
		if rest, is := strings.CutPrefix(s, "CREATE VIEW "); is {
			name, query, _ := strings.Cut(rest, " AS ")
			views = append(views, View{Name: strings.Trim(name, "`\""), SQL: query})
		}
	}
	return views
}

// Selects returns the query of each view by its name. A view may read those before it.
func Selects(d sqldialect.Dialect, schema string, views []View) map[string]string {
	all := map[string]string{}
	for i, v := range views {
		all[v.Name] = Bind(d, schema, v.Reads(views[:i]), v)
	}
	return all
}

// AsNumber returns the expression by which a column is compared, sorted and added. SQLite keeps most
// decimals as text.
func AsNumber(d sqldialect.Dialect, column string, t *schema.Type) string {
	switch {
	case !d.KeepsText(t):
		return column
	case t.Scale > 0: // NUMERIC makes an integer of 10.00, and a quarter of that is 2
		return "CAST(" + column + " AS REAL)"
	}
	return "CAST(" + column + " AS NUMERIC)"
}

// Null returns a NULL that stands in for a column with a declared type.
func Null(d sqldialect.Dialect, kind schema.Kind, declared string) string {
	if d == sqldialect.MySQL { // its CAST knows other types than its tables
		switch kind {
		case schema.Int64, schema.Int32, schema.Bool:
			return "CAST(NULL AS SIGNED)"
		case schema.Bytes:
			return "CAST(NULL AS BINARY)"
		case schema.Text, schema.UUID, schema.JSON:
			return "CAST(NULL AS CHAR) COLLATE utf8mb4_bin"
		}
	}
	return "CAST(NULL AS " + declared + ")"
}

// Mentions reports whether the SQL of a view has a name as a word. If not, it does not read that view.
func (v View) Mentions(name string) bool {
	return slices.Contains(sqllex.Words(v.SQL), name)
}

// Reads returns those of some views that a view may read, directly or through others, in their order.
func (v View) Reads(views []View) []View {
	reached := []View{v}
	for i := 0; i < len(reached); i++ {
		words := sqllex.Words(reached[i].SQL)
		for _, other := range views {
			if slices.Contains(words, other.Name) && !slices.Contains(reached, other) {
				reached = append(reached, other)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(views), func(other View) bool { return !slices.Contains(reached[1:], other) })
}

// Bind returns the query of a view, in which the names of some views mean their SQL and not what the
// database has under these names.
func Bind(d sqldialect.Dialect, schema string, with []View, v View) string {
	query := within(d, schema, with, v)
	if len(with) == 0 {
		return query
	}
	tokens := sqllex.Scan(d, query)
	switch {
	case !tokens.At(0).Is("with"):
		return "WITH " + clauses(d, schema, with) + " " + query
	case len(undefined(tokens, with)) == len(with):
		at := tokens[0].End()
		if tokens.At(1).Is("recursive") {
			at = tokens[1].End()
		}
		return query[:at] + " " + clauses(d, schema, with) + ", " + query[at:]
	}
	// One clause can't have a name twice.
	return "WITH " + clauses(d, schema, with) + ", waltz_query AS (" + query + "\n) SELECT * FROM waltz_query"
}

// undefined returns those views whose names no WITH clause in some SQL defines.
func undefined(tokens sqllex.Tokens, views []View) []View {
	views = slices.Clone(views)
	for i, name := range tokens {
		rest := tokens[i+1:]
		if rest.Take("(") { // the names of the columns
			_, rest = rest.Cut(")")
		}
		if rest.Take("as", "(") || rest.Take("as", "materialized", "(") || rest.Take("as", "not", "materialized", "(") {
			views = slices.DeleteFunc(views, func(v View) bool { return strings.EqualFold(v.Name, name.Content()) })
		}
	}
	return views
}

// clauses returns views as the parts of a WITH clause.
func clauses(d sqldialect.Dialect, schema string, views []View) string {
	all := make([]string, len(views))
	for i, v := range views {
		all[i] = d.Quote(v.Name) + " AS (" + within(d, schema, views[:i], v) + "\n)"
	}
	return strings.Join(all, ", ")
}

// within returns the query of a view for a place where a WITH clause has defined some views. In MariaDB,
// the WITH clause of a subquery does not see them, so it gets a copy.
func within(d sqldialect.Dialect, schema string, with []View, v View) string {
	query := unqualified(d, v.SQL, schema, with)
	if d != sqldialect.MySQL {
		return query
	}
	tokens := sqllex.Scan(d, query)
	for i := range slices.Backward(tokens) {
		rest := tokens[i:]
		if !rest.Take("(", "with") {
			continue
		}
		rest.Skip("recursive")
		if read := undefined(tokens, v.Reads(with)); len(read) > 0 && len(rest) > 0 {
			query = query[:rest[0].Start] + clauses(d, schema, read) + ", " + query[rest[0].Start:]
		}
	}
	return query
}

// unqualified returns the first statement of some SQL, without the schema before the names of
// some views. Where such a name alone would mean a query of WITH, the view's SQL takes its place.
func unqualified(d sqldialect.Dialect, query, schema string, views []View) string {
	query, tokens := firstStatement(d, query)
	// In totals.totals, the schema can't be told from a table.
	if schema == "" || slices.ContainsFunc(views, func(v View) bool { return v.Name == schema }) {
		return query
	}
	free := undefined(tokens, views)
	for at, qualifier := range slices.Backward(tokens) {
		if !tokens.At(at+1).Is(".") || tokens.At(at-1).Is(".") || !strings.EqualFold(qualifier.Content(), schema) {
			continue
		}
		name := tokens.At(at + 2)
		next := tokens.At(at + 3)
		switch i := slices.IndexFunc(views, func(v View) bool { return v.Name == strings.ToLower(name.Content()) }); {
		case i < 0:
		case slices.Contains(free, views[i]), next.Is("."):
			query = query[:qualifier.Start] + query[name.Start:]
		default:
			table := "(" + Bind(d, schema, views[i].Reads(views[:i]), views[i]) + "\n)"
			if next.Kind == sqllex.None || next.Is(noAlias...) {
				table += " AS " + d.Quote(views[i].Name)
			}
			query = query[:qualifier.Start] + table + query[name.End():]
		}
	}
	return query
}

// noAlias is what may follow a table in FROM that has no alias.
var noAlias = strings.Fields(`, ) cross except fetch full group having inner intersect join left
	limit natural offset on order right straight_join union using where window`)

// firstStatement cuts some SQL at its first semicolon, even within parentheses.
func firstStatement(d sqldialect.Dialect, sql string) (string, sqllex.Tokens) {
	tokens := sqllex.Scan(d, sql)
	if end := slices.IndexFunc(tokens, func(t sqllex.Token) bool { return t.Is(";") }); end >= 0 {
		return sql[:tokens[end].Start], tokens[:end]
	}
	return sql, tokens
}
