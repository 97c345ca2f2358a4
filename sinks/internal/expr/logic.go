package expr

import (
	"cmp"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// The operators for which null is not simply the result if it is an argument.

func (n *node) isCondition() bool { return n.is(types.BoolType) || n.kind() == types.DynKind }

// andOr compiles && and ||, with the three truth values of SQL. If one side decides, an error of the
// other one does not count.
func (c *compiler) andOr(x ast.Expr, name string, args []ast.Expr) *node {
	decides := types.Bool(name == operators.LogicalOr)
	a := c.compile(args[0])
	if a == nil {
		c.compile(args[1]) // for its mistakes
		return nil
	}
	assumed := a.ifTrue
	if decides {
		assumed = a.ifFalse
	}
	b := c.assuming(assumed, args[1])
	if b == nil {
		return nil
	}
	if !a.isCondition() || !b.isCondition() {
		return c.misfit(x, name, a, b)
	}
	n := &node{static: static{cel: types.BoolType, null: a.null || b.null}, ifTrue: slices.Concat(a.ifTrue, b.ifTrue), ifFalse: inBoth(a.ifFalse, b.ifFalse)}
	if decides {
		n.ifTrue, n.ifFalse = inBoth(a.ifTrue, b.ifTrue), slices.Concat(a.ifFalse, b.ifFalse)
	}
	n.eval = func(v *Values) ref.Val {
		first := a.eval(v)
		if is(first, decides) {
			return decides
		}
		second := b.eval(v)
		if is(second, decides) || is(first, !decides) || types.IsError(second) && !types.IsError(first) {
			return second
		}
		return first
	}
	return n
}

// is reports whether a value is this truth value.
func is(v ref.Val, truth types.Bool) bool {
	b, is := v.(types.Bool)
	return is && b == truth
}

func inBoth(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return !slices.Contains(b, s) })
}

// choice compiles condition ? a : b. As in CASE, a condition that is null chooses b.
func (c *compiler) choice(x ast.Expr, args []ast.Expr) *node {
	condition := c.compile(args[0])
	if condition == nil {
		return nil
	}
	otherwise := condition.ifFalse
	if condition.null {
		otherwise = nil
	}
	a, b := c.assuming(condition.ifTrue, args[1]), c.assuming(otherwise, args[2])
	if a == nil || b == nil {
		return nil
	}
	n := c.oneOf([]*node{a, b}, func(t static, of []*node) *node {
		test, a, b := condition.eval, of[0].eval, of[1].eval
		return &node{static: t, eval: func(v *Values) ref.Val {
			switch chosen := test(v); {
			case is(chosen, types.True):
				return a(v)
			case types.IsError(chosen):
				return chosen
			}
			return b(v)
		}}
	})
	if n == nil || !condition.isCondition() {
		return c.misfit(x, operators.Conditional, condition, a, b)
	}
	return n
}

// coalesce returns the first value that is not null.
func (c *compiler) coalesce(args []*node) *node {
	if len(args) < 2 {
		return nil
	}
	return c.oneOf(args, func(t static, of []*node) *node {
		t.null = !slices.ContainsFunc(of, func(n *node) bool { return !n.null })
		return &node{static: t, eval: func(v *Values) (out ref.Val) {
			for _, n := range of {
				if out = n.eval(v); !isNull(out) {
					break
				}
			}
			return out
		}}
	})
}

// oneOf gives values one type, and builds a node whose result is one of them. It returns nil if there
// is no such type.
func (c *compiler) oneOf(values []*node, build func(static, []*node) *node) *node {
	values = c.together(values)
	t, ok := joinAll(values)
	if !ok {
		return nil
	}
	n := build(t, values)
	if exact, ok := exactly(values); ok {
		n.exact = c.oneOf(exact, build)
	}
	return n
}

// equality compiles == and !=. They are never null: null is equal to null, and to nothing else.
func (c *compiler) equality(x ast.Expr, a, b *node, want types.Bool) *node {
	c.noteKind(a, b)
	c.noteKind(b, a)
	first, second, ok := c.comparable(x, a, b)
	if !ok {
		return nil
	}
	n := &node{static: static{cel: types.BoolType}, eval: func(v *Values) ref.Val {
		x := first.eval(v)
		if types.IsError(x) {
			return x
		}
		y := second.eval(v)
		if types.IsError(y) {
			return y
		}
		v.spend(min(costOf(x), costOf(y)))
		return types.Bool(types.Bool(equal(x, y)) == want)
	}}
	var ifEqual, ifOther []string
	switch {
	case a.kind() == types.NullTypeKind || b.kind() == types.NullTypeKind:
		ifOther = slices.Concat(a.paths(), b.paths())
	case !a.null || !b.null:
		ifEqual = slices.Concat(a.paths(), b.paths())
		n.trueIfNull = (a.null || b.null) && !bool(want)
		n.falseIfNull = (a.null || b.null) && bool(want)
	default:
		c.warn(x, NullWarning, "both sides may be null, and unlike in SQL, null is equal to null: test one for != null first, or use coalesce")
	}
	if n.ifTrue, n.ifFalse = ifEqual, ifOther; !want {
		n.ifTrue, n.ifFalse = ifOther, ifEqual
	}
	return n
}

