// Package plain writes the SELECT of a view as a query that needs no SQL views: a WITH clause gives
// each name its meaning. The database runs such a query to check a materialized view.
package plain

import (
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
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

// Mentions reports whether the SQL of a view has a name as a word. If not, it does not read that view.
func (v View) Mentions(name string) bool {
	return slices.Contains(strings.FieldsFunc(strings.ToLower(v.SQL), func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z')
	}), name)
}

// Reads returns those of some views that a view may read, directly or through others, in their order.
func (v View) Reads(views []View) []View {
	reached := []View{v}
	for i := 0; i < len(reached); i++ {
		for _, other := range views {
			if !slices.Contains(reached, other) && reached[i].Mentions(other.Name) {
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
	code := blanked(d, query)
	own := firstWith.FindStringIndex(code)
	switch {
	case own == nil:
		return "WITH " + clauses(d, schema, with) + " " + query
	case len(undefined(code, with)) == len(with):
		return query[:own[1]] + " " + clauses(d, schema, with) + ", " + query[own[1]:]
	}
	// One clause can't have a name twice.
	return "WITH " + clauses(d, schema, with) + ", waltz_query AS (" + query + "\n) SELECT * FROM waltz_query"
}

// undefined returns those views whose names no WITH clause in some SQL defines.
func undefined(code string, views []View) []View {
	own := withName.FindAllStringSubmatch(code, -1)
	return slices.DeleteFunc(slices.Clone(views), func(v View) bool {
		return slices.ContainsFunc(own, func(match []string) bool { return strings.EqualFold(v.Name, match[1]) })
	})
}

// clauses returns views as the parts of a WITH clause.
func clauses(d sqldialect.Dialect, schema string, views []View) string {
	all := make([]string, len(views))
	for i, v := range views {
		all[i] = d.Quote(v.Name) + " AS (" + within(d, schema, views[:i], v) + "\n)"
	}
	return strings.Join(all, ", ")
}

var (
	innerWith = regexp.MustCompile(`(?i)\(\s*with\s+(?:recursive\s+)?`)
	firstWith = regexp.MustCompile(`(?i)^\s*with\b(?:\s+recursive\b)?`)
	withName  = regexp.MustCompile(`(?i)(\w+)["\x60]?\s*(?:\([^()]*\))?\s*\bas\s*(?:not\s+)?(?:materialized\s*)?\(`)
)

// within returns the query of a view for a place where a WITH clause has defined some views. In MariaDB,
// the WITH clause of a subquery does not see them, so it gets a copy.
func within(d sqldialect.Dialect, schema string, with []View, v View) string {
	query := unqualified(d, v.SQL, schema, with)
	code := blanked(d, query)
	places := innerWith.FindAllStringIndex(code, -1)
	if d != sqldialect.MySQL || places == nil {
		return query
	}
	with = undefined(code, v.Reads(with))
	for _, at := range slices.Backward(places) {
		if len(with) > 0 {
			query = query[:at[1]] + clauses(d, schema, with) + ", " + query[at[1]:]
		}
	}
	return query
}

// unqualified returns the first statement of some SQL, without the schema before the names of
// some views. Where such a name alone would mean a query of WITH, the view's SQL takes its place.
func unqualified(d sqldialect.Dialect, query, schema string, views []View) string {
	code := blanked(d, query)
	if end := strings.IndexByte(code, ';'); end >= 0 {
		query, code = query[:end], code[:end]
	}
	if schema == "" {
		return query
	}
	const quote = "[`\"]?"
	qualified := regexp.MustCompile(`(?i)(?:^|[^\w.])(` + quote + regexp.QuoteMeta(schema) + quote + `\s*\.\s*)` + quote + `(\w+)` + quote)
	var names []string
	for _, v := range views {
		names = append(names, v.Name)
	}
	free := undefined(code, views)
	for _, m := range slices.Backward(qualified.FindAllStringSubmatchIndex(code, -1)) {
		i := slices.Index(names, strings.ToLower(code[m[4]:m[5]]))
		rest := code[m[1]:]
		switch {
		case i < 0:
		case slices.Contains(names, schema): // in totals.totals, it can't be told from a table
		case slices.Contains(free, views[i]), strings.HasPrefix(strings.TrimSpace(rest), "."):
			query = query[:m[2]] + query[m[3]:]
		default:
			table := "(" + Bind(d, schema, views[i].Reads(views[:i]), views[i]) + "\n)"
			if noAlias.MatchString(rest) {
				table += " AS " + d.Quote(names[i])
			}
			query = query[:m[2]] + table + query[m[1]:]
		}
	}
	return query
}

// noAlias matches what follows a table in FROM that has no alias.
var noAlias = regexp.MustCompile(`(?i)^\s*(?:$|[,)]|(?:cross|except|fetch|full|group|having|inner|intersect|join|left|` +
	`limit|natural|offset|on|order|right|straight_join|union|using|where|window)\b)`)

// notCode matches texts, comments and quoted names.
var notCode = [3]*regexp.Regexp{
	regexp.MustCompile(`(?s)'[^']*'|"[^"]*"|` + "`[^`]*`" + `|--[^\n]*|/\*.*?\*/`),
	regexp.MustCompile(`(?s)\b[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|\$\w*\$.*?\$\w*\$|--[^\n]*|/\*.*?\*/`),
	regexp.MustCompile(`(?s)'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|` + "`[^`]*`" + `|(?:--\s|#)[^\n]*|/\*.*?\*/`),
}

// blanked returns SQL with spaces in the place of its texts and comments, and of semicolons in names.
func blanked(d sqldialect.Dialect, query string) string {
	return notCode[d].ReplaceAllStringFunc(query, func(part string) string {
		if part[0] == '"' || part[0] == '`' {
			return strings.ReplaceAll(part, ";", " ")
		}
		return strings.Repeat(" ", len(part))
	})
}
