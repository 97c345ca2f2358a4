package expr

import (
	"math"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// What only the fields of protobuf messages have: defaults, maps and unsigned integers.

// zero returns the default of a field that does not declare one.
func (e *Env) zero(t *schema.Type) ref.Val {
	switch {
	case t.Enum:
		return types.String(t.Values[0])
	case t.Kind == schema.List:
		return types.NewRefValList(e.adapter, nil)
	}
	return map[schema.Kind]ref.Val{
		schema.Int64: types.IntZero, schema.Int32: types.IntZero, schema.Float64: types.Double(0), schema.Bool: types.False,
		schema.Text: types.String(""), schema.Bytes: types.Bytes(nil), schema.JSON: types.String("{}"),
	}[t.Kind]
}

// orDefault returns a field that has its declared default where it is not set.
func (c *compiler) orDefault(field *node) *node {
	if field.field.Default == nil || slices.Contains(c.notNull, field.path) {
		return field
	}
	c.correct("a protobuf field that is not set has its declared default")

	declared, _ := scalar(field.field, []byte(*field.field.Default))
	n := &node{static: field.static, field: field.field, eval: func(v *Values) ref.Val {
		if value := field.eval(v); !isNull(value) {
			return value
		}
		return declared
	}}
	n.null = false
	return n
}

// correct notes a result that has changed after 0.9.0. Such a text is in the fingerprint, so it must never change.
func (c *compiler) correct(text string) {
	c.corrected = append(c.corrected, text)
	c.env.corrected[text] = true
}

// A field that is a map has its JSON as its value, which a column can hold. It becomes a map where one is needed.

func (n *node) isMapField() bool { return n.field != nil && n.field.Map != nil }

// asMap converts a field that is a map, and leaves all else as it is.
func (e *Env) asMap(n *node) *node {
	if !n.isMapField() {
		return n
	}
	t := n.field.Map
	elem := e.ofField(&t.Value)
	return &node{static: static{cel: types.NewMapType(scalars[t.Key.Kind], elem.cel), elem: &elem}, eval: func(v *Values) ref.Val {
		value := n.eval(v)
		text, is := value.(types.String)
		if !is {
			return value
		}
		if v.maps == nil {
			v.maps = map[*schema.Map]decodedMap{}
		}
		if v.maps[t].text != text {
			v.maps[t] = decodedMap{text, e.NewDecoder().entries(t, text)}
		}
		return v.maps[t].entries
	}}
}

// decodedMap is the last value of a map, so that a loop does not decode it for each key.
type decodedMap struct {
	text    types.String
	entries ref.Val
}

func (d *Decoder) entries(t *schema.Map, text types.String) ref.Val {
	d.buf.WriteString(string(text))
	if _, err := d.json.ReadToken(); err != nil {
		return types.WrapErr(err)
	}
	all := map[ref.Val]ref.Val{}
	for d.json.PeekKind() == '"' {
		key, err := d.value(&t.Key, "key")
		if err != nil {
			return types.WrapErr(err)
		}
		if all[key], err = d.value(&t.Value, "value"); err != nil {
			return types.WrapErr(err)
		}
	}
	return types.NewRefValMap(d.env.adapter, all)
}

// keysOf returns the sorted keys of a field that is a map.
func (e *Env) keysOf(field *node) *node {
	return strict1(listOf(e.ofField(&field.field.Map.Key)), e.asMap(field), func(entries ref.Val) ref.Val {
		keys, _ := elements(entries)
		return types.NewRefValList(e.adapter, keys)
	})
}

// A uint64 has the type int, like all integers. Its value is a [types.Uint] only if it is above the largest int64.

func ofUnsigned(n uint64) ref.Val {
	if n > math.MaxInt64 {
		return types.Uint(n)
	}
	return types.Int(n)
}

// onIntegers applies an operator to two integers. If one is above the largest int64, neither may be negative.
func onIntegers(operator func(x, y ref.Val) ref.Val) func(x, y ref.Val) ref.Val {
	return func(x, y ref.Val) ref.Val {
		if x.Type() == types.IntType && y.Type() == types.IntType {
			return operator(x, y)
		}
		x, y = x.ConvertToType(types.UintType), y.ConvertToType(types.UintType)
		if types.IsError(x) || types.IsError(y) {
			return types.NewErr("integer overflow")
		}
		out := operator(x, y)
		if n, is := out.(types.Uint); is {
			return ofUnsigned(uint64(n))
		}
		return out
	}
}
