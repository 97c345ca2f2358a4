package fingerprint

import (
	"reflect"
	"slices"
	"sync"
)

var flatTypes sync.Map // a bool for each type

// isFlat reports whether a value is a struct of numbers and texts, none of which is zero or might be a secret. Its
// fingerprint then follows from its JSON alone.
func isFlat(value any) bool {
	v := reflect.Indirect(reflect.ValueOf(value))
	if v.Kind() != reflect.Struct {
		return false
	}
	flat, known := flatTypes.Load(v.Type())
	if !known {
		flat = !hasOwnJSON(v.Type()) && !slices.ContainsFunc(fieldsOf(v.Type(), nil), needsStripping)
		flatTypes.Store(v.Type(), flat)
	}

	for i := range v.NumField() {
		if v.Field(i).IsZero() {
			return false
		}
	}
	return flat.(bool)
}

func needsStripping(f field) bool {
	scalar := f.of.Kind() <= reflect.Float64 || f.of.Kind() == reflect.String
	return !scalar || len(f.index) > 1 || f.secret || f.protoName != "" || looksSecret(f.name) || hasOwnJSON(f.of)
}
