package expr

import (
	"errors"
	"reflect"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// Object is a record, as expressions see it. Its values are in the order of the schema's
// fields. Fields that no expression reads are nil.
type Object struct {
	of     *record
	values []ref.Val
}

var errConvert = errors.New("the value can't be converted")

// ConvertToNative implements [ref.Val].
func (o *Object) ConvertToNative(reflect.Type) (any, error) { return nil, errConvert }

// ConvertToType implements [ref.Val].
func (o *Object) ConvertToType(ref.Type) ref.Val { return types.WrapErr(errConvert) }

// Equal implements [ref.Val]. It compares the fields that are filled.
func (o *Object) Equal(other ref.Val) ref.Val {
	p, is := other.(*Object)
	return types.Bool(is && o.of == p.of && slices.EqualFunc(o.values, p.values, func(a, b ref.Val) bool { return a == nil || equal(a, b) }))
}

// Type implements [ref.Val].
func (o *Object) Type() ref.Type { return o.of.typ }

// Value implements [ref.Val].
func (o *Object) Value() any { return o }
