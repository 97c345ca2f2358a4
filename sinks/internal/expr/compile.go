package expr

import (
	"fmt"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// node is a compiled part of an expression. An error is a value of eval, as everywhere in CEL. A
// function that returns a nil *node has reported a mistake.
type node struct {
	static
	eval func(*Values) ref.Val

	constant ref.Val      // the result, if it is always the same
	exact    *node        // the same as a decimal, if it is a double that is made of literals such as 0.1
	items    []*node      // of a list that is written out
	field    *schema.Type // if it is only a field
	path     string       // such as d.customer.name, if it is only a variable or a field

	// Of a condition: the paths that are not null if it is true, and if it is false.
	ifTrue, ifFalse []string
	// Of a comparison: what it is for an argument that is null, where SQL would say null.
	trueIfNull, falseIfNull bool
}

func constant(t static, v ref.Val) *node {
	return &node{static: t, constant: v, eval: func(*Values) ref.Val { return v }}
}

// compiler checks the types of one expression, and turns it into nodes.
type compiler struct {
	*Scope
	text    string
	source  *ast.SourceInfo
	locals  []local  // variables of the loops around the current node, the outermost first
	notNull []string // paths that can't be null at the current node
	nodes   int      // compiled so far

	mistakes, warnings []Problem
	corrected, kinds   []string
}

type local struct {
	name string
	static
}

func (c *compiler) problem(x ast.Expr, class Class, format string, args ...any) Problem {
	at := c.source.GetStartLocation(x.ID())
	return Problem{Line: max(1, at.Line()), Column: max(0, at.Column()), Class: class, Text: fmt.Sprintf(format, args...)}
}

func (c *compiler) fail(x ast.Expr, format string, args ...any) *node {
	c.mistakes = append(c.mistakes, c.problem(x, WrongType, format, args...))
	return nil
}

func (c *compiler) warn(x ast.Expr, class Class, format string, args ...any) {
	c.warnings = append(c.warnings, c.problem(x, class, format, args...))
}

func (c *compiler) compile(x ast.Expr) *node {
	c.nodes++
	var n *node
	switch x.Kind() {
	case ast.LiteralKind:
		n = c.literal(x)
	case ast.IdentKind:
		n = c.variable(x)
	case ast.SelectKind:
		n = c.selection(x)
	case ast.CallKind:
		n = c.call(x)
	case ast.ListKind:
		n = c.list(x)
	case ast.MapKind:
		n = c.mapping(x)
	case ast.ComprehensionKind:
		n = c.loop(x)
	default:
		return c.fail(x, "an expression can't make a record")
	}
	if n != nil && n.path != "" && slices.Contains(c.notNull, n.path) {
		n.null = false
	}
	if n != nil && n.kind() == types.DynKind && !slices.ContainsFunc(c.warnings, func(p Problem) bool { return p.Class == TypeWarning }) {
		c.warn(x, TypeWarning, "the type of this value shows only when the sink runs, and so does a mistake: give all elements of a list or map one type")
	}
	return n
}

// all compiles several expressions. It returns false if one has a mistake.
func (c *compiler) all(xs []ast.Expr) ([]*node, bool) {
	nodes := xslices.Map(xs, c.compile)
	return nodes, !slices.Contains(nodes, nil)
}

// assuming compiles an expression that counts only if some paths are not null.
func (c *compiler) assuming(notNull []string, x ast.Expr) *node {
	defer func(before []string) { c.notNull = before }(c.notNull)
	c.notNull = slices.Concat(c.notNull, notNull)
	return c.compile(x)
}

func (c *compiler) literal(x ast.Expr) *node {
	v := x.AsLiteral()
	n := constant(static{cel: v.Type().(*types.Type), null: v == types.NullValue}, v)
	if f, is := v.(types.Double); is {
		at, _ := c.source.GetOffsetRange(x.ID())
		n.exact = exactLiteral(float64(f), string([]rune(c.text)[max(0, at.Start):]))
	}
	return n
}

func (c *compiler) variable(x ast.Expr) *node {
	name := x.AsIdent()
	for i, l := range slices.Backward(c.locals) {
		if l.name == name {
			return &node{static: l.static, path: fmt.Sprint(name, "#", i), eval: func(v *Values) ref.Val { return v.locals[i] }}
		}
	}
	switch {
	case name == "d":
		return &node{static: static{cel: c.env.root.typ}, path: name, eval: func(v *Values) ref.Val { return v.data }}
	case name == "tx":
		return &node{static: static{cel: c.env.tx.typ}, path: name, eval: func(v *Values) ref.Val { return &v.tx }}
	case name == c.name && c.elem != nil:
		return &node{static: *c.elem, path: name, eval: func(v *Values) ref.Val { return v.elem }}
	}
	if t, is := c.env.provider.FindIdent(name); is && t.Type() == types.TypeType { // such as int, for type(x) == int
		return constant(static{cel: types.TypeType}, t)
	}
	return c.unknown(x, name)
}

func (c *compiler) unknown(x ast.Expr, name string) *node {
	return c.fail(x, "%q is not known: %s", name, c.meant(name))
}

func (c *compiler) selection(x ast.Expr) *node {
	s := x.AsSelect()
	of := c.compile(s.Operand())
	if of == nil {
		return nil
	}
	if r, is := c.env.provider.records[of.cel.TypeName()]; is {
		return c.field(x, of, r, s.FieldName(), s.IsTestOnly())
	}
	if of = c.env.asMap(of); of.kind() != types.MapKind && of.kind() != types.DynKind {
		return c.fail(x, "a value of type %s has no fields", of.static)
	}
	result := of.element()
	if s.IsTestOnly() {
		result = static{cel: types.BoolType}
	}
	return strict1(result, of, func(of ref.Val) ref.Val {
		m, is := of.(traits.Mapper)
		switch {
		case !is:
			return types.NewErr("a value of type %s has no fields", of.Type().TypeName())
		case s.IsTestOnly():
			return m.Contains(types.String(s.FieldName()))
		}
		return m.Get(types.String(s.FieldName()))
	})
}

// field reads a field of a record. With has, it tests whether the field is there.
func (c *compiler) field(x ast.Expr, of *node, r *record, name string, has bool) *node {
	i := slices.Index(r.schema.FieldNames(), name)
	if i < 0 {
		p := c.problem(x, WrongType, "there is no field %q", name)
		p.Field, p.Column = name, p.Column+1 // the place is the point before the field
		c.mistakes = append(c.mistakes, p)
		return nil
	}
	if r.needed[i] = true; r.schema.Fields[i].Type.Wrapper {
		c.corrected = append(c.corrected, "a protobuf wrapper is its value, not its JSON")
	}
	t, parent := &r.schema.Fields[i].Type, of.eval
	n, absent := &node{static: c.env.ofField(t), field: t}, ref.Val(types.NullValue)
	if t.Implicit { // a protobuf message that is not set has the default of each field
		absent = c.env.zero(t)
	} else if of.null {
		n.null = true
	}
	if of.path != "" {
		n.path = of.path + "." + name
	}
	n.eval = func(v *Values) ref.Val {
		switch o := parent(v).(type) {
		case *Object:
			return o.values[i]
		case types.Null:
			return absent
		default:
			return o
		}
	}
	if !has {
		return c.orDefault(n)
	}
	if t.Implicit {
		c.corrected = append(c.corrected, "has() of a protobuf field with its default value is false")
	}
	return &node{static: static{cel: types.BoolType}, ifTrue: n.paths(), eval: func(v *Values) ref.Val {
		value := n.eval(v)
		if types.IsError(value) {
			return value
		}
		return types.Bool(!isNull(value) && absent.Equal(value) != types.True)
	}}
}

// paths returns the paths that are not null if n is not: its own, and those of the records around it.
func (n *node) paths() []string {
	var all []string
	for i, r := range n.path + "." {
		if r == '.' && i > 0 {
			all = append(all, n.path[:i])
		}
	}
	return all
}

func isNull(v ref.Val) bool {
	_, is := v.(types.Null)
	return is
}

// stops reports whether an argument is also the result of an operator: an error, or null.
func stops(v ref.Val) bool {
	switch v.(type) {
	case *types.Err, types.Null:
		return true
	}
	return false
}

// strict1 applies a function to an argument. For null, the result is null.
func strict1(t static, a *node, f func(ref.Val) ref.Val) *node {
	t.null = t.null || a.null
	arg := a.eval
	return folded(&node{static: t, eval: func(v *Values) ref.Val {
		x := arg(v)
		if stops(x) {
			return x
		}
		return f(x)
	}}, a)
}

// strict2 is like strict1, for two arguments.
func strict2(t static, a, b *node, f func(x, y ref.Val) ref.Val) *node {
	t.null = t.null || a.null || b.null
	first, second := a.eval, b.eval
	return folded(&node{static: t, ifTrue: slices.Concat(a.paths(), b.paths()), eval: func(v *Values) ref.Val {
		x := first(v)
		if types.IsError(x) {
			return x
		}
		y := second(v)
		if stops(y) {
			return y
		}
		if isNull(x) {
			return x
		}
		return f(x, y)
	}}, a, b)
}

// folded evaluates a node at once if all its arguments are constants.
func folded(n *node, args ...*node) *node {
	if !slices.ContainsFunc(args, func(a *node) bool { return a.constant == nil }) {
		v := n.eval(new(Values))
		n.constant, n.eval = v, func(*Values) ref.Val { return v }
	}
	return n
}
