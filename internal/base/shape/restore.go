package shape

import (
	"reflect"
	"time"
	"unsafe"

	"github.com/waltz-log/waltz/internal/base/jsontype"
)

// Restore returns the value that was read back, plus what was set in the written value and has not
// come back: a field with the tag `json:"-"`, one that a MarshalJSON method omits or redacts, or an
// empty list under omitempty. It also returns the paths of these fields. If there are none, nothing
// was dropped. Neither argument is changed.
func Restore(written, read any) (restored any, paths []string) {
	r := restorer{everything: true}
	return r.run(written, read), r.paths
}

// Dropped is like [Restore], but returns only the paths. It skips unexported fields, which are
// usually caches, and an empty list equals none.
func Dropped(written, read any) []string {
	var r restorer
	r.run(written, read)
	return r.paths
}

type restorer struct {
	everything bool
	paths      []string
	names      []string         // of the fields above the current value
	visited    map[uintptr]bool // pointers in the value that was read, which may have cycles
}

func (r *restorer) run(written, read any) any {
	if restored, changed := r.value(reflect.ValueOf(written), reflect.ValueOf(read)); changed {
		return restored.Interface()
	}
	return read
}

// take records that the current value was dropped.
func (r *restorer) take(written reflect.Value) (reflect.Value, bool) {
	path := ""
	for _, name := range r.names {
		path = join(path, name)
	}
	if len(r.paths) == 0 || r.paths[len(r.paths)-1] != path {
		r.paths = append(r.paths, path)
	}
	return written, true
}

// value returns a copy of read with what it lacks. It returns false if read lacks nothing.
func (r *restorer) value(written, read reflect.Value) (_ reflect.Value, changed bool) {
	if !written.IsValid() || !read.IsValid() || written.Type() != read.Type() || written.IsZero() {
		return read, false
	}
	t := written.Type()
	switch {
	case t == reflect.TypeFor[time.Time]():
		if read.Interface().(time.Time).IsZero() && !written.Interface().(time.Time).IsZero() {
			return r.take(written)
		}
		return read, false
	case !jsontype.EncodesItself(t):
		return r.contents(written, read)
	case redacts(t):
		return r.take(written)
	case t.Kind() <= reflect.Complex128: // a number may be rounded to zero
		return read, false
	}
	// Such a type may have several forms of one value, such as 1.00 and 1. Parts of two forms don't
	// fit together, which shows in their JSON.
	before := len(r.paths)
	restored, changed := r.contents(written, read)
	if changed && differEncoded(restored, read) {
		r.paths = r.paths[:before]
		return read, false
	}
	return restored, changed
}

func (r *restorer) contents(written, read reflect.Value) (_ reflect.Value, changed bool) {
	kind := written.Kind()
	switch {
	case kind == reflect.Struct:
		return r.fields(written, read)
	case (kind == reflect.Slice || kind == reflect.Map) && written.Len() == 0 && !r.everything:
		return read, false
	case read.IsZero() && kind != reflect.Array:
		return r.take(written)
	case kind == reflect.Interface:
		return r.value(written.Elem(), read.Elem())
	case kind == reflect.Pointer:
		return r.pointer(written, read)
	case kind == reflect.Map:
		return r.entries(written, read)
	case kind == reflect.Slice, kind == reflect.Array:
		return r.elements(written, read)
	}
	return read, false
}

func (r *restorer) pointer(written, read reflect.Value) (_ reflect.Value, changed bool) {
	if written.Pointer() == read.Pointer() || r.visited[read.Pointer()] {
		return read, false
	}
	if r.visited == nil {
		r.visited = map[uintptr]bool{}
	}
	r.visited[read.Pointer()] = true
	restored, changed := r.value(written.Elem(), read.Elem())
	if !changed {
		return read, false
	}
	return copyOf(restored).Addr().Convert(read.Type()), true
}

