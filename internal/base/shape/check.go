package shape

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/jsontype"
)

// Loss is something in a type that JSON does not keep.
type Loss struct {
	Text string // with the remedy
	// Certain is false if the field may well be a cache, or a lock.
	Certain bool
}

// Losses returns what values of a type lose as JSON.
func Losses(t reflect.Type) []Loss {
	c := checker{seen: map[reflect.Type]bool{}}
	if err := jsontype.CheckTags(t); err != nil {
		c.lose(true, "%v", err)
	}
	c.check(t, t.Kind() == reflect.Struct)
	return c.found
}

type checker struct {
	seen  map[reflect.Type]bool
	found []Loss
}

func (c *checker) lose(certain bool, format string, args ...any) {
	c.found = append(c.found, Loss{fmt.Sprintf(format, args...), certain})
}

func (c *checker) check(t reflect.Type, top bool) {
	if t = pointee(t); c.seen[t] {
		return
	}
	c.seen[t] = true
	switch kind := t.Kind(); {
	case jsontype.EncodesItself(t):
		c.checkEmbedded(t)
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		c.check(t.Elem(), false)
	case kind == reflect.Struct:
		stored := members(t, true)
		empty := len(stored) == 0
		for f := range t.Fields() {
			switch {
			case leftOut(f), f.Name == "_":
			case f.IsExported() && !f.Anonymous && !slices.ContainsFunc(stored, func(m named) bool { return m.Name == f.Name }):
				c.lose(true, "the field %s of %s has the JSON name of another field, so neither would be stored: give each a name of its own", f.Name, t)
			case f.IsExported(), f.Anonymous && pointee(f.Type).Kind() == reflect.Struct:
				c.check(f.Type, false)
			default:
				c.lose(top && !f.Anonymous || empty && t.PkgPath() != "sync", "the field %s of %s would not be stored: its name must begin with a capital letter", f.Name, t)
			}
		}
	}
}

// checkEmbedded finds a struct that has the methods for JSON only from an embedded field. They write that field alone.
func (c *checker) checkEmbedded(t reflect.Type) {
	if t.Kind() != reflect.Struct || t.NumField() < 2 {
		return
	}
	for f := range t.Fields() {
		if !f.Anonymous || f.Type.Kind() != reflect.Struct || !jsontype.EncodesItself(f.Type) {
			continue
		}
		whole, err := encoded(reflect.New(t))
		part, _ := encoded(reflect.New(f.Type))
		if err == nil && bytes.Equal(whole, part) {
			c.lose(true, "of %s, only the embedded %s would be stored: give that field a name", t, f.Type)
		}
	}
}

func encoded(v reflect.Value) (data []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	return json.Marshal(v.Interface())
}

// Differs compares a value with what was read back. If they differ, it returns the first field in which they do.
// Times are equal if they are the same moment, and an empty list or map equals none.
func Differs(written, read any) (path string, differs bool) {
	return differ(reflect.ValueOf(written), reflect.ValueOf(read))
}

func differ(a, b reflect.Value) (path string, differs bool) {
	if !a.IsValid() || !b.IsValid() || a.Type() != b.Type() {
		return "", a.IsValid() || b.IsValid()
	}
	t := a.Type()
	switch {
	case t.Kind() == reflect.Pointer, t.Kind() == reflect.Interface:
		return differ(a.Elem(), b.Elem())
	case t == reflect.TypeFor[time.Time]() && a.CanInterface():
		return "", !a.Interface().(time.Time).Equal(b.Interface().(time.Time))
	case t.PkgPath() != "" && a.CanInterface() && jsontype.EncodesItself(t):
		return "", differEncoded(a, b)
	case t.Kind() == reflect.Struct:
		return differFields(a, b)
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array, t.Kind() == reflect.Map:
		return differElements(a, b)
	}
	return "", a.Comparable() && !a.Equal(b)
}

func differEncoded(a, b reflect.Value) bool {
	var texts [2][]byte
	for i, v := range []reflect.Value{a, b} {
		copied := reflect.New(v.Type())
		copied.Elem().Set(v)
		texts[i], _ = encoded(copied) // nil if it fails
	}
	return texts[0] == nil || !bytes.Equal(texts[0], texts[1])
}

func differFields(a, b reflect.Value) (path string, differs bool) {
	for i := range a.NumField() {
		f := a.Type().Field(i)
		if !f.IsExported() && !f.Anonymous || leftOut(f) {
			continue
		}
		if path, differs = differ(a.Field(i), b.Field(i)); differs {
			if path == "" {
				return f.Name, true
			}
			return join(f.Name, path), true
		}
	}
	return "", false
}

func differElements(a, b reflect.Value) (path string, differs bool) {
	if a.Len() != b.Len() {
		return "", true
	}
	if a.Kind() == reflect.Map {
		for each := a.MapRange(); !differs && each.Next(); {
			path, differs = differ(each.Value(), b.MapIndex(each.Key()))
		}
		return path, differs
	}
	for i := 0; !differs && i < a.Len(); i++ {
		path, differs = differ(a.Index(i), b.Index(i))
	}
	return path, differs
}

// Tagged returns the first field of the JSON, at any depth, whose tag waltz has a word, or "".
func Tagged(t reflect.Type, word string) string { return tagged(t, word, map[reflect.Type]bool{}) }

func tagged(t reflect.Type, word string, seen map[reflect.Type]bool) string {
	t = pointee(t)
	if seen[t] || jsontype.EncodesItself(t) {
		return ""
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Slice, reflect.Array, reflect.Map:
		return tagged(t.Elem(), word, seen)
	case reflect.Struct:
		for _, f := range members(t, true) {
			if slices.Contains(strings.Fields(f.Tag.Get("waltz")), word) {
				return f.Name
			}
			if below := tagged(f.Type, word, seen); below != "" {
				return join(f.Name, below)
			}
		}
	}
	return ""
}
