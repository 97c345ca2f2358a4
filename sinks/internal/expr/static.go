package expr

import (
	"slices"

	"cel.dev/cel-go/common/types"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// static is what is known of a value before the sink runs.
type static struct {
	cel           *types.Type
	null          bool    // it may be null
	uuid          bool    // a text that is a UUID, in the case in which it was written
	digits, scale int     // of a decimal: at most so many in all, and after the point
	elem          *static // the elements of a list, or the values of a map; nil if there are none

	values []string // of an enum, or of a text that lists them
}

var scalars = map[schema.Kind]*types.Type{
	schema.Int64: types.IntType, schema.Int32: types.IntType, schema.Bool: types.BoolType, schema.Text: types.StringType,
	schema.Bytes: types.BytesType, schema.Decimal: DecimalType, schema.UUID: types.StringType, schema.JSON: types.StringType,
	schema.Float64: types.DoubleType, schema.Date: DateType, schema.Timestamp: types.TimestampType,
}

// kindOf returns the kind of column for a type, or 0 if there is none.
func kindOf(t *types.Type) schema.Kind {
	kinds := []schema.Kind{schema.Int64, schema.Text, schema.Bool, schema.Float64, schema.Decimal, schema.Date, schema.Timestamp, schema.Bytes}
	return xslices.Find(kinds, func(kind schema.Kind) bool { return t.IsExactType(scalars[kind]) })
}

// ofField returns the type of a field.
func (e *Env) ofField(t *schema.Type) static {
	s := static{cel: scalars[t.Kind], uuid: t.Kind == schema.UUID, digits: t.Digits, scale: t.Scale}
	switch t.Kind {
	case schema.Text:
		s.values = t.Values
	case schema.List:
		s = listOf(e.ofField(t.Elem))
	case schema.Record:
		s.cel = e.provider.records[t.Name].typ
	}
	s.null = t.Null
	return s
}

func listOf(elem static) static { return static{cel: types.NewListType(elem.cel), elem: &elem} }

// decimalOf returns a decimal type with so many digits before and after the point.
func decimalOf(whole, scale int) static {
	return static{cel: DecimalType, digits: whole + scale, scale: scale}
}

func (s static) kind() types.Kind      { return s.cel.Kind() }
func (s static) is(t *types.Type) bool { return s.cel.IsExactType(t) }
func (s static) whole() int            { return s.digits - s.scale }

// element returns the type of the elements of a list, or of the values of a map.
func (s static) element() static {
	if s.elem == nil {
		return static{cel: types.DynType}
	}
	return *s.elem
}

// holds reports whether the value is of a type, or is a list or map with such values.
func (s static) holds(t *types.Type) bool { return s.is(t) || s.elem != nil && s.elem.holds(t) }

// String returns the name of the type, for messages.
func (s static) String() string {
	name := s.cel.String()
	switch s.kind() {
	case types.NullTypeKind:
		return "null"
	case types.TimestampKind:
		name = "timestamp"
	case types.DurationKind:
		name = "duration"
	}
	if s.null {
		name += " or null"
	}
	return name
}

// join returns a type that has the values of both, and false if there is none.
func join(a, b static) (static, bool) {
	null := a.null || b.null
	switch {
	case a.kind() == types.NullTypeKind, b.kind() == types.DynKind:
		a = b
	case b.kind() == types.NullTypeKind, a.kind() == types.DynKind:
	case a.kind() != b.kind() || a.cel.TypeName() != b.cel.TypeName():
		return a, false
	case a.is(DecimalType):
		a = decimalOf(max(a.whole(), b.whole()), max(a.scale, b.scale))
	case a.elem == nil:
		b.uuid = a.uuid && b.uuid
		if !slices.Equal(a.values, b.values) {
			b.values = nil
		}
		a = b
	case b.elem != nil:
		elem, ok := join(*a.elem, *b.elem)
		if !ok {
			return a, false
		}
		if a.elem = &elem; a.kind() == types.ListKind {
			a = listOf(elem)
		}
	}
	a.null = null
	return a, true
}

// match reports whether a value fits the parameter of a function. It notes in bound what the
// parameter's type variables stand for.
func match(param *types.Type, arg static, bound map[string]static) bool {
	switch {
	case param.Kind() == types.TypeParamKind:
		if before, has := bound[param.TypeName()]; has {
			_, ok := join(before, arg)
			return ok
		}
		bound[param.TypeName()] = arg
		return true
	case param.Kind() == types.DynKind || arg.kind() == types.DynKind:
		return true
	case param.Kind() != arg.kind() || param.TypeName() != arg.cel.TypeName():
		return false
	case param.Kind() == types.ListKind:
		return match(param.Parameters()[0], arg.element(), bound)
	case param.Kind() == types.MapKind:
		return match(param.Parameters()[0], static{cel: arg.cel.Parameters()[0]}, bound) && match(param.Parameters()[1], arg.element(), bound)
	}
	return true
}

// resultOf returns the result of a function, with its type variables filled in.
func resultOf(t *types.Type, bound map[string]static) static {
	switch t.Kind() {
	case types.TypeParamKind:
		if s, has := bound[t.TypeName()]; has {
			return s
		}
		return static{cel: types.DynType}
	case types.ListKind:
		return listOf(resultOf(t.Parameters()[0], bound))
	}
	return static{cel: t}
}
