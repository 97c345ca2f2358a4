package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// call finds the rule for an operator, a function or a cast, and applies it to the expression n.
func (t *translator) call(n *ast.Node, name string, args ...value) value {
	i := slices.IndexFunc(table[name], func(r rule) bool { return t.fits(r, args) })
	if i < 0 {
		return t.unlisted(n, name, args)
	}
	r := table[name][i]
	args = slices.Clone(args)
	for i := range args {
		args[i] = t.convert(r, args, i)
	}
	t.compare(n, r.traits, args...)
	return t.apply(n, r, args)
}

func (t *translator) template(r rule) string {
	if t.mysql() {
		return r.mysql
	}
	return r.sqlite
}

func (t *translator) fits(r rule, args []value) bool {
	if t.template(r) == none || len(args) < len(r.params) || len(args) > len(r.params) && !r.repeated {
		return false
	}
	for i, arg := range args {
		if arg.is(r.param(i)) {
			continue
		}
		if c, found := conversion(arg, r.param(i)); !found || arg.node == nil && t.template(c) != same {
			return false
		}
	}
	// In these, PostgreSQL would round the other values to reals.
	narrows := hasKind(args, literal) || r.repeated && hasKind(args, numeric)
	return r.holds(args) && (!narrows || !hasKind(args, single))
}

func conversion(v value, to kind) (_ rule, found bool) {
	r := xslices.Find(table["implicit"], func(r rule) bool { return r.params[0] == v.kind && r.result == to && r.holds([]value{v}) })
	return r, r.result == to
}

// convert gives an argument the kind that a rule takes.
func (t *translator) convert(r rule, args []value, i int) value {
	v, to := args[i], r.param(i)
	// MySQL compares a time with a date or a string. SQLite has a day just before its midnight.
	lenient := t.mysql() && r.result == boolean || i == 1 && oneOf(r.name, ">=", "<") || i == 0 && oneOf(r.name, "<=", ">")
	if v.constant && (v.kind == literal || v.kind.counted()) {
		v = t.spell(v, to, merged(args).zoned, lenient || t.mysql() && r.name == "::date")
	}
	c, found := conversion(v, to)
	if !found || v.kind == to || v.kind == date && lenient {
		return v
	}
	out := t.apply(v.node, c, []value{v})
	out.node = v.node
	return out
}

// apply notes the edits of a call, and returns its result.
func (t *translator) apply(n *ast.Node, r rule, args []value) value {
	v := r.resultOf(args)
	v.key = t.key(r.name, xslices.Map(args, func(arg value) int { return arg.key }))
	v.null = v.null || r.traits.has(aggregate) && !r.traits.has(total) && !t.hasRows(n.GetFuncCall())
	v.nonzero = t.isNonzero(n, r, args)
	if r.traits.has(calculates) {
		v.fields = new(fields)
	}
	if !r.traits.has(chooses | smooth) {
		t.need(args...)
		v.deferred = nil
	}
	inexact := v.kind == numeric && (r.traits.has(divides) || r.traits.has(noisy) && v.scale > 0)
	if inexact {
		v.deferred = []int{v.key}
	} else if r.traits.has(rounds) {
		v.deferred = nil
	}
	if r.traits.has(aggregate) && n.GetFuncCall().GetOver() == nil {
		t.aggregates = true
	}
	q := t.Query
	g := t.guardOf(r, args)
	if g != nil {
		q.ifFiltered = append(q.ifFiltered, Problem{At: sqltree.Offset(n), Text: g.reason + " is an error in the source, but null in MySQL: exclude such values, as with nullif(x, 0)"})
	}
	t.Edits = append(t.Edits, func(e resolve.Editor) {
		if g != nil {
			t.place(e, q, g, args)
		}
		if t.mysql() && r.traits.has(divides) { // a quotient has 4 digits more than its dividend
			wrap(e, args[0].node, "((%s) + 0.0000000000000000)")
		}
		t.render(e, n, r, args, v)
		if inexact && !t.mysql() && t.needed[v.key] {
			wrap(e, n, fmt.Sprintf("round(%%s, %d)", floatScale(v.scale)))
		}
	})
	return v
}

// isNonzero reports whether the result of a call is sure not to be 0.
func (t *translator) isNonzero(n *ast.Node, r rule, args []value) bool {
	switch r.name {
	case "implicit", "::float":
		return args[0].nonzero
	case "nullif":
		return n.GetAExpr().Rexpr.GetAConst().GetIval() != nil && !args[1].nonzero
	case "count":
		return len(args) == 0 && t.hasRows(n.GetFuncCall())
	}
	return false
}

// floatScale returns the digits after the point to which SQLite's decimals are rounded.
func floatScale(scale int) int {
	if scale > 15 {
		return 10
	}
	return scale
}

// hasRows reports whether an aggregate is sure to have a row.
func (t *translator) hasRows(call *ast.FuncCall) bool {
	return t.current.GroupClause != nil && call.GetOver() == nil && call.GetAggFilter() == nil
}

// key returns the number of an expression. Equal expressions need the same edits, or GROUP BY would not find them.
func (t *translator) key(parts ...any) int {
	identity := fmt.Sprintln(parts...)
	if t.keys[identity] == 0 {
		t.keys[identity] = len(t.keys) + 1
	}
	return t.keys[identity]
}

// need notes that the last digits of some values matter.
func (t *translator) need(values ...value) {
	for _, key := range merged(values).deferred {
		t.needed[key] = true
	}
}

// unlisted reports a call that has no row.
func (t *translator) unlisted(n *ast.Node, name string, args []value) value {
	rules := table[name]
	if rules != nil && rules[0].traits.has(orders) && slices.ContainsFunc(args, unordered) {
		t.compare(n, orders, args...)
		return value{}
	}
	if hasKind(args, unknown) && t.explained {
		return value{}
	}
	remedy := remedies[name]
	for _, arg := range args {
		remedy = cmp.Or(remedy, remedies[string(arg.kind)], remedies[arg.String()])
	}
	return t.refuse(n, subjectOf(name, args), remedy)
}

// subjectOf describes a call, for messages.
func subjectOf(name string, args []value) string {
	return fmt.Sprintf("%s (%s)", strings.Replace(name, "::", "a cast to ", 1), xslices.Join(args, ", ", value.String))
}
