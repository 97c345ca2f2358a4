package rowtype

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// codec converts between a Go value and the value of a column. The values that it gets are addressable.
type codec struct {
	column     schema.Type
	structured bool   // the column has JSON
	inner      string // the fields of that JSON
	mayDrop    bool   // that JSON may omit exported fields
	get        func(v reflect.Value, t *schema.Type) (schema.Value, error)
	set        func(v reflect.Value, to schema.Value, t *schema.Type) error
}

func isUUID(t reflect.Type) bool {
	return t.Kind() == reflect.Array && t.ConvertibleTo(reflect.TypeFor[uuid.UUID]())
}

func hasText(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[encoding.TextMarshaler]()) && p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// isScalar reports whether a struct takes one column.
func isScalar(t reflect.Type) bool {
	for f := range t.Fields() {
		if f.Anonymous && t.NumField() > 1 && hasText(f.Type) { // the methods are those of this field alone
			return false
		}
	}
	return hasText(t)
}

// codecOf returns the codec of a Go type. stated is the type of the column, or "". A column that is indexed gets a length.
func codecOf(t reflect.Type, stated string, indexed bool) (codec, error) {
	if t.Kind() == reflect.Pointer {
		c, err := codecOf(t.Elem(), stated, indexed)
		return nullable(c), err
	}
	c, others, err := plainCodec(t)
	if err != nil {
		return c, err
	}
	if stated != "" {
		want, err := schema.Parse(stated)
		if err != nil {
			return c, err
		}
		if want.Null {
			return c, fmt.Errorf("a %s can't have a column of the type %s; for null, use a pointer", t, stated)
		}
		if want.Kind != c.column.Kind && !slices.Contains(others, want.Kind) {
			return c, fmt.Errorf("a %s can't have a column of the type %s: change one of the two types", t, stated)
		}
		c.column = want
	}
	if indexed && c.column.Length == 0 && (c.column.Kind == schema.Text || c.column.Kind == schema.Bytes) {
		c.column.Length = sqltable.KeyLength
	}
	if indexed && c.column.Length > indexedMax {
		return c, fmt.Errorf("MySQL takes at most %d characters in a key or an index", indexedMax)
	}
	return c, nil
}

const indexedMax = 768

// plainCodec returns the codec of a type that is no pointer, and the other kinds of columns that it can have.
func plainCodec(t reflect.Type) (c codec, others []schema.Kind, _ error) {
	is := func(kind schema.Kind) schema.Type { return schema.Type{Kind: kind} }
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return codec{column: is(schema.Timestamp), get: getTime, set: setTime}, []schema.Kind{schema.Date}, nil
	case isUUID(t):
		return codec{column: is(schema.UUID), get: getUUID, set: setUUID}, nil, nil
	case kind == reflect.Bool:
		return codec{column: is(schema.Bool), get: getBool, set: setBool}, nil, nil
	case kind == reflect.Int8, kind == reflect.Int16, kind == reflect.Int32, kind == reflect.Uint8, kind == reflect.Uint16:
		return codec{column: is(schema.Int32), get: getInt, set: setInt}, []schema.Kind{schema.Int64}, nil
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return codec{column: is(schema.Int64), get: getInt, set: setInt}, []schema.Kind{schema.Int32}, nil
	case kind == reflect.Float32, kind == reflect.Float64:
		return codec{column: is(schema.Float64), get: getFloat, set: setFloat}, nil, nil
	case kind == reflect.String:
		return codec{column: is(schema.Text), get: getString, set: setString}, []schema.Kind{schema.Decimal}, nil
	case hasText(t) && (kind != reflect.Struct || isScalar(t)):
		return withoutLocalZone(codec{column: is(schema.Text), get: getText, set: setText}, t), []schema.Kind{schema.Decimal}, nil
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return codec{column: is(schema.Bytes), get: getBytes, set: setBytes}, nil, nil
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map, kind == reflect.Struct:
		if losses := shape.Losses(t); len(losses) > 0 {
			return c, nil, errors.New(losses[0].Text)
		}
		// It is a text, because the JSON types of PostgreSQL and MySQL don't give back what they got.
		c = codec{column: is(schema.Text), structured: true, inner: innerOf(t), mayDrop: shape.MayDrop(t), get: getJSON, set: setJSON}
		return withoutLocalZone(c, t), nil, nil
	}
	return c, nil, fmt.Errorf("no column can have a %s", t)
}

func innerOf(t reflect.Type) string {
	all := xslices.Map(shape.Of(t, true).Fields, func(f shape.Field) string { return f.Path + ":" + f.Type })
	slices.Sort(all)
	return shape.TypeName(t) + " {" + strings.Join(all, " ") + "}"
}

func nullable(c codec) codec {
	get, set := c.get, c.set
	c.column.Null = true
	c.get = func(v reflect.Value, t *schema.Type) (schema.Value, error) {
		if v.IsNil() {
			return schema.Null, nil
		}
		return get(v.Elem(), t)
	}
	c.set = func(v reflect.Value, to schema.Value, t *schema.Type) error {
		if to.Null {
			return nil
		}
		v.Set(reflect.New(v.Type().Elem()))
		return set(v.Elem(), to, t)
	}
	return c
}

const day = 24 * 60 * 60

