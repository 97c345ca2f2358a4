// Package jsontype tells how encoding/json treats a Go type. That has changed with Go 1.27, and the
// log has data that was written with earlier versions.
package jsontype

import (
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
)

var (
	encoders = []reflect.Type{
		reflect.TypeFor[json.Marshaler](), reflect.TypeFor[jsonv2.MarshalerTo](),
		reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextAppender](),
	}
	decoders = []reflect.Type{
		reflect.TypeFor[json.Unmarshaler](), reflect.TypeFor[jsonv2.UnmarshalerFrom](),
		reflect.TypeFor[encoding.TextUnmarshaler](),
	}
)

// EncodesItself reports whether a type has a method that writes its JSON.
func EncodesItself(t reflect.Type) bool { return implementsAny(t, encoders) }

// DecodesItself reports whether a type has a method that reads its JSON.
func DecodesItself(t reflect.Type) bool { return implementsAny(t, decoders) }

func implementsAny(t reflect.Type, interfaces []reflect.Type) bool {
	canHaveMethods := t.PkgPath() != "" || t.Kind() == reflect.Struct
	if !canHaveMethods {
		return false
	}

	p := reflect.PointerTo(t)
	return p.NumMethod() > 0 && slices.ContainsFunc(interfaces, p.Implements)
}

// checked has the result of CheckTags for each type.
var checked sync.Map

// CheckTags returns an error if a field at any depth has a tag that Go 1.26 ignored, and that Go
// 1.27 obeys. Such a field would silently be zero in all that was stored before.
func CheckTags(t reflect.Type) error {
	result, known := checked.Load(t)
	if !known {
		result = checkTags(t, map[reflect.Type]bool{})
		checked.Store(t, result)
	}

	err, _ := result.(error)
	return err
}

func checkTags(t reflect.Type, seen map[reflect.Type]bool) error {
	// With only one of the two methods, encoding/json still uses the tags in the other direction.
	hasOwnFormat := EncodesItself(t) && DecodesItself(t)
	if seen[t] || hasOwnFormat {
		return nil
	}
	seen[t] = true

	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return checkTags(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			stored := (f.IsExported() || f.Anonymous) && f.Tag.Get("json") != "-"
			if !stored {
				continue
			}
			if remedy := remedyFor(f); remedy != "" {
				return fmt.Errorf("the field %s of %s has the tag json:%q, which means something else since Go 1.27: %s", f.Name, t, f.Tag.Get("json"), remedy)
			}
			if err := checkTags(f.Type, seen); err != nil {
				return err
			}
		}
	}
	return nil
}

// remedyFor says how a field keeps the JSON that Go 1.26 gave it, or returns "" if it does already.
func remedyFor(f reflect.StructField) string {
	name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	stillIgnored := strings.IndexAny(name, "\\'\"`") == 0
	if WasIgnored(name) && !stillIgnored {
		return "remove the name, because earlier versions stored the field without it"
	}

	for option := range strings.SplitSeq(options, ",") {
		embeddedAnyway := f.Anonymous && name == ""
		if option == "embed" && !embeddedAnyway || strings.HasPrefix(option, "format:") {
			return "remove the option " + option + ", which earlier versions ignored"
		}
	}
	return ""
}

// WasIgnored reports whether encoding/json ignored this name in a tag up to Go 1.26.
func WasIgnored(name string) bool {
	return strings.ContainsFunc(name, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", r)
	})
}
