package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// PostgreSQL's json has no equality, which the rows of a step need. But a value is exactly its text.
// So a step stores that text, and every expression that reads it casts it back.

var (
	// jsonBuilders depend only on settings that a batch fixes.
	jsonBuilders = strings.Fields("array_to_json json_build_array json_build_object row_to_json to_json")
	// jsonResults are the other functions that give a json.
	jsonResults = strings.Fields("json_agg json_object_agg json_array_element json_extract_path json_object json_object_field json_strip_nulls")
)

// jsonType returns json or json[] if a function, an operator or a cast gives that type, or else "".
func (c *compiler) jsonType(e *expr, operands []typ) string {
	from := common(operands).json
	switch {
	case c.Dialect != sqldialect.PostgreSQL:
	case e.kind == sqltree.Cast && (e.name == "json" || e.name == "json[]"):
		return e.name
	case slices.Contains(jsonBuilders, e.name), slices.Contains(jsonResults, e.name), c.Functions[e.name].Result == "json":
		return "json"
	case from == "":
	case e.name == "array_agg", e.kind == sqltree.Other && strings.HasPrefix(bare(e.text[0]), "array["):
		return "json[]"
	case e.name == "coalesce", e.is("->"), e.is("#>"):
		return from
	}
	return ""
}

// storeAsText makes a complete step store the text of a column.
func (t *table) storeAsText(col *column) {
	col.asText = true
	for _, p := range t.parts {
		p.exprs[col] = compose(longText, "CAST(? AS text)", p.exprs[col])
	}
}

// argument resolves an operand of an expression. On PostgreSQL, a function for JSON takes a whole row, as t or t.*.
func (c *compiler) argument(of, e *sqltree.Expr, s *scope) *expr {
	table := e.Table
	if e.Kind == sqltree.Column && e.Table == "" && !s.reaches(e) {
		table = e.Name
	} else if e.Kind != sqltree.Star {
		return c.bind(e, s)
	}
	fields := s.visible(table)
	if c.Dialect != sqldialect.PostgreSQL || !strings.Contains(of.Name, "json") || table == "" || len(fields) == 0 {
		return c.bind(e, s)
	}
	if fields[0].whole {
		return braced(fields[0].expr)
	}
	// Only a subquery can name the fields of a row.
	row := &expr{place: place{s.view, e.At}, kind: made, typ: typ{null: true, varied: true}, text: []string{"(SELECT waltz_whole FROM (SELECT "}}
	for i, f := range fields {
		after := ", "
		if i == len(fields)-1 {
			after = ") AS waltz_whole)"
		}
		row.args = append(row.args, braced(placed(f.expr, row.place)))
		row.text = append(row.text, " AS "+c.Dialect.Quote(f.name)+after)
	}
	if !fields[0].outer {
		return row
	}
	return compose(row.typ, "CASE WHEN ? THEN ? END", notNull(s.marker(&sqltree.Expr{At: e.At, Table: table})), row)
}

// reaches reports whether a name means a column of the scope, or of a query around it.
func (s *scope) reaches(e *sqltree.Expr) bool {
	o := s.around
	return s.has(e) || o != nil && (slices.Contains(o.names, [2]string{"", e.Name}) || o.scope != nil && o.scope.reaches(e))
}
