// Package plain finds the types whose values can be shared, because nobody can change them through a copy.
package plain

import (
	"reflect"
	"time"
)

// Is reports whether values of a type can be copied by an assignment.
func Is(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return false
	case reflect.Array:
		return Is(t.Elem())
	case reflect.Struct:
		if t == reflect.TypeFor[time.Time]() {
			return true // its pointer is to a time zone, which never changes
		}
		for f := range t.Fields() {
			if !Is(f.Type) {
				return false
			}
		}
	}
	return true
}