func (r *restorer) fields(written, read reflect.Value) (_ reflect.Value, changed bool) {
	if written.Type().Field(0).Type.Name() == "MessageState" {
		return read, false // a protobuf message, whose hidden fields are caches
	}
	if !written.CanAddr() {
		written = copyOf(written)
	}
	read = copyOf(read)
	for i := range written.NumField() {
		f := written.Type().Field(i)
		if r.skips(f, fieldOf(read, i)) {
			continue
		}
		r.names = append(r.names, f.Name)
		if restored, lacked := r.value(fieldOf(written, i), fieldOf(read, i)); lacked {
			fieldOf(read, i).Set(restored)
			changed = true
		}
		r.names = r.names[:len(r.names)-1]
	}
	return read, changed
}

// skips reports whether a field can't have lost anything that matters. read is its decoded value.
func (r *restorer) skips(f reflect.StructField, read reflect.Value) bool {
	unexported := !f.IsExported() && !f.Anonymous
	if unexported && !r.everything || f.Type.PkgPath() == "sync" {
		return true
	}
	// Decoding has filled this hidden field. It may lead to data that other goroutines change.
	return (unexported || leftOut(f)) && f.Type.Kind() != reflect.Struct && !read.IsZero()
}

func (r *restorer) elements(written, read reflect.Value) (_ reflect.Value, changed bool) {
	if written.Len() != read.Len() || read.Type().Elem().Kind() == reflect.Uint8 {
		return read, false
	}
	for i := range read.Len() {
		restored, lacked := r.value(written.Index(i), read.Index(i))
		if !lacked {
			continue
		}
		if !changed {
			read = cloneOf(read)
			changed = true
		}
		read.Index(i).Set(restored)
	}
	return read, changed
}

func (r *restorer) entries(written, read reflect.Value) (_ reflect.Value, changed bool) {
	for key, entry := range written.Seq2() {
		restored, lacked := r.value(entry, read.MapIndex(key))
		if !lacked {
			continue
		}
		if !changed {
			read = cloneOf(read)
			changed = true
		}
		read.SetMapIndex(key, restored)
	}
	return read, changed
}

// copyOf returns an addressable, shallow copy.
func copyOf(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

// cloneOf returns a copy of an array, a slice or a map whose elements can be replaced.
func cloneOf(v reflect.Value) reflect.Value {
	switch v.Kind() {
	case reflect.Array:
		return copyOf(v)
	case reflect.Slice:
		return reflect.AppendSlice(reflect.Zero(v.Type()), v)
	}
	cloned := reflect.MakeMapWithSize(v.Type(), v.Len())
	for key, entry := range v.Seq2() {
		cloned.SetMapIndex(key, entry)
	}
	return cloned
}

// fieldOf returns a field of an addressable struct that can be read and set, even if it is
// unexported.
func fieldOf(v reflect.Value, i int) reflect.Value {
	f := v.Field(i)
	return reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem()
}

// redacts reports whether a string type writes the same JSON for different values, such as "***".
func redacts(t reflect.Type) bool {
	if t.Kind() != reflect.String || jsontype.DecodesItself(t) {
		return false
	}
	return !differEncoded(reflect.ValueOf("one").Convert(t), reflect.ValueOf("another").Convert(t))
}

// MayDrop reports whether [Dropped] can find something in values of a type.
func MayDrop(t reflect.Type) bool { return mayDrop(t, map[reflect.Type]bool{}) }

func mayDrop(t reflect.Type, seen map[reflect.Type]bool) bool {
	t = pointee(t)
	if _, exact := partsOf(t, nil); seen[t] || exact {
		return false
	}
	seen[t] = true
	switch kind := t.Kind(); {
	case jsontype.EncodesItself(t):
		return true
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		return mayDrop(t.Elem(), seen)
	case kind == reflect.Struct:
		for f := range t.Fields() {
			if (f.IsExported() || f.Anonymous) && (leftOut(f) || mayDrop(f.Type, seen)) {
				return true
			}
		}
	}
	return false
}
