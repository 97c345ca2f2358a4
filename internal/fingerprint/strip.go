package fingerprint

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/waltz-log/waltz/internal/base/jsontype"
)

// field is a field of a struct, or of one that it embeds.
type field struct {
	name              string // in JSON; that in Go if the JSON lacks the field
	protoName         string // in a protobuf message; otherwise ""
	of                reflect.Type
	index             []int
	secret, notSecret bool
}

func pointee(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// fieldsOf returns the fields of a struct, and none for other types. above are the structs that
// embed it.
func fieldsOf(t reflect.Type, above []reflect.Type) (all []field) {
	t = pointee(t)
	if t == nil || t.Kind() != reflect.Struct || slices.Contains(above, t) {
		return nil
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Tag.Get("json") == "-" {
			name = f.Name
		}
		words := strings.FieldsFunc(f.Tag.Get("waltz"), func(r rune) bool { return r == ' ' || r == ',' })
		own := field{name: cmp.Or(name, f.Name), of: f.Type, index: f.Index}
		own.secret = slices.Contains(words, "secret")
		own.notSecret = slices.Contains(words, "notsecret")
		_, options, _ := strings.Cut(f.Tag.Get("protobuf"), ",name=")
		own.protoName, _, _ = strings.Cut(options, ",")
		if !f.Anonymous || name != "" || pointee(f.Type).Kind() != reflect.Struct {
			all = append(all, own)
			continue
		}
		for _, inner := range fieldsOf(f.Type, append(above, t)) {
			inner.index = slices.Concat(f.Index, inner.index)
			inner.secret = inner.secret || own.secret
			inner.notSecret = inner.notSecret || own.notSecret
			all = append(all, inner)
		}
	}
	return all
}

// contains reports whether a field matches, or a field or an element at any depth of its type.
func contains(f field, match func(field) bool, seen map[reflect.Type]bool) bool {
	t := f.of
	if match(f) || seen[t] {
		return match(f)
	}
	seen[t] = true
	if kind := t.Kind(); kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map {
		return contains(field{of: t.Elem()}, match, seen)
	}
	return slices.ContainsFunc(fieldsOf(t, nil), func(inner field) bool { return contains(inner, match, seen) })
}

// hasOwnJSON reports whether a method chooses the JSON of a type.
func hasOwnJSON(t reflect.Type) bool {
	return jsontype.EncodesItself(t) || jsontype.DecodesItself(t)
}

// stripper removes the secrets from decoded JSON.
type stripper struct {
	*Request
	stripped    bool
	sparseEdits []func() // turn the result into the JSON of the sparse hash
}

// value returns the JSON of a value without its secrets. t is nil if the type is unknown. v may be
// invalid: it only tells what interfaces hold. message is the protobuf message around the value.
func (s *stripper) value(t reflect.Type, v reflect.Value, tree any, message protoreflect.MessageDescriptor) any {
	inInterface := v.Kind() == reflect.Interface
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	t = pointee(t)
	if v.IsValid() {
		t = v.Type()
	}
	if t == nil {
		t = reflect.TypeFor[any]()
	}

	ownJSON := hasOwnJSON(t)
	if ownJSON { // its members may not be its fields, so the sparse hash keeps them all
		defer func(before int) { s.sparseEdits = s.sparseEdits[:before] }(len(s.sparseEdits))
	}

	// If a method has moved a secret, only fields that are known to be harmless are kept.
	guarded := ownJSON && contains(field{of: t}, func(f field) bool { return f.secret }, map[reflect.Type]bool{})
	object, isObject := tree.(map[string]any)
	if isObject && t.Kind() == reflect.Struct {
		s.fields(t, v, object, message, guarded)
		if inInterface { // without their zero fields, two types could look the same
			name := t.Name()
			s.sparseEdits = append(s.sparseEdits, func() { object[""] = name })
		}
		return tree
	}
	if guarded {
		s.remove(tree)
		return nil
	}
	var element reflect.Type
	if kind := t.Kind(); kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map {
		element = t.Elem()
	}
	if isObject {
		s.entries(element, v, object)
	}
	list, _ := tree.([]any)
	for i := range list {
		var below reflect.Value
		if (v.Kind() == reflect.Slice || v.Kind() == reflect.Array) && i < v.Len() {
			below = v.Index(i)
		}
		list[i] = s.value(element, below, list[i], nil)
	}
	return tree
}

func (s *stripper) entries(element reflect.Type, v reflect.Value, object map[string]any) {
	values := map[string]reflect.Value{}
	if v.Kind() == reflect.Map {
		for key, value := range v.Seq2() {
			values[keyName(key)] = value
		}
	}
	for name := range object {
		s.judge(name, nil)
		object[name] = s.value(element, values[name], object[name], nil)
	}
}

// keyName returns the key of a map as JSON has it.
func keyName(key reflect.Value) string {
	if key.Kind() == reflect.String {
		return key.String()
	}
	if key.CanInterface() {
		if marshaler, is := key.Interface().(encoding.TextMarshaler); is {
			text, _ := marshaler.MarshalText() // the JSON was written with it
			return string(text)
		}
	}
	if key.CanUint() {
		return fmt.Sprint(key.Uint())
	}
	if key.CanInt() {
		return fmt.Sprint(key.Int())
	}
	return ""
}

func (s *stripper) fields(t reflect.Type, v reflect.Value, object map[string]any, message protoreflect.MessageDescriptor, guarded bool) {
	if m, is := reflect.New(t).Interface().(protoreflect.ProtoMessage); is && t.NumField() > 0 && !t.Field(0).Anonymous {
		message = m.ProtoReflect().Descriptor() // otherwise t may be a case of a oneof in message
	}
	all := fieldsOf(t, nil)
	for name, tree := range object {
		var named []field
		for _, f := range all {
			if strings.EqualFold(f.name, name) { // as encoding/json does
				f.secret = f.secret || isRedacted(message, f.protoName)
				named = append(named, f)
			}
		}
		if guarded && len(named) == 0 || s.judge(name, named) {
			s.remove(tree)
			delete(object, name)
			continue
		}
		for _, f := range named {
			var below reflect.Value
			if v.IsValid() {
				below, _ = v.FieldByIndexErr(f.index) // invalid behind a nil pointer
			}
			object[name] = s.value(f.of, below, object[name], message)
			if len(named) == 1 && below.IsValid() && below.IsZero() && !showsPointer(v, f) {
				s.sparseEdits = append(s.sparseEdits, func() { delete(object, name) })
			}
		}
	}
}

// showsPointer reports whether a zero field of v is needed to tell an embedded pointer from nil.
func showsPointer(v reflect.Value, f field) bool {
	for depth := 1; depth < len(f.index); depth++ {
		if outer := v.FieldByIndex(f.index[:depth]); outer.Kind() == reflect.Pointer && outer.Elem().IsZero() {
			return true
		}
	}
	return false
}

// isRedacted reports whether a field of a protobuf message has the option debug_redact.
func isRedacted(message protoreflect.MessageDescriptor, name string) bool {
	if message == nil {
		return false
	}
	f := message.Fields().ByName(protoreflect.Name(name))
	if f == nil {
		return false
	}
	options, _ := f.Options().(*descriptorpb.FieldOptions)
	return options.GetDebugRedact()
}

func (s *stripper) remove(secret any) {
	s.stripped = true
	if text, is := secret.(string); is {
		s.secrets = append(s.secrets, text)
	}
}
