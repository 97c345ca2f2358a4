package rowtype

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// nullType describes a struct with a value and the field Valid, such as sql.NullTime, sql.Null[T],
// uuid.NullUUID or pgtype.Text. Its members are indexes of fields.
type nullType struct {
	value, valid []int
	infinity     []int // of the times of pgtype; nil for other types
}

// nullTypeOf also finds a type that only embeds such a struct.
func nullTypeOf(t reflect.Type) (n nullType, is bool) {
	var above []int
	for t.Kind() == reflect.Struct && t.NumField() == 1 && t.Field(0).Anonymous {
		above = append(above, 0)
		t = t.Field(0).Type
	}
	if t.Kind() != reflect.Struct {
		return n, false
	}
	for f := range t.Fields() {
		index := slices.Concat(above, f.Index)
		switch {
		case f.Name == "Valid" && f.Type.Kind() == reflect.Bool:
			n.valid = index
		case f.Name == "InfinityModifier":
			n.infinity = index
		case f.IsExported() && n.value == nil:
			n.value = index
		default:
			return n, false
		}
	}
	return n, n.value != nil && n.valid != nil
}

// meantForNull reports whether database/sql would write NULL for some values of a struct.
func meantForNull(t reflect.Type) bool {
	_, is := nullTypeOf(t)
	return is && reflect.PointerTo(t).Implements(reflect.TypeFor[driver.Valuer]())
}

// nullCodecOf is like codecOf, for a field with the tag null. Its column is the same as for a
// pointer to the inner value.
func nullCodecOf(t reflect.Type, stated string, indexed bool) (codec, error) {
	n, is := nullTypeOf(t)
	if !is {
		return codec{}, fmt.Errorf("the tag null is for a struct with a value and the field Valid, such as sql.NullTime, and not for a %s: a pointer can be null without it", t)
	}
	inner, err := codecOf(t.FieldByIndex(n.value).Type, stated, indexed)
	c := inner
	c.column.Null = true
	c.get = func(v reflect.Value, t *schema.Type) (schema.Value, error) {
		switch {
		case !v.FieldByIndex(n.valid).Bool():
			return schema.Null, nil
		case n.infinity != nil && !v.FieldByIndex(n.infinity).IsZero():
			return schema.Value{}, errors.New("the time is not finite")
		}
		return inner.get(v.FieldByIndex(n.value), t)
	}
	c.set = func(v reflect.Value, to schema.Value, t *schema.Type) error {
		if to.Null {
			return nil
		}
		v.FieldByIndex(n.valid).SetBool(true)
		return inner.set(v.FieldByIndex(n.value), to, t)
	}
	return c, err
}