// comparable returns two values in the form in which they are tested for equality.
func (c *compiler) comparable(x ast.Expr, a, b *node) (_, _ *node, ok bool) {
	c.checkValue(x, a, b)
	c.checkValue(x, b, a)
	both := c.operands(x, a, b)
	if _, ok := joinAll(both); !ok {
		return nil, nil, false
	}
	if a.kind() == types.NullTypeKind || b.kind() == types.NullTypeKind {
		return a, b, true
	}
	if both[0].holds(DecimalType) {
		c.corrected = append(c.corrected, asNumbers)
	}
	for t := &a.static; t != nil; t = t.elem {
		if r, is := c.env.provider.records[t.cel.TypeName()]; is {
			c.env.provider.needAll(&r.schema)
			c.corrected = append(c.corrected, "records with the same fields are equal")
		}
	}
	return both[0], both[1], true
}

// checkValue reports a constant that is compared with an enum, and is none of its values.
func (c *compiler) checkValue(x ast.Expr, enum, other *node) {
	name, is := other.constant.(types.String)
	if !is || enum.values == nil || slices.Contains(enum.values, string(name)) {
		return
	}
	const shownMax = 10
	advice := ": write one such as " + strings.Join(enum.values[:min(len(enum.values), shownMax)], ", ") + ", or add it to them"
	c.fail(x, "%q is not among the values of this field%s", name, cmp.Or(mistake.Suggestion(string(name), enum.values), advice))
}

func equal(a, b ref.Val) bool { return types.Equal(a, b) == types.True }

const neverEqual = "a value of type %s is never equal to the element of type %s: give both one type"

// in compiles value in list, and key in map. Like ==, it is never null.
func (c *compiler) in(x ast.Expr, value, of *node) *node {
	if of.items != nil && of.element().kind() != types.DynKind || len(of.items) > 0 && value.is(DecimalType) {
		return c.inItems(x, value, of.items)
	}
	if of = c.env.asMap(of); of.kind() == types.MapKind {
		return c.standard(x, operators.In, false, []*node{value, of})
	}
	for _, item := range of.items { // numbers of different types can be equal
		if _, ok := joinAll([]*node{value, item}); !ok && (value.is(types.StringType) || item.is(types.StringType)) {
			c.warn(x, NeverEqual, neverEqual, value.static, item.static)
		}
	}
	elem := &node{static: of.element(), eval: func(v *Values) ref.Val { return v.locals[len(v.locals)-1] }}
	value, converted, ok := c.comparable(x, value, elem)
	if !ok || of.kind() != types.ListKind && of.kind() != types.DynKind {
		return nil
	}
	at := len(c.locals)
	return &node{static: static{cel: types.BoolType}, falseIfNull: value.null, eval: func(v *Values) ref.Val {
		wanted, list := value.eval(v), of.eval(v)
		all, ok := elements(list)
		switch {
		case types.IsError(wanted):
			return wanted
		case !ok:
			return types.MaybeNoSuchOverloadErr(list)
		}
		v.spend(len(all) * (1 + costOf(wanted)))
		return types.Bool(slices.ContainsFunc(all, func(e ref.Val) bool {
			v.locals = append(v.locals[:at], e)
			return equal(wanted, converted.eval(v))
		}))
	}}
}

// inItems compiles value in [a, b]. Each item is compared as by ==.
func (c *compiler) inItems(x ast.Expr, value *node, items []*node) *node {
	n := &node{static: static{cel: types.BoolType}, falseIfNull: value.null, ifTrue: value.paths()}
	var tests []*node
	for _, item := range items {
		if item.null {
			n.falseIfNull, n.ifTrue = false, nil
		}
		switch test := c.equality(x, value, item, types.True); {
		case test != nil:
			tests = append(tests, test)
		case slices.ContainsFunc(items, func(other *node) bool { return !other.is(item.cel) }): // CEL allows that
			c.warn(x, NeverEqual, neverEqual, value.static, item.static)
		default:
			return nil
		}
	}
	n.eval = func(v *Values) (out ref.Val) {
		out = types.False
		for _, test := range tests {
			if out = test.eval(v); !is(out, types.False) {
				break
			}
		}
		return out
	}
	return n
}

// noteKind remembers the name with which tx.kind is compared, so that tx.kind can be that name.
func (c *compiler) noteKind(a, b *node) {
	if name, is := b.constant.(types.String); is && a.path == "tx.kind" {
		_, _ = c.env.kinds.Add(string(name)) // a number that is too large is equal to no kind
		c.kinds = append(c.kinds, string(name))
	}
}

func (c *compiler) not(a *node) *node {
	if !a.isCondition() {
		return nil
	}
	n := strict1(static{cel: types.BoolType}, a, func(v ref.Val) ref.Val {
		if b, is := v.(types.Bool); is {
			return !b
		}
		return types.MaybeNoSuchOverloadErr(v)
	})
	n.ifTrue, n.ifFalse, n.trueIfNull = a.ifFalse, a.ifTrue, a.falseIfNull
	return n
}
