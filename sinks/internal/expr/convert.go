package expr

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// The conversions that happen by themselves: of numbers that meet a decimal, and of a decimal that
// meets a text.

const (
	asNumbers  = "decimals are added and compared as numbers, not as texts"
	usedAsText = "a decimal is used as a text here: write string(…) if that is meant"
)

// together converts values that must have one type. If that is not possible, it leaves them as they are.
func (c *compiler) together(values []*node) []*node {
	if _, same := joinAll(values); same {
		return values
	}
	for _, conversion := range []func(*node) *node{asDecimal, asDouble, c.asText} {
		converted := xslices.Map(values, conversion)
		if _, ok := joinAll(converted); ok && slices.ContainsFunc(values, func(n *node) bool { return n.holds(DecimalType) || n.is(types.DoubleType) }) {
			return converted
		}
	}
	return values
}

// operands is together for the two sides of an operator.
func (c *compiler) operands(x ast.Expr, a, b *node) []*node {
	both := c.together([]*node{a, b})
	if (a.uuid || b.uuid) && a.is(types.StringType) && b.is(types.StringType) {
		return xslices.Map(both, inSmallLetters)
	}
	if (a.is(DecimalType) || b.is(DecimalType)) && both[0].is(types.StringType) && both[1].is(types.StringType) {
		c.warn(x, TextWarning, usedAsText)
	}
	return both
}

// asDecimal converts an integer, a literal such as 0.1, and a literal text that is a number.
func asDecimal(n *node) *node {
	text, isText := n.constant.(types.String)
	switch {
	case n.exact != nil:
		return n.exact
	case isText && ParseDecimal([]byte(text)).Valid():
		return decimalConstant(ParseDecimal([]byte(text)))
	case n.is(types.IntType):
		out := strict1(decimalOf(19, 0), n, func(v ref.Val) ref.Val {
			if large, is := v.(types.Uint); is {
				return ParseDecimal(strconv.AppendUint(nil, uint64(large), 10))
			}
			return decimalOfInt(int64(v.(types.Int)))
		})
		if d, is := out.constant.(*Decimal); is {
			return decimalConstant(d)
		}
		out.path = n.path
		return out
	}
	return n
}

// asDouble converts a literal integer.
func asDouble(n *node) *node {
	if i, is := n.constant.(types.Int); is {
		return constant(static{cel: types.DoubleType}, types.Double(i))
	}
	return n
}

// asText converts a decimal to the text that it was read from, also in lists.
func (c *compiler) asText(n *node) *node {
	switch adapter := c.env.adapter; {
	case !n.holds(DecimalType) || n.kind() == types.MapKind:
		return n
	case n.items != nil:
		return c.listOf(c.alike(xslices.Map(n.items, c.asText)))
	case n.is(DecimalType):
		out := strict1(static{cel: types.StringType}, n, func(v ref.Val) ref.Val { return v.ConvertToType(types.StringType) })
		out.path = n.path
		return out
	case n.element().is(DecimalType):
		return strict1(listOf(static{cel: types.StringType, null: n.elem.null}), n, func(list ref.Val) ref.Val {
			all, _ := elements(list)
			for i, v := range all {
				if !isNull(v) {
					all[i] = v.ConvertToType(types.StringType)
				}
			}
			return types.NewRefValList(adapter, all)
		})
	}
	return n
}

// exactly returns values with decimals in the place of doubles. It returns false unless there are doubles,
// and all are made of literals.
func exactly(values []*node) ([]*node, bool) {
	doubles := slices.DeleteFunc(slices.Clone(values), func(n *node) bool { return !n.is(types.DoubleType) })
	if len(doubles) == 0 || slices.ContainsFunc(doubles, func(n *node) bool { return n.exact == nil }) {
		return nil, false
	}
	return xslices.Map(values, func(n *node) *node {
		if n.is(types.DoubleType) {
			return n.exact
		}
		return n
	}), true
}

var floatLiteral = regexp.MustCompile(`^-?\d*\.?\d+([eE][-+]?\d+)?`)

// exactLiteral returns a literal as a decimal, with all the digits that it has at the beginning of source.
// It returns nil if that is no valid decimal.
func exactLiteral(f float64, source string) *node {
	text := floatLiteral.FindString(source)
	if written, err := strconv.ParseFloat(text, 64); err == nil && written == -f && f != 0 {
		text = "-" + text
	} else if err != nil || written != f {
		text = strconv.FormatFloat(f, 'g', -1, 64)
	}
	if d := ParseDecimal([]byte(text)); d.Valid() {
		return decimalConstant(d)
	}
	return nil
}

// inSmallLetters converts a text that is compared with a UUID.
func inSmallLetters(n *node) *node {
	out := strict1(n.static, n, func(v ref.Val) ref.Val { return types.String(strings.ToLower(string(v.(types.String)))) })
	out.path = n.path
	return out
}

// joinsLiteral reports whether an expression joins values with a literal text, as "EUR " + d.price does. Nobody means a sum there.
func joinsLiteral(x ast.Expr) bool {
	if x.Kind() == ast.LiteralKind {
		return x.AsLiteral().Type() == types.StringType
	}
	return x.Kind() == ast.CallKind && x.AsCall().FunctionName() == operators.Add && slices.ContainsFunc(x.AsCall().Args(), joinsLiteral)
}
