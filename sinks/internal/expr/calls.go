package expr

import (
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	celfunctions "cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// call compiles an operator or a function.
func (c *compiler) call(x ast.Expr) *node {
	call := x.AsCall()
	name, exprs, member := call.FunctionName(), call.Args(), call.IsMemberFunction()
	switch {
	case name == operators.LogicalAnd || name == operators.LogicalOr:
		return c.andOr(x, name, exprs)
	case name == operators.Conditional:
		return c.choice(x, exprs)
	case member && call.Target().Kind() == ast.IdentKind && c.env.cel.HasFunction(call.Target().AsIdent()+"."+name):
		name, member = call.Target().AsIdent()+"."+name, false // such as strings.quote
	case member:
		exprs = slices.Concat([]ast.Expr{call.Target()}, exprs)
	}
	args, ok := c.all(exprs)
	if !c.env.cel.HasFunction(name) && !slices.ContainsFunc(Functions(), func(f Function) bool { return f.Name == name }) {
		return c.unknown(x, name)
	}
	if !ok {
		return nil
	}
	mistakes := len(c.mistakes)
	n := c.apply(x, name, member, args)
	switch {
	case len(c.mistakes) > mistakes:
		return nil
	case n == nil:
		return c.misfit(x, name, args...)
	case n.constant != nil && types.IsError(n.constant):
		return c.fail(x, "%v", n.constant)
	case n.trueIfNull:
		c.warn(x, NullWarning, "unlike in SQL, this is true if the value is null: test it for != null first, or use coalesce")
	}
	return n
}

// apply returns the node of a call, or nil if the function does not take such arguments.
func (c *compiler) apply(x ast.Expr, name string, member bool, args []*node) *node {
	if name == overloads.Size && len(args) == 1 && args[0].isMapField() {
		c.correct("the size of a protobuf map is the number of its entries")
		args = []*node{c.env.asMap(args[0])}
	}
	var n *node
	switch name {
	case operators.Equals, operators.NotEquals:
		return c.equality(x, args[0], args[1], name == operators.Equals)
	case operators.In:
		return c.in(x, args[0], args[1])
	case operators.LogicalNot:
		return c.not(args[0])
	case operators.NotStrictlyFalse:
		return &node{static: static{cel: types.BoolType}, eval: func(v *Values) ref.Val { return types.Bool(!is(args[0].eval(v), types.False)) }}
	case operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals,
		operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo:
		n = c.binary(x, name, args[0], args[1])
	case operators.Index:
		n = c.index(x, args[0], args[1])
	default:
		if !member {
			n = c.ownFunction(x, name, args)
		}
		if n == nil {
			n = c.standard(x, name, member, args)
		}
	}
	// What is calculated from literals such as 0.1 can be a decimal, too.
	if n != nil && n.is(types.DoubleType) && name != overloads.TypeConvertDouble && name != operators.Modulo {
		if exact, ok := exactly(args); ok {
			quiet := *c
			n.exact = quiet.apply(x, name, member, exact)
		}
	}
	return n
}

func (c *compiler) index(x ast.Expr, of, index *node) *node {
	r, isRecord := c.env.provider.records[of.cel.TypeName()]
	if name, isName := index.constant.(types.String); isRecord && isName {
		return c.field(x, of, r, string(name), false)
	}
	n := c.standard(x, operators.Index, false, []*node{c.env.asMap(of), index})
	if n != nil && of.exact != nil {
		quiet := *c
		n.exact = quiet.index(x, of.exact, index)
	}
	return n
}

// misfit reports that an operator or function does not work with its arguments.
func (c *compiler) misfit(x ast.Expr, name string, args ...*node) *node {
	if sign, is := operators.FindReverse(name); is && sign != "" {
		name = sign
	}
	var shown, plain []string
	for _, a := range args {
		shown, plain = append(shown, a.static.String()), append(plain, strings.TrimSuffix(a.static.String(), " or null"))
	}
	hint := conversions[strings.Join(slices.Compact(slices.Sorted(slices.Values(plain[max(0, len(plain)-2):]))), ", ")]
	if hint != "" {
		hint = ": " + hint
	}
	return c.fail(x, "%s does not work with (%s)%s", name, strings.Join(shown, ", "), hint)
}

// standard compiles a call of a function of CEL's library, or of [functions]. These take a decimal as its
// text. It returns nil if no overload fits.
func (c *compiler) standard(x ast.Expr, name string, member bool, args []*node) *node {
	if name == "format" || name == overloads.TypeConvertDyn { // their parameters take any type
		args = xslices.Map(args, c.asText)
	}
	t, id, ok := c.overload(name, member, args)
	if !ok && slices.ContainsFunc(args, func(n *node) bool { return n.holds(DecimalType) }) {
		if name == operators.Index {
			args = []*node{args[0], c.asText(args[1])}
		} else {
			args = xslices.Map(args, c.asText)
		}
		if t, id, ok = c.overload(name, member, args); ok && !joinsLiteral(x) {
			c.warn(x, TextWarning, usedAsText)
		}
	}
	if !ok {
		return nil
	}
	if name == "join" && mayHaveOtherThanText(args[0]) {
		c.warn(x, TypeWarning, "join fails at an element that is not a text: convert each element with string()")
	}

	run := c.binding(x, name, id, args)
	if run == nil {
		return nil
	}
	passesNull := name != overloads.TypeConvertType && name != operators.In
	for _, a := range args {
		t.null = t.null || a.null && passesNull
	}
	cost := costs[name]
	return folded(&node{static: t, ifTrue: pathsOf(args, passesNull), eval: func(v *Values) ref.Val {
		values, err := evalAll(args, v)
		switch {
		case err != nil:
			return err
		case passesNull && slices.ContainsFunc(values, isNull):
			return types.NullValue
		case cost != nil && !v.spend(cost(values)):
			return errCost
		}
		for _, value := range values {
			if name != operators.Index && name != overloads.Size {
				v.cost += costOf(value)
			}
		}
		out := run(values)
		if name != operators.Index && !v.spend(costOf(out)) {
			return errCost
		}
		return out
	}}, args...)
}

func pathsOf(args []*node, wanted bool) (paths []string) {
	for _, a := range args {
		if wanted {
			paths = append(paths, a.paths()...)
		}
	}
	return paths
}

// costs has the functions whose result can be much larger than their arguments. Their cost is paid in
// advance, so that the result is never made.
var costs = map[string]func(args []ref.Val) int{
	"replace": func(args []ref.Val) int {
		text, _ := args[0].(types.String)
		old, _ := args[1].(types.String)
		with, _ := args[2].(types.String)
		return strings.Count(string(text), string(old)) * len(with) / 8
	},
	"join": func(args []ref.Val) int {
		separator, _ := args[len(args)-1].(types.String)
		return deepCostOf(args[0]) + costOf(args[0])*len(separator)/8
	},
	"format": func(args []ref.Val) int { return deepCostOf(args[1]) },
}

// overload finds the overload of a function for some arguments. With arguments of type dyn, several
// may fit. Then id is the function's name, and the values decide.
func (c *compiler) overload(name string, member bool, args []*node) (t static, id string, ok bool) {
	f, has := c.env.functions[name]
	if !has {
		return t, "", false
	}
	for _, o := range f.OverloadDecls() {
		bound, fits := map[string]static{}, o.IsMemberFunction() == member && len(o.ArgTypes()) == len(args)
		for i := 0; fits && i < len(args); i++ {
			fits = match(o.ArgTypes()[i], args[i].static, bound)
		}
		switch result := resultOf(o.ResultType(), bound); {
		case !fits:
		case !ok:
			t, id, ok = result, o.ID(), true
		case !result.is(t.cel):
			t, id = static{cel: types.DynType}, name
		default:
			id = name
		}
	}
	return t, id, ok
}

// binding returns the Go function of an overload.
func (c *compiler) binding(x ast.Expr, name, id string, args []*node) func([]ref.Val) ref.Val {
	if zone := args[len(args)-1]; len(args) == 2 && args[0].is(types.TimestampType) && zone.is(types.StringType) {
		return c.inZone(x, name, zone)
	}
	if pattern, is := args[len(args)-1].constant.(types.String); is && name == overloads.Matches && args[0].is(types.StringType) {
		re, err := regexp.Compile(string(pattern))
		if err != nil {
			c.fail(x, "%v", err)
			return nil
		}
		return func(args []ref.Val) ref.Val { return types.Bool(re.MatchString(string(args[0].(types.String)))) }
	}
	switch id {
	case overloads.IntToString: // CEL's own refuse a large uint64
		return func(args []ref.Val) ref.Val { return args[0].ConvertToType(types.StringType) }
	case overloads.IntToDouble:
		return func(args []ref.Val) ref.Val { return args[0].ConvertToType(types.DoubleType) }
	case overloads.StringToDuration:
		return func(args []ref.Val) ref.Val { // a protobuf Duration is JSON, so it has quotes
			text, _ := args[0].(types.String)
			return types.String(strings.Trim(string(text), `"`)).ConvertToType(types.DurationType)
		}
	case overloads.IntToTimestamp:
		return func(args []ref.Val) ref.Val {
			if at := args[0].ConvertToType(types.TimestampType); !types.IsError(at) {
				return at
			}
			return types.NewErr("timestamp overflow: the number must be in seconds; %s", Milliseconds)
		}
	}
	return c.env.binding(name, id)
}

func (e *Env) binding(name, id string) func([]ref.Val) ref.Val {
	all, _ := e.functions[name].Bindings() // the environment was made with them
	i := slices.IndexFunc(all, func(o *celfunctions.Overload) bool { return o.Operator == id })
	if i < 0 {
		i = slices.IndexFunc(all, func(o *celfunctions.Overload) bool { return o.Operator == name })
	}
	if i < 0 {
		return nil
	}
	o := all[i]
	return func(args []ref.Val) ref.Val {
		switch {
		case o.OperandTrait != 0 && !args[0].Type().HasTrait(o.OperandTrait):
			return types.NewErr("%s does not work with a value of type %s", name, args[0].Type().TypeName())
		case len(args) == 1 && o.Unary != nil:
			return o.Unary(args[0])
		case len(args) == 2 && o.Binary != nil:
			return o.Binary(args[0], args[1])
		}
		return o.Function(args...)
	}
}

// binary compiles arithmetic, and the comparisons of order.
func (c *compiler) binary(x ast.Expr, name string, a, b *node) *node {
	both := []*node{a, b}
	if name != operators.Add || !a.is(types.StringType) && !b.is(types.StringType) { // + with a text joins texts
		both = c.operands(x, a, b)
	}
	a, b = both[0], both[1]
	holds, isOrder := orders[name]
	switch {
	case a.is(DecimalType) && b.is(DecimalType):
		if c.corrected = append(c.corrected, asNumbers); !isOrder {
			return decimalArithmetic(name, a, b)
		}
	case a.is(DateType) && !isOrder, b.is(DateType) && !isOrder:
		return dateArithmetic(name, a, b)
	case name == operators.Add && a.kind() == types.ListKind:
		t, ok := join(a.static, b.static)
		if n := c.standard(x, name, false, both); ok && n != nil {
			n.static = t
			return n
		}
		return nil
	case !isOrder && a.is(types.IntType) && b.is(types.IntType):
		return strict2(static{cel: types.IntType}, a, b, integerArithmetic[name])
	case !isOrder || a.kind() == types.DynKind || b.kind() == types.DynKind:
		return c.standard(x, name, false, both)
	}
	if !a.is(b.cel) || !a.cel.HasTrait(traits.ComparerType) {
		return nil
	}
	return strict2(static{cel: types.BoolType}, a, b, func(x, y ref.Val) ref.Val {
		order := x.(traits.Comparer).Compare(y)
		if n, is := order.(types.Int); is {
			return types.Bool(holds[n+1])
		}
		return order
	})
}

// orders says for each comparison whether it holds if the left side is less, equal or greater.
var orders = map[string][3]bool{
	operators.Less: {true, false, false}, operators.LessEquals: {true, true, false},
	operators.Greater: {false, false, true}, operators.GreaterEquals: {false, true, true},
}

var integerArithmetic = map[string]func(x, y ref.Val) ref.Val{
	operators.Add:      onIntegers(func(x, y ref.Val) ref.Val { return x.(traits.Adder).Add(y) }),
	operators.Subtract: onIntegers(func(x, y ref.Val) ref.Val { return x.(traits.Subtractor).Subtract(y) }),
	operators.Multiply: onIntegers(func(x, y ref.Val) ref.Val { return x.(traits.Multiplier).Multiply(y) }),
	operators.Divide:   onIntegers(func(x, y ref.Val) ref.Val { return x.(traits.Divider).Divide(y) }),
	operators.Modulo:   onIntegers(func(x, y ref.Val) ref.Val { return x.(traits.Modder).Modulo(y) }),
}
