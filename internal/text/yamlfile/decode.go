// Package yamlfile reads YAML files into structs, and remembers where each value stands. It
// reports everything that is wrong, not only the first mistake.
//
// The struct is the declaration of the file: the parser, the JSON Schema for editors and the
// reference page all come from it. Fields have these tags:
//
//	key:"name"          the key in the file
//	doc:"..."           what it means, for the reference page and for editors
//	need:"yes"          the key must be there
//	values:"a,b"        the values that a scalar may have
//	default:"..."       what it is when it is left out, for the reference page
//	short:"name"        on a blank field: another value in place of the mapping is the value of this key
//
// Values are of type [Text], [Expr], [Flag], [Number], [Raw], [Pairs], struct, pointer to
// struct, or slice of these. Where a list is expected, a single value is a list of one.
//
// A file may have a byte order mark, any line ends, anchors, aliases and merge keys. Its size and
// its nesting are limited.
package yamlfile

import (
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Codes of mistakes.
const (
	CodeSyntax    = "SINK001"
	CodeUnknown   = "SINK002"
	CodeMissing   = "SINK003"
	CodeType      = "SINK004"
	CodeDuplicate = "SINK005"
	CodeReference = "SINK006"
)

// Decode reads a file into the struct that to points to. It adds what is wrong to l. It returns
// false if the file is not even YAML.
func Decode(text []byte, to any, resolve Resolver, l *mistake.List) bool {
	body, ok := parse(text, l)
	if ok {
		d := &Decoder{list: l, resolve: resolve}
		d.value(reflect.ValueOf(to).Elem(), body, "the file")
	}
	return ok
}

// Decoder reads the values of one file.
type Decoder struct {
	list    *mistake.List
	resolve Resolver
}

// Reader is implemented by types that read a value themselves. what is its name, for
// messages.
type Reader interface {
	Read(d *Decoder, n ast.Node, what string)
}

// Mistakes returns the list to which mistakes are added.
func (d *Decoder) Mistakes() *mistake.List { return d.list }

// Value reads a value into what to points to.
func (d *Decoder) Value(to any, n ast.Node, what string) {
	d.value(reflect.ValueOf(to).Elem(), n, what)
}

func (d *Decoder) value(v reflect.Value, n ast.Node, what string) {
	if own, is := v.Addr().Interface().(Reader); is {
		own.Read(d, n, what)
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.value(v.Elem(), n, what)
	case reflect.Slice:
		d.slice(v, n, what)
	case reflect.Struct:
		d.mapping(v, n, what)
	default:
		panic("yamlfile: no rule for " + v.Type().String())
	}
}

func (d *Decoder) slice(v reflect.Value, n ast.Node, what string) {
	items := []ast.Node{n}
	if list, is := n.(*ast.SequenceNode); is {
		items = list.Values
	}
	v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
	for i, item := range items {
		d.value(v.Index(i), item, what)
	}
}

// mapping reads the keys of a struct.
func (d *Decoder) mapping(v reflect.Value, n ast.Node, what string) {
	fields := Fields(v.Type())
	pairs, is := pairsOf(n)
	if !is {
		short := Short(v.Type())
		i := slices.IndexFunc(fields, func(f Field) bool { return f.Key == short })
		if i < 0 {
			d.list.Add(place(n), CodeType, "%s must be a mapping with the keys %s", what, strings.Join(keysOf(fields), ", "))
			return
		}
		d.value(v.FieldByIndex(fields[i].Index), n, fields[i].Key)
		d.choice(v.FieldByIndex(fields[i].Index), fields[i])
		d.setPlace(v, n)
		return
	}
	d.setPlace(v, n)
	seen := d.keys(pairs)
	for _, p := range pairs {
		name, at := keyOf(p)
		i := slices.IndexFunc(fields, func(f Field) bool { return f.Key == name })
		if i < 0 {
			meant := mistake.Nearest(name, keysOf(fields))
			seen[meant] = true // so that it is not reported as missing, too
			d.list.Add(at, CodeUnknown, "unknown key %q in %s%s", name, what, mistake.Suggestion(name, keysOf(fields)))
			continue
		}
		if p.Value == nil || p.Value.Type() == ast.NullType {
			d.list.Add(at, CodeType, "%s has no value", name)
			continue
		}
		d.value(v.FieldByIndex(fields[i].Index), p.Value, name)
		d.choice(v.FieldByIndex(fields[i].Index), fields[i])
	}
	for _, f := range fields {
		if f.Need && !seen[f.Key] {
			d.list.Add(place(n), CodeMissing, "%s needs the key %q: %s", what, f.Key, f.Doc)
		}
	}
}

// choice reports a text that is not one of those that are allowed.
func (d *Decoder) choice(v reflect.Value, f Field) {
	if t, is := v.Interface().(Text); is && len(f.Values) > 0 && !slices.Contains(f.Values, t.Value) {
		d.list.Add(t.At, CodeType, "%s can't be %q: want %s%s", f.Key, t, strings.Join(f.Values, ", "), mistake.Suggestion(t.Source, f.Values))
	}
}

// setPlace stores where a struct begins, if it has a field for that.
func (d *Decoder) setPlace(v reflect.Value, n ast.Node) {
	if at := v.FieldByName("At"); at.IsValid() {
		at.Set(reflect.ValueOf(place(n)))
	}
}

// keys returns the keys of a mapping, and reports those that are there twice.
func (d *Decoder) keys(pairs []*ast.MappingValueNode) map[string]bool {
	first := map[string]mistake.Place{}
	seen := map[string]bool{}
	for _, p := range pairs {
		name, at := keyOf(p)
		if seen[name] {
			d.list.Add(at, CodeDuplicate, "key %q is already in line %d", name, first[name].Line)
		}
		seen[name], first[name] = true, at
	}
	return seen
}

func keyOf(p *ast.MappingValueNode) (string, mistake.Place) {
	t := p.Key.GetToken()
	return t.Value, placeOf(t)
}

// pairsOf returns the pairs of a mapping, in their order.
func pairsOf(n ast.Node) ([]*ast.MappingValueNode, bool) {
	switch n := n.(type) {
	case *ast.MappingNode:
		return n.Values, true
	case *ast.MappingValueNode:
		return []*ast.MappingValueNode{n}, true
	}
	return nil, false
}

// IsMapping reports whether a value has keys.
func IsMapping(n ast.Node) bool {
	_, is := pairsOf(n)
	return is
}

// Keys returns the keys of a mapping, or nil if the value is something else.
func Keys(n ast.Node) []string {
	var keys []string
	pairs, _ := pairsOf(n)
	for _, p := range pairs {
		name, _ := keyOf(p)
		keys = append(keys, name)
	}
	return keys
}

// Place returns where a value begins.
func Place(n ast.Node) mistake.Place { return place(n) }

func place(n ast.Node) mistake.Place {
	if pairs, is := pairsOf(n); is && len(pairs) > 0 {
		_, at := keyOf(pairs[0])
		return at
	}
	return placeOf(n.GetToken())
}

func placeOf(t *token.Token) mistake.Place {
	if t == nil || t.Position == nil {
		return mistake.Place{Line: 1, Column: 1}
	}
	width := len([]rune(t.Value))
	if t.Type == token.SingleQuoteType || t.Type == token.DoubleQuoteType {
		width += 2
	}
	return mistake.Place{Line: t.Position.Line, Column: t.Position.Column, Width: width}
}

func keysOf(fields []Field) []string {
	return xslices.Map(fields, func(f Field) string { return f.Key })
}
