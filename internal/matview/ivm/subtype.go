package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// SQLite marks the result of a JSON function with a subtype, so that json_object and its kin embed
// it instead of quoting it. Neither the column nor the result of a subquery has a subtype. The compiler
// may replace both by their expressions, so it has to remove the subtype itself.

// embedding are the functions that look at the subtypes of their arguments.
var embedding = strings.Fields("json_array json_object json_quote")

// withoutSubtypes returns the arguments of a bound expression. If that is a function that embeds JSON,
// those that are columns or subqueries in the tree give no subtype, except for a [member].
func (c *compiler) withoutSubtypes(tree *sqltree.Expr, args []*expr, s *scope) []*expr {
	if c.Dialect != sqldialect.SQLite || tree.Kind != sqltree.Function || !slices.Contains(embedding, tree.Name) {
		return args
	}
	return c.plainColumns(tree, args, s)
}

func (c *compiler) plainColumns(tree *sqltree.Expr, args []*expr, s *scope) []*expr {
	args = slices.Clone(args)
	for i, written := range tree.Args {
		arg := args[i]
		passes := written.Kind == sqltree.Case || slices.Contains([]string{"coalesce", "ifnull", "if", "iif", "nullif"}, written.Name)
		switch value := c.member(written, s); {
		case value != nil:
			args[i] = value
		case (written.Kind == sqltree.Column || written.Query != nil) && arg.has(givesJSON):
			args[i] = compose(c.typeOf(arg), "CASE typeof(?) WHEN 'text' THEN ? || '' ELSE ? END", arg, arg, arg)
		case passes && written.Kind == arg.kind && len(written.Args) == len(arg.args):
			inner := *arg
			inner.args = c.plainColumns(written, arg.args, s)
			args[i] = &inner
		}
	}
	return args
}

func givesJSON(e *expr) bool {
	return e.name == "->" || strings.HasPrefix(e.name, "json") || e.sub != nil && e.sub.json
}

// passesSubtype reports whether an expression always gives JSON that it takes from an operand. The result of
// a subquery has no subtype.
func passesSubtype(e *sqltree.Expr) bool {
	isJSON := func(e *sqltree.Expr) bool {
		builds := slices.Contains(embedding, e.Name) || e.Name == "json" || e.Name == "->"
		if builds && e.Kind != sqltree.Column {
			return true
		}
		return passesSubtype(e)
	}
	chooses := slices.Contains([]string{"min", "max", "coalesce", "ifnull"}, e.Name)
	return e.Kind == sqltree.Function && chooses && !hasWindow(e) && every(e.Args, isJSON)
}

// member is the name of a made expression: a value of json_each or json_tree, with its subtype.
const member = "member"

// member returns that expression if a column is such a value, and otherwise nil.
func (c *compiler) member(e *sqltree.Expr, s *scope) *expr {
	if c.Uncorrected || !s.has(e) || e.Name != "value" {
		return nil
	}
	fields := s.visible(s.named(e)[0].table)
	if !slices.EqualFunc(fields, jsonMembers, func(f field, r result) bool { return f.name == r.name }) {
		return nil
	}
	value := c.bind(e, s)
	jsonType := c.bind(&sqltree.Expr{At: e.At, Kind: sqltree.Column, Table: fields[0].table, Name: "type"}, s)
	out := compose(anyValue, "CASE WHEN ? IN ('array', 'object') THEN json(?) ELSE ? END", jsonType, value, value)
	out.name = member
	return out
}

// restoreSubtypes gives the keys of GROUP BY their subtypes back where a function embeds them. A
// stored key has none, so an aggregate tells whether it was JSON.
func (c *compiler) restoreSubtypes(s *clauses) {
	keys := only(s.groupBy, func(key *expr) bool { return key.has(givesJSON) })
	if c.Dialect != sqldialect.SQLite || len(s.groupBy) == 0 {
		return
	}
	var restore func(e *expr, embedded bool) *expr
	restore = func(e *expr, embedded bool) *expr {
		isKey := slices.ContainsFunc(s.groupBy, e.same)
		switch {
		case embedded && slices.ContainsFunc(keys, e.same):
			isJSON := compose(typ{kind: integer}, "typeof(?) = 'text' AND json_quote(?) IS ?", e, e, e)
			count := &expr{place: e.place, kind: aggregate, name: "sum", args: []*expr{isJSON}, call: &call{arguments: 1}}
			return braced(compose(c.typeOf(e), "CASE WHEN ? > 0 THEN json(?) ELSE ? END", count, e, e))
		case isKey, e.kind == aggregate, len(e.args) == 0:
			return e
		case e.name == member: // its value is a key, but its type is not
			return e.args[1]
		}
		embedded = embedded || e.kind == sqltree.Function && slices.Contains(embedding, e.name)
		out := *e
		out.args = mapped(e.args, func(arg *expr) *expr { return restore(arg, embedded) })
		return &out
	}
	s.change(func(e *expr) *expr { return restore(e, false) })
}
