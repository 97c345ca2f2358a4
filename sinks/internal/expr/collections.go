package expr

import (
	"cmp"
	"fmt"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Lists, maps, and the loops over them.

func (c *compiler) list(x ast.Expr) *node {
	items, ok := c.all(x.AsList().Elements())
	if !ok {
		return nil
	}
	n := c.listOf(c.alike(items))
	n.items = items
	return n
}

// alike gives the elements of a list or the values of a map one type. If there is none, it is dyn.
func (c *compiler) alike(items []*node) ([]*node, *static) {
	if len(items) == 0 {
		return nil, nil
	}
	same := items
	if slices.ContainsFunc(items, func(n *node) bool { return n.is(DecimalType) }) {
		same = c.together(items)
	}
	if t, ok := joinAll(same); ok {
		return same, &t
	}
	return xslices.Map(items, c.asText), &static{cel: types.DynType}
}

// mayHaveOtherThanText reports whether a list of mixed types may have an element that is not a text.
// The check of overloads accepts such a list as a list of texts, so it misses that mistake. Decimals
// count as texts here, because [compiler.alike] has converted them.
func mayHaveOtherThanText(list *node) bool {
	isMixed := list.elem != nil && list.elem.kind() == types.DynKind
	if !isMixed {
		return false
	}
	if list.items == nil {
		return true
	}
	return slices.ContainsFunc(list.items, func(n *node) bool { return !n.is(types.StringType) && !n.is(DecimalType) })
}

func joinAll(nodes []*node) (t static, ok bool) {
	t = nodes[0].static
	for _, n := range nodes {
		if t, ok = join(t, n.static); !ok {
			break
		}
	}
	return t, ok
}

func (c *compiler) listOf(items []*node, elem *static) *node {
	t, adapter := static{cel: types.NewListType(types.DynType)}, c.env.adapter
	if elem != nil {
		t = listOf(*elem)
	}
	return folded(&node{static: t, eval: func(v *Values) ref.Val {
		values, err := evalAll(items, v)
		return cmp.Or(err, ref.Val(types.NewRefValList(adapter, values)))
	}}, items...)
}

// evalAll returns the values of nodes, or the first error.
func evalAll(nodes []*node, v *Values) (values []ref.Val, err ref.Val) {
	values = make([]ref.Val, len(nodes))
	for i, n := range nodes {
		if values[i] = n.eval(v); types.IsError(values[i]) {
			return nil, values[i]
		}
	}
	return values, nil
}

func (c *compiler) mapping(x ast.Expr) *node {
	var keyExprs, valueExprs []ast.Expr
	for _, e := range x.AsMap().Entries() {
		keyExprs, valueExprs = append(keyExprs, e.AsMapEntry().Key()), append(valueExprs, e.AsMapEntry().Value())
	}
	keys, keysOK := c.all(keyExprs)
	values, valuesOK := c.all(valueExprs)
	if !keysOK || !valuesOK {
		return nil
	}
	keys, key := c.alike(xslices.Map(keys, c.asText))
	if key == nil {
		key = &static{cel: types.DynType}
	}
	for _, k := range keys {
		if !slices.Contains([]*types.Type{types.IntType, types.UintType, types.DoubleType, types.StringType, types.BoolType, types.DynType, DateType}, k.cel) {
			return c.fail(x, "the key of a map can't be of type %s", k.static)
		}
	}
	n := c.mapOf(key.cel, keys, values)
	if exact, ok := exactly(values); ok {
		n.exact = c.mapOf(key.cel, keys, exact)
	}
	return n
}

func (c *compiler) mapOf(key *types.Type, keys, values []*node) *node {
	values, elem := c.alike(values)
	t, both, adapter := static{elem: elem}, slices.Concat(keys, values), c.env.adapter
	t.cel = types.NewMapType(key, t.element().cel)
	return folded(&node{static: t, eval: func(v *Values) ref.Val {
		all, err := evalAll(both, v)
		if err != nil {
			return err
		}
		m := make(map[ref.Val]ref.Val, len(keys))
		for i := range keys {
			m[all[i]] = all[len(keys)+i]
		}
		return types.NewRefValMap(adapter, m)
	}}, both...)
}

// elements returns the elements of a list, or the keys of a map. Those are sorted, because CEL has
// them in a random order. Null has none.
func elements(of ref.Val) ([]ref.Val, bool) {
	iterable, is := of.(traits.Iterable)
	if !is {
		return nil, isNull(of)
	}
	var all []ref.Val
	for it := iterable.Iterator(); it.HasNext() == types.True; {
		all = append(all, it.Next())
	}
	if _, is := of.(traits.Mapper); is {
		slices.SortFunc(all, func(a, b ref.Val) int {
			if comparer, is := a.(traits.Comparer); is && a.Type() == b.Type() {
				return int(comparer.Compare(b).(types.Int))
			}
			return cmp.Compare(a.Type().TypeName(), b.Type().TypeName())
		})
	}
	return all, true
}

// loop compiles what the macros all, exists, exists_one, filter and map stand for.
func (c *compiler) loop(x ast.Expr) *node {
	l := x.AsComprehension()
	over, first := c.compile(l.IterRange()), c.compile(l.AccuInit())
	if over == nil || first == nil {
		return nil
	}
	over = c.env.asMap(over)
	elem := over.element()
	switch over.kind() {
	case types.MapKind:
		elem = static{cel: over.cel.Parameters()[0]}
	case types.ListKind, types.DynKind:
	default:
		return c.fail(l.IterRange(), "a loop needs a list, but this is %s", over.static)
	}
	at, before := len(c.locals), c.nodes
	c.locals = append(c.locals, local{l.AccuVar(), first.static}, local{l.IterVar(), elem})
	defer func() { c.locals = c.locals[:at] }()
	goesOn, step := c.compile(l.LoopCondition()), c.compile(l.LoopStep())
	if goesOn == nil || step == nil {
		return nil
	}
	c.locals[at].static = step.static
	result, cost, adapter := c.compile(l.Result()), c.nodes-before, c.env.adapter
	return &node{static: result.static, eval: func(v *Values) ref.Val {
		of := over.eval(v)
		all, ok := elements(of)
		if !ok {
			return types.MaybeNoSuchOverloadErr(of)
		}
		v.locals = append(v.locals[:at], first.eval(v), nil)
		if first.kind() == types.ListKind {
			v.locals[at] = types.NewMutableList(adapter) // + appends to it without a copy
		}
		for _, e := range all {
			if v.locals[at+1] = e; !v.spend(cost) {
				return errCost
			}
			if goesOn.eval(v) == types.False {
				break
			}
			accumulated := step.eval(v) // it may move v.locals
			v.locals[at] = accumulated
		}
		out := result.eval(v)
		if list, is := out.(traits.MutableLister); is {
			return list.ToImmutableList()
		}
		return out
	}}
}

// costMax limits one evaluation of an expression. A unit is one operation in a loop, one element
// of a list that a function is given, or 8 bytes of a text that it is given or returns.
const costMax = 10_000_000

var errCost = types.WrapErr(fmt.Errorf("the expression takes more than %d steps: use fewer loops, or shorter texts", costMax)).(*types.Err)

// spend adds to the cost of the evaluation, and reports whether it may go on.
func (v *Values) spend(cost int) bool {
	v.cost += cost
	return v.cost <= costMax
}

// costOf returns the cost of going once through a value.
func costOf(v ref.Val) int {
	switch v := v.(type) {
	case types.String:
		return len(v) / 8
	case types.Bytes:
		return len(v) / 8
	case traits.MutableLister:
		return 0
	case traits.Lister:
		return int(v.Size().(types.Int))
	}
	return 0
}

// deepCostOf is like costOf, but includes the elements of lists. It stops counting at the limit.
func deepCostOf(v ref.Val) int {
	cost := costOf(v)
	if list, is := v.(traits.Lister); is {
		for it := list.Iterator(); cost <= costMax && it.HasNext() == types.True; {
			cost += deepCostOf(it.Next())
		}
	}
	return cost
}
