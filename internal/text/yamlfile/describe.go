package yamlfile

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
)

// Shaped is implemented by types that read a value themselves. Shape returns what they accept:
// types whose values are allowed, in place of their own.
type Shaped interface{ Shape() []any }

// MappingOrText is like [Shaped], for a mapping in whose place a string is allowed, too. Its schema
// keeps the form of the mapping's.
type MappingOrText interface{ Mapping() any }

// JSONSchema returns the JSON Schema of a file that is declared by the struct v.
func JSONSchema(v any, title string) map[string]any {
	g := &generator{defs: map[string]any{}}
	root := g.of(reflect.TypeOf(v))
	root["$schema"], root["title"] = "https://json-schema.org/draft/2020-12/schema", title
	if len(g.defs) > 0 {
		root["$defs"] = g.defs
	}
	return root
}

type generator struct{ defs map[string]any } // of types that contain themselves

var scalarSchema = map[string]any{"type": []string{"string", "number", "boolean"}}

func (g *generator) of(t reflect.Type) map[string]any {
	switch t {
	case reflect.TypeFor[Text](), reflect.TypeFor[Expr]():
		return maps.Clone(scalarSchema)
	case reflect.TypeFor[Flag]():
		return map[string]any{"type": "boolean"}
	case reflect.TypeFor[Number]():
		return map[string]any{"type": "integer"}
	case reflect.TypeFor[Raw]():
		return map[string]any{}
	}
	switch {
	case t.Kind() == reflect.Pointer:
		return g.of(t.Elem())
	case reflect.PointerTo(t).Implements(reflect.TypeFor[Shaped]()):
		return g.shaped(t)
	case reflect.PointerTo(t).Implements(reflect.TypeFor[MappingOrText]()):
		s := g.of(reflect.TypeOf(reflect.New(t).Interface().(MappingOrText).Mapping()))
		s["type"] = []string{"object", "string"}
		return s
	case t.Kind() == reflect.Slice && strings.HasPrefix(t.Name(), "Pairs["):
		value, _ := t.Elem().FieldByName("Value")
		return map[string]any{"type": "object", "additionalProperties": g.of(value.Type)}
	case t.Kind() == reflect.Slice:
		one := g.of(t.Elem())
		return map[string]any{"anyOf": []any{map[string]any{"type": "array", "items": one}, one}}
	}
	return g.mapping(t)
}

func (g *generator) shaped(t reflect.Type) map[string]any {
	ref := map[string]any{"$ref": "#/$defs/" + t.Name()}
	if _, has := g.defs[t.Name()]; has {
		return ref
	}
	g.defs[t.Name()] = nil // it may contain itself
	var all []any
	for _, v := range reflect.New(t).Interface().(Shaped).Shape() {
		all = append(all, g.of(reflect.TypeOf(v)))
	}
	g.defs[t.Name()] = map[string]any{"anyOf": all}
	return ref
}

func (g *generator) mapping(t reflect.Type) map[string]any {
	properties, need := map[string]any{}, []string{}
	var short map[string]any
	for _, f := range Fields(t) {
		s := g.of(f.Type)
		if len(f.Values) > 0 {
			s = map[string]any{"enum": f.Values}
		}
		if f.Key == Short(t) {
			short = maps.Clone(s)
		}
		if s["$ref"] == nil {
			s["description"] = f.Doc
		}
		if properties[f.Key] = s; f.Need {
			need = append(need, f.Key)
		}
	}
	m := map[string]any{"type": "object", "properties": properties, "additionalProperties": false}
	if len(need) > 0 {
		m["required"] = need
	}
	if short != nil {
		return map[string]any{"anyOf": []any{m, short}}
	}
	return m
}

// Reference returns the reference page of a file that is declared by the struct v, in Markdown:
// a table for each mapping.
func Reference(v any, name string) string {
	var b strings.Builder
	section(&b, reflect.TypeOf(v), name, map[reflect.Type]bool{})
	return strings.TrimRight(b.String(), "\n") + "\n"
}

func section(b *strings.Builder, t reflect.Type, path string, done map[reflect.Type]bool) {
	done[t] = true
	fmt.Fprintf(b, "## %s\n\n", path)
	if short := Short(t); short != "" {
		fmt.Fprintf(b, "A value in place of the mapping is the value of `%s`.\n\n", short)
	}
	b.WriteString("| key | meaning | default |\n| --- | --- | --- |\n")
	type inner struct {
		t    reflect.Type
		path string
	}
	var below []inner
	for _, f := range Fields(t) {
		doc, otherwise := f.Doc, f.Default
		if len(f.Values) > 0 {
			doc += ": `" + strings.Join(f.Values, "`, `") + "`"
		}
		if f.Need {
			otherwise = "**needed**"
		}
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", f.Key, strings.ReplaceAll(doc, "|", "\\|"), otherwise)
		if e := elem(f.Type); e.Kind() == reflect.Struct && len(Fields(e)) > 0 && !done[e] {
			below = append(below, inner{e, f.Key})
		}
	}
	b.WriteByte('\n')
	for _, i := range below {
		if !done[i.t] {
			section(b, i.t, i.path, done)
		}
	}
}

// elem returns the type of the mappings in a value.
func elem(t reflect.Type) reflect.Type {
	for {
		switch {
		case t.Kind() == reflect.Pointer:
			t = t.Elem()
		case t.Kind() == reflect.Slice && strings.HasPrefix(t.Name(), "Pairs["):
			value, _ := t.Elem().FieldByName("Value")
			t = value.Type
		case t.Kind() == reflect.Slice:
			t = t.Elem()
		default:
			return t
		}
	}
}
