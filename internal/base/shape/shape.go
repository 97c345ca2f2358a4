// Package shape knows the fields of a Go type as they are in the log. It finds types that would lose data there,
// compares a value with what was read back, and tells which fields a transaction has.
package shape

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/jsontype"
)

// Field is a field at any depth.
type Field struct {
	Path string // such as Lines.Price; lists and maps have no name of their own
	Type string // see TypeName
	// GoType says more exactly what the field can hold, such as int32. See [Reads].
	GoType string
}

// Shape describes the fields of a type.
type Shape struct {
	Fields []Field
	GoType string // of the value itself
	// HasDecoder means that code of the application decodes a part, and may change unnoticed.
	HasDecoder bool
	// Omitted has the paths of the fields that the JSON lacks while they are zero.
	Omitted map[string]bool
	// Nullable has the paths of the pointers and interfaces.
	Nullable []string

	root      *node
	truncates bool // a node is limited
}

// node is a value inside the type. If it has neither members nor an element, what is in it does not matter.
type node struct {
	path    string
	members map[string]member // of a struct
	elem    *node             // of a list or a map
	limited reflect.Type      // an array or a float; otherwise nil
}

type member struct {
	index int // in Shape.Fields
	*node
}

// Of returns the shape of a type. If it has no JSON in the log, fields have the numbers that protobuf gives them,
// or their names in Go.
func Of(t reflect.Type, asJSON bool) *Shape {
	b := builder{asJSON: asJSON, open: map[reflect.Type]*node{}, omitted: map[string]bool{}}
	root := b.node(t, "")
	s := &Shape{Fields: b.fields, Omitted: b.omitted, Nullable: b.nullable, GoType: goType(t, false, goTypeDepth), root: root, truncates: b.truncates}
	s.HasDecoder = !asJSON || isDecoder(s.GoType) || slices.ContainsFunc(s.Fields, func(f Field) bool { return isDecoder(f.GoType) })
	return s
}

type builder struct {
	asJSON   bool
	fields   []Field
	omitted  map[string]bool
	nullable []string
	open     map[reflect.Type]*node // types that are being described, so that a tree ends

	truncates bool
}

// fieldsMax limits the fields that are described. Types that refer to each other can have very many paths.
const fieldsMax = 2000

func (b *builder) node(t reflect.Type, path string) *node {
	t = pointee(t)
	if n := b.open[t]; n != nil {
		return n
	}
	n := &node{path: path}
	if jsontype.EncodesItself(t) || len(b.fields) > fieldsMax {
		return n
	}
	if b.asJSON && truncates(t) {
		n.limited = t
		b.truncates = true
	}
	b.open[t] = n
	defer delete(b.open, t)
	switch t.Kind() {
	case reflect.Slice, reflect.Array, reflect.Map:
		n.elem = b.node(t.Elem(), path)
	case reflect.Struct:
		n.members = map[string]member{}
		for _, f := range members(t, b.asJSON) {
			below, index := join(path, f.name), len(b.fields)
			b.fields = append(b.fields, Field{below, typeName(f.Type, f.quoted, 4), goType(f.Type, f.quoted, goTypeDepth)})
			b.omitted[below] = b.asJSON && omittedIfZero(f.StructField)
			if kind := f.Type.Kind(); kind == reflect.Pointer || kind == reflect.Interface {
				b.nullable = append(b.nullable, below)
			}
			n.members[f.name] = member{index, b.node(f.Type, below)}
		}
	}
	return n
}

func omittedIfZero(f reflect.StructField) bool {
	options := strings.Split(f.Tag.Get("json"), ",")[1:]
	canBeEmpty := f.Type.Kind() != reflect.Struct && f.Type.Kind() != reflect.Array
	return slices.Contains(options, "omitzero") || canBeEmpty && slices.Contains(options, "omitempty")
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

func pointee(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// TypeName returns a type as JSON has it, such as "list of number". It ends with "any" if that is not known.
func TypeName(t reflect.Type) string { return typeName(t, false, 4) }

// typeName names at most depth elements of elements, because a type may be a list of itself.
func typeName(t reflect.Type, quoted bool, depth int) string {
	switch t = pointee(t); {
	case jsontype.EncodesItself(t), jsontype.DecodesItself(t), t.Kind() == reflect.Interface, depth == 0:
		return "any"
	case quoted, t.Kind() == reflect.String, t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "text"
	case t.Kind() == reflect.Bool:
		return "bool"
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return "list of " + typeName(t.Elem(), false, depth-1)
	case t.Kind() == reflect.Map:
		return "map of " + typeName(t.Elem(), false, depth-1)
	case t.Kind() == reflect.Struct:
		return "object"
	}
	return "number"
}

// named is a field of a struct, with its name in the log.
type named struct {
	reflect.StructField
	name   string
	quoted bool
}

// members returns the fields of a struct that are stored. Those of embedded structs count as its own, unless it
// has one with the same name.
func members(t reflect.Type, asJSON bool) (all []named) {
	taken, visited := map[string]bool{}, map[reflect.Type]bool{}
	for level := []reflect.Type{t}; len(level) > 0; level = level[1:] {
		if visited[level[0]] {
			continue
		}
		visited[level[0]] = true
		for f := range level[0].Fields() {
			name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			if jsontype.WasIgnored(name) {
				name = ""
			}
			if !asJSON {
				_, number, _ := strings.Cut(f.Tag.Get("protobuf"), ",")
				name, _, _ = strings.Cut(number, ",")
			}
			switch own := cmp.Or(name, f.Name); {
			case asJSON && leftOut(f):
			case f.Anonymous && name == "" && pointee(f.Type).Kind() == reflect.Struct:
				level = append(level, pointee(f.Type))
			case (f.IsExported() || f.Anonymous && pointee(f.Type).Kind() == reflect.Struct) && !taken[own]:
				taken[own] = true
				all = append(all, named{f, own, strings.Contains(options, "string")})
			}
		}
	}
	return all
}

// leftOut reports whether a field is left out of the JSON on purpose.
func leftOut(f reflect.StructField) bool { return f.Tag.Get("json") == "-" }
