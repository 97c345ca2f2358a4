package shape

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/google/uuid"
)

// Exact describes a type whose values always have the same fields in JSON, and read back as they were
// written unless a text is not UTF-8. That need not be tried for each of them.
type Exact struct{ Found Found }

// Exact returns nil unless the shape's type t is such a one.
func (s *Shape) Exact(t reflect.Type) *Exact {
	if !exact(t) {
		return nil
	}
	zero, err := json.Marshal(reflect.Zero(t).Interface())
	if err != nil {
		return nil
	}
	e := &Exact{s.Scan(zero)}
	for i := range s.Fields {
		if !e.Found.Has(i) {
			return nil
		}
	}
	return e
}

// ReadsBack reports whether it is certain that the JSON of a value reads back. e may be nil.
func (e *Exact) ReadsBack(data []byte) bool {
	return e != nil && !bytes.Contains(data, []byte(`\ufffd`))
}

func exact(t reflect.Type) bool {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[uuid.UUID]():
		return true
	case encodesItself(t), decodesItself(t), t == reflect.TypeFor[json.Number]():
		return false
	case kind != reflect.Struct:
		return kind == reflect.String || kind >= reflect.Bool && kind <= reflect.Uint64
	}
	for f := range t.Fields() {
		if f.Anonymous || strings.Contains(f.Tag.Get("json"), ",") || !exact(f.Type) {
			return false
		}
	}
	return len(members(t, true)) == t.NumField()
}