func getTime(v reflect.Value, t *schema.Type) (schema.Value, error) {
	at := v.Addr().Interface().(*time.Time).UTC()
	switch {
	case at.Year() < 1 || at.Year() > 9999:
		return schema.Value{}, errors.New("the time is not in the years 1 to 9999")
	case t.Kind == schema.Timestamp:
		return schema.Value{Int: at.UnixMicro()}, nil
	case at.Unix()%day != 0 || at.Nanosecond() != 0:
		return schema.Value{}, errors.New("a date must be midnight in UTC")
	}
	return schema.Value{Int: at.Unix() / day}, nil
}

func setTime(v reflect.Value, to schema.Value, t *schema.Type) error {
	at := time.UnixMicro(to.Int)
	if t.Kind == schema.Date {
		at = time.Unix(to.Int*day, 0)
	}
	*v.Addr().Interface().(*time.Time) = at.UTC()
	return nil
}

func getUUID(v reflect.Value, _ *schema.Type) (schema.Value, error) {
	return schema.Value{Text: uuid.UUID(v.Bytes()).String()}, nil
}

func setUUID(v reflect.Value, to schema.Value, _ *schema.Type) error {
	id, err := uuid.Parse(to.Text)
	copy(v.Bytes(), id[:])
	return err
}

func getBool(v reflect.Value, _ *schema.Type) (schema.Value, error) {
	if v.Bool() {
		return schema.Value{Int: 1}, nil
	}
	return schema.Value{}, nil
}

func setBool(v reflect.Value, to schema.Value, _ *schema.Type) error {
	v.SetBool(to.Int != 0)
	return nil
}

func getInt(v reflect.Value, t *schema.Type) (schema.Value, error) {
	var n int64
	fits := true
	if v.CanInt() {
		n = v.Int()
	} else {
		n, fits = int64(v.Uint()), v.Uint() <= math.MaxInt64
	}
	if !fits || t.Kind == schema.Int32 && n != int64(int32(n)) {
		return schema.Value{}, fmt.Errorf("the number does not fit into %s", t.Kind)
	}
	return schema.Value{Int: n}, nil
}

func setInt(v reflect.Value, to schema.Value, _ *schema.Type) error {
	switch {
	case v.CanInt() && !v.OverflowInt(to.Int):
		v.SetInt(to.Int)
	case v.CanUint() && to.Int >= 0 && !v.OverflowUint(uint64(to.Int)):
		v.SetUint(uint64(to.Int))
	default:
		return fmt.Errorf("the number does not fit into %s", v.Type())
	}
	return nil
}

func getFloat(v reflect.Value, _ *schema.Type) (schema.Value, error) {
	switch f := v.Float(); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return schema.Value{}, errors.New("the number is not finite")
	case f == 0: // not all databases keep its sign
		return schema.Value{}, nil
	default:
		return schema.Value{Int: int64(math.Float64bits(f))}, nil
	}
}

func setFloat(v reflect.Value, to schema.Value, _ *schema.Type) error {
	v.SetFloat(to.Float())
	return nil
}

func ofText(text string, t *schema.Type) (schema.Value, error) {
	if !utf8.ValidString(text) {
		return schema.Value{}, errors.New("the text is not UTF-8")
	}
	if text == "" && t.Kind == schema.Decimal { // in a new row
		return schema.Value{}, nil
	}
	return schema.ParseValue(text, t)
}

func getString(v reflect.Value, t *schema.Type) (schema.Value, error) { return ofText(v.String(), t) }

func setString(v reflect.Value, to schema.Value, t *schema.Type) error {
	v.SetString(to.Format(t))
	return nil
}

func getText(v reflect.Value, t *schema.Type) (schema.Value, error) {
	text, err := v.Addr().Interface().(encoding.TextMarshaler).MarshalText()
	if err != nil {
		return schema.Value{}, err
	}
	value, err := ofText(string(text), t)
	if err != nil {
		return value, err
	}
	return value, setText(reflect.New(v.Type()).Elem(), value, t) // it must read back
}

func setText(v reflect.Value, to schema.Value, t *schema.Type) error {
	return v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(to.Format(t)))
}

func getBytes(v reflect.Value, t *schema.Type) (schema.Value, error) {
	if t.Length > 0 && v.Len() > t.Length {
		return schema.Value{}, fmt.Errorf("the value has more than %d bytes", t.Length)
	}
	return schema.Value{Text: string(v.Bytes())}, nil
}

func setBytes(v reflect.Value, to schema.Value, _ *schema.Type) error {
	if to.Text != "" {
		v.SetBytes([]byte(to.Text))
	}
	return nil
}

func getJSON(v reflect.Value, t *schema.Type) (schema.Value, error) {
	if isPlainList(v) && v.IsNil() {
		return ofText("null", t)
	}
	text, err := json.Marshal(v.Addr().Interface())
	if err != nil {
		return schema.Value{}, err
	}
	back := reflect.New(v.Type())
	if err := json.Unmarshal(text, back.Interface()); err != nil {
		return schema.Value{}, err
	}
	if _, differs := shape.Differs(v.Addr().Interface(), back.Interface()); differs {
		return schema.Value{}, errors.New("the value would not read back as it was written")
	}
	return ofText(string(text), t)
}

func setJSON(v reflect.Value, to schema.Value, _ *schema.Type) error {
	if isPlainList(v) && to.Text == "null" {
		v.SetZero()
		return nil
	}
	return json.Unmarshal([]byte(to.Text), v.Addr().Interface())
}

// isPlainList reports whether a value is a slice whose type has no name, and so no methods. Most such lists are nil, which needs no encoder.
func isPlainList(v reflect.Value) bool { return v.Kind() == reflect.Slice && v.Type().Name() == "" }
