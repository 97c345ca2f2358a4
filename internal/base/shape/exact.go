package shape

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"
	"uuid"

	googleuuid "github.com/google/uuid"

	"github.com/waltz-log/waltz/internal/base/jsontype"
)

// Exact describes a type whose values read back from JSON as they were written, unless a string is
// not UTF-8 or a time is not in UTC. So a copy can take the place of decoding.
type Exact struct {
	shape *Shape
	parts *parts
	found *Found // nil if the fields in JSON depend on the value
}

// parts says where a type has times, pointers and slices. It is nil if there are none.
type parts struct {
	isTime bool
	elem   *parts // of a pointer or a slice
	fields []fieldParts
}

type fieldParts struct {
	index int
	*parts
}

// Exact returns nil unless the shape's type t is such a one.
func (s *Shape) Exact(t reflect.Type) *Exact {
	p, exact := partsOf(t, nil)
	if !exact || p != nil && t.Kind() != reflect.Struct {
		return nil
	}
	zero, err := json.Marshal(reflect.Zero(t).Interface())
	if err != nil {
		return nil
	}
	found := s.Scan(zero)
	e := &Exact{shape: s, parts: p, found: &found}
	for i := range s.Fields {
		if !found.Has(i) {
			e.found = nil
		}
	}
	return e
}

// ReadBack returns what decoding and scanning a value's JSON would give. It returns false if the
// caller must decode the JSON instead. e may be nil.
func (e *Exact) ReadBack(value any, data []byte) (read any, _ Found, certain bool) {
	if e == nil || HasReplacement(data) {
		return nil, Found{}, false
	}
	if read, certain = e.Copy(value); !certain {
		return nil, Found{}, false
	}
	if e.found != nil {
		return read, *e.found, len(e.found.Unknown) == 0
	}
	found := e.shape.Scan(data)
	return read, found, len(found.Unknown) == 0
}

// HasReplacement reports whether JSON has U+FFFD, which encoding/json writes for a byte that is not UTF-8.
func HasReplacement(data []byte) bool {
	return bytes.Contains(data, []byte("\ufffd")) || bytes.Contains(data, []byte(`\ufffd`))
}

// Copy returns a value that shares nothing changeable with the given one. It returns false if a
// time is not in UTC.
func (e *Exact) Copy(value any) (any, bool) {
	if e.parts == nil {
		return value, true
	}
	copied := copyOf(reflect.ValueOf(value))
	inUTC := e.parts.detach(copied)
	return copied.Interface(), inUTC
}

// detach replaces the pointers and slices of an addressable value with copies.
func (p *parts) detach(v reflect.Value) (inUTC bool) {
	switch {
	case p == nil:
		return true
	case p.isTime:
		at := *v.Addr().Interface().(*time.Time)
		// If a program has set time.Local to UTC, its times count as local, and decoding replaces their zone.
		return at.Location() == time.UTC && time.Local != time.UTC
	case v.Kind() == reflect.Struct:
		return !slices.ContainsFunc(p.fields, func(f fieldParts) bool { return !f.detach(v.Field(f.index)) })
	case v.IsNil():
		return true
	case v.Kind() == reflect.Pointer:
		v.Set(copyOf(v.Elem()).Addr())
		return p.elem.detach(v.Elem())
	}
	copied := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
	reflect.Copy(copied, v)
	v.Set(copied)
	for i := 0; p.elem != nil && i < v.Len(); i++ {
		if !p.elem.detach(v.Index(i)) {
			return false
		}
	}
	return true
}

// partsOf returns false unless a type is exact. outer has the types that contain it.
func partsOf(t reflect.Type, outer []reflect.Type) (_ *parts, exact bool) {
	kind := t.Kind()
	switch {
	case t == reflect.TypeFor[uuid.UUID](), t == reflect.TypeFor[googleuuid.UUID]():
		return nil, true
	case t == reflect.TypeFor[time.Time]():
		return &parts{isTime: true}, true
	case slices.Contains(outer, t):
		return nil, false
	case kind == reflect.Pointer:
		if below := t.Elem().Kind(); below == reflect.Pointer || below == reflect.Slice { // a pointer to nil would read back as nil
			return nil, false
		}
		elem, exact := partsOf(t.Elem(), append(outer, t))
		return &parts{elem: elem}, exact && t.Name() == ""
	case jsontype.EncodesItself(t), jsontype.DecodesItself(t), t == reflect.TypeFor[json.Number]():
		return nil, false
	case kind == reflect.Slice:
		elem, exact := partsOf(t.Elem(), append(outer, t))
		return &parts{elem: elem}, exact
	case kind == reflect.Struct:
		return partsOfStruct(t, append(outer, t))
	}
	return nil, kind == reflect.String || kind >= reflect.Bool && kind <= reflect.Uint64
}

func partsOfStruct(t reflect.Type, outer []reflect.Type) (_ *parts, exact bool) {
	var fields []fieldParts
	stored := 0
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		_, options, _ := strings.Cut(tag, ",")
		harmless := options == "" || options == "omitempty" && f.Type.Kind() != reflect.Slice // an empty slice would become nil
		below, exact := partsOf(f.Type, outer)
		switch {
		case !exact, !f.IsExported(), !harmless:
			return nil, false
		case !f.Anonymous:
			stored++
		case f.Type.Kind() == reflect.Struct && tag == "" && !jsontype.EncodesItself(f.Type):
			stored += len(members(f.Type, true))
		default:
			return nil, false
		}
		if below != nil {
			fields = append(fields, fieldParts{f.Index[0], below})
		}
	}
	exact = len(members(t, true)) == stored // otherwise a field is omitted, or hidden by another
	if fields == nil {
		return nil, exact
	}
	return &parts{fields: fields}, exact
}
