package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// SQLite marks the result of a JSON function with a subtype, so that json_object and its kin embed
// it instead of quoting it. The column of a subquery has no subtype. The compiler replaces such a
// column by its expression, so it has to remove the subtype itself.

// embedding are the functions that look at the subtypes of their arguments.
var embedding = strings.Fields("json_array json_object json_quote")

// withoutSubtypes returns the arguments of a bound expression. If that is a function that embeds JSON,
// those that are columns in the tree give no subtype.
func (c *compiler) withoutSubtypes(tree *sqltree.Expr, args []*expr) []*expr {
	if c.Dialect != sqldialect.SQLite || tree.Kind != sqltree.Function || !slices.Contains(embedding, tree.Name) {
		return args
	}
	return c.plainColumns(tree, args)
}

func (c *compiler) plainColumns(tree *sqltree.Expr, args []*expr) []*expr {
	args = slices.Clone(args)
	for i, written := range tree.Args {
		arg := args[i]
		passes := written.Kind == sqltree.Case || slices.Contains([]string{"coalesce", "ifnull", "if", "iif", "nullif"}, written.Name)
		switch {
		case written.Kind == sqltree.Column && arg.has(givesJSON):
			args[i] = compose(c.typeOf(arg), "CASE typeof(?) WHEN 'text' THEN ? || '' ELSE ? END", arg, arg, arg)
		case passes && written.Kind == arg.kind && len(written.Args) == len(arg.args):
			inner := *arg
			inner.args = c.plainColumns(written, arg.args)
			args[i] = &inner
		}
	}
	return args
}

func givesJSON(e *expr) bool { return e.name == "->" || strings.HasPrefix(e.name, "json") }

// restoreSubtypes gives the keys of GROUP BY their subtypes back where a function embeds them. A
// stored key has none, so an aggregate tells whether it was JSON.
func (c *compiler) restoreSubtypes(s *clauses) {
	keys := only(s.groupBy, func(key *expr) bool { return key.has(givesJSON) })
	if c.Dialect != sqldialect.SQLite || len(keys) == 0 {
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
		}
		embedded = embedded || e.kind == sqltree.Function && slices.Contains(embedding, e.name)
		out := *e
		out.args = mapped(e.args, func(arg *expr) *expr { return restore(arg, embedded) })
		return &out
	}
	s.change(func(e *expr) *expr { return restore(e, false) })
}
