package fingerprint

import (
	"bytes"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
)

var flatTypes sync.Map // a bool for each type

// isFlat reports whether a value is a struct of plain numbers and texts, none of which might be a secret.
func isFlat(value any) bool {
	v := reflect.Indirect(reflect.ValueOf(value))
	if v.Kind() != reflect.Struct {
		return false
	}
	if flat, known := flatTypes.Load(v.Type()); known {
		return flat.(bool)
	}

	fields := fieldsOf(v.Type(), nil)
	flat := !hasOwnJSON(v.Type())
	for i, f := range fields {
		scalar := (f.of.Kind() <= reflect.Float64 || f.of.Kind() == reflect.String) && reflect.PointerTo(f.of).NumMethod() == 0
		twice := slices.ContainsFunc(fields[:i], func(other field) bool { return strings.EqualFold(other.name, f.name) })
		flat = flat && scalar && !twice && isInline(v.Type(), f.index) && !f.secret && f.protoName == "" && !looksSecret(f.name)
	}
	flatTypes.Store(v.Type(), flat)
	return flat
}

// isInline reports whether a field is reached through no embedded pointer, and no struct with its own JSON.
func isInline(t reflect.Type, index []int) bool {
	for _, i := range index[:len(index)-1] {
		if t = t.Field(i).Type; t.Kind() != reflect.Struct || hasOwnJSON(t) {
			return false
		}
	}
	return true
}

var withoutZeros = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.OmitZeroStructFields(true))

// ofFlat is like [Of], for a flat value. It need not decode the body.
func ofFlat(body []byte, value any) *Request {
	r := Type{}.Of(body, value)
	sparse, _ := jsonv2.Marshal(value, withoutZeros) // the body was written before
	if !bytes.Equal(sparse, body) {
		r.Sparse = Type{}.Of(sparse, value).Locks
	}
	return r
}
