package yamlfile

import (
	"reflect"
	"strings"
)

// Field is a declared key of a mapping.
type Field struct {
	Key     string
	Doc     string
	Default string
	Values  []string
	Need    bool
	Type    reflect.Type
	Index   []int
}

// Fields returns the keys that a struct declares, in their order. Those of an embedded struct
// belong to the struct around it, except for keys that it declares itself.
func Fields(t reflect.Type) []Field {
	var fields []Field
	own := map[string]bool{}
	for i := range t.NumField() {
		own[t.Field(i).Tag.Get("key")] = true
	}
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Anonymous {
			for _, inner := range Fields(f.Type) {
				if !own[inner.Key] {
					inner.Index = append([]int{i}, inner.Index...)
					fields = append(fields, inner)
				}
			}
			continue
		}
		if f.Tag.Get("key") == "" {
			continue
		}
		field := Field{
			Key: f.Tag.Get("key"), Doc: f.Tag.Get("doc"), Default: f.Tag.Get("default"), Need: f.Tag.Get("need") != "",
			Type: f.Type, Index: []int{i},
		}
		if values := f.Tag.Get("values"); values != "" {
			field.Values = strings.Split(values, ",")
		}
		fields = append(fields, field)
	}
	return fields
}

// Short returns the key whose value may stand in place of the whole mapping, or "".
func Short(t reflect.Type) string {
	if f, has := t.FieldByName("_"); has {
		return f.Tag.Get("short")
	}
	return ""
}
