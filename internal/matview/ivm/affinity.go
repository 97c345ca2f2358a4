package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// SQLite converts one side of a comparison if the other side is a column or a CAST. That is called
// affinity. A value that a step has stored converts in other ways than the expression that it came
// from. So where a text can meet a number, the statements write the conversion out.

// affinity says to what an operand of the user's SELECT converts the other one.
type affinity int

const (
	noAffinity affinity = iota
	stray               // none in the SELECT; a stored min or max has that of its argument
	toText
	toNumber
	otherAffinity // that of bytes, of a function's column, or of branches that disagree
)

// conversion is the name of a made expression that converts a value as a comparison would.
const conversion = "converted"

// affinityOf returns the affinity that an expression has in the SELECT. known has those of columns.
func (c *compiler) affinityOf(e *expr, known map[*column]affinity) affinity {
	switch {
	case e.kind == parameter:
		return c.affinityOf(e.outer.args[e.number], known)
	case isTag(e):
		return c.affinityOf(e.args[0], known)
	case e.kind == sqltree.Subquery: // not known until it is joined
		return otherAffinity
	case e.kind == sqltree.Cast && slices.Contains([]string{"text", "varchar", "bpchar"}, e.name):
		return toText
	case e.kind == sqltree.Cast && e.name == "blob":
		return otherAffinity
	case e.kind == sqltree.Cast:
		return toNumber
	case e.kind != sqltree.Column:
		return noAffinity
	}
	if _, is := known[e.column]; !is {
		known[e.column] = c.columnAffinity(e.item.table, e.column, known)
	}
	return known[e.column]
}

func (c *compiler) columnAffinity(t *table, col *column, known map[*column]affinity) affinity {
	switch {
	case t.form == base && col.typ.number():
		return toNumber
	case t.form == base:
		return toText
	case t.form == series:
		return otherAffinity
	case col.role == counter:
		return noAffinity
	case col.role == lookedUp:
		return stray
	}
	var all []affinity
	for _, e := range t.sources(col) {
		if c.typeOf(e).kind != none {
			all = union(all, c.affinityOf(e, known))
		}
	}
	switch {
	case len(all) == 0:
		return noAffinity
	case len(all) == 1 || slices.Max(all) == stray:
		return slices.Max(all)
	}
	return otherAffinity
}

var comparisons = []string{"=", "==", "<>", "!=", "<", "<=", ">", ">=", "is", "between"}

// withConversions is like withAffinities, but changes only a condition that joins. That can be done
// before the planning, which can then group a subquery by the converted value.
func (c *compiler) withConversions(e *expr) *expr {
	if c.Dialect != sqldialect.SQLite || !e.joins() {
		return e
	}
	out := *e
	out.args = []*expr{c.operand(e.args[0], e.args[1], true), c.operand(e.args[1], e.args[0], true)}
	return &out
}

// withAffinities returns an expression whose comparisons convert what they convert in the SELECT.
func (c *compiler) withAffinities(e *expr) *expr {
	if len(e.args) == 0 {
		return e
	}
	out := *e
	out.args = mapped(e.args, c.withAffinities)
	var others []*expr // that the first argument is compared with
	switch {
	case e.kind == sqltree.Operator && slices.Contains(comparisons, e.name), e.is("in"):
		others = slices.Clone(out.args[1:])
	case e.kind == sqltree.Case && bare(e.text[0]) == "case":
		others = only(out.args[1:], func(arg *expr) bool { return !slices.Contains(out.results(), arg) })
	}
	if len(others) == 0 {
		return &out
	}
	first := out.args[0]
	if e.is("in") { // the elements of its list have no affinity
		out.args[0] = c.operand(first, compose(common(mapped(others, c.typeOf)), "?", others[0]), false)
		return &out
	}
	out.args = mapped(out.args, func(arg *expr) *expr {
		if slices.Contains(others, arg) {
			return c.operand(arg, first, e.joins())
		}
		return arg
	})
	out.args[0] = c.operand(first, others[0], e.joins())
	return &out
}

// operand returns one side of a comparison, converted as the other side does it in the SELECT. The
// side of a join may be stored later, and an index finds it without any affinity.
func (c *compiler) operand(e, other *expr, joined bool) *expr {
	t := c.typeOf(e)
	if e.constant() || !joined && e.kind != sqltree.Column || !mayDiffer(t, c.typeOf(other)) {
		return e
	}
	converted := func(to kind, template string) *expr {
		out := compose(typ{kind: to, null: true}, template, slices.Repeat([]*expr{e}, strings.Count(template, "?"))...)
		out.name = conversion
		return braced(placed(out, e.place))
	}
	known := map[*column]affinity{}
	own := c.affinityOf(e, known)
	computed := own <= stray || e.column != nil && e.column.computed
	switch imposed := c.affinityOf(other, known); {
	case imposed == toText && own <= stray && t.number():
		return converted(text, "CAST(? AS TEXT)")
	case imposed == toText && own <= stray && t.kind == unknown:
		return converted(text, "CASE typeof(?) WHEN 'blob' THEN ? ELSE CAST(? AS TEXT) END")
	case imposed == toNumber && joined && computed && !t.number():
		// The comparison with the CAST converts only a text that is a well-formed number.
		return converted(integer, "CASE WHEN CAST(? AS NUMERIC) = ? THEN CAST(? AS NUMERIC) ELSE ? END")
	case own == stray:
		return braced(placed(compose(t, "+?", e), e.place))
	}
	return e
}

// mayDiffer reports whether the values of one type may be numbers while those of another are texts.
func mayDiffer(a, b typ) bool {
	return a.kind != none && b.kind != none && (a.kind == unknown || b.kind == unknown || a.number() != b.number())
}
