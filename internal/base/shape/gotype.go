package shape

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/jsontype"
)

// goType describes which JSON a Go type accepts, such as int32, [3]string, map[int64]struct or
// time.Time. Pointers and the names of plain types don't matter. A type with a method for decoding
// has its name, and a hash of its fields. These strings are stored in the deploy metadata.
func goType(t reflect.Type, quoted bool, depth int) string {
	t = pointee(t)
	switch kind := t.Kind(); {
	case depth == 0:
		return "..."
	case t == reflect.TypeFor[json.RawMessage](), kind == reflect.Interface && t.NumMethod() == 0:
		return "any"
	case t == reflect.TypeFor[json.Number]():
		return "json.Number"
	case jsontype.DecodesItself(t):
		return decoderName(t)
	case quoted && (kind == reflect.String || kind <= reflect.Float64):
		return "quoted " + goType(t, false, depth)
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "bytes"
	case kind == reflect.Slice:
		return "[]" + goType(t.Elem(), false, depth-1)
	case kind == reflect.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), goType(t.Elem(), false, depth-1))
	case kind == reflect.Map:
		return fmt.Sprintf("map[%s]%s", goType(t.Key(), false, 1), goType(t.Elem(), false, depth-1))
	case kind == reflect.Int, kind == reflect.Uint:
		return kind.String() + strconv.Itoa(t.Bits())
	}
	return t.Kind().String()
}

// goTypeDepth limits the elements of elements in a Go type, because a type may be a list of itself.
const goTypeDepth = 8

// decoderName identifies a type that decodes itself. Reflection can't see the code of its method.
// But if its name or its fields have changed, the code probably has, too.
func decoderName(t reflect.Type) string {
	name, _, _ := strings.Cut(t.String(), "[") // type arguments show in the fields
	if name == "time.Time" || name == "uuid.UUID" {
		return name
	}
	layout := t.Kind().String()
	switch t.Kind() {
	case reflect.Slice, reflect.Array, reflect.Map:
		layout += " " + t.Elem().String()
	case reflect.Struct:
		for f := range t.Fields() {
			layout += fmt.Sprintf(" %s %s %q", f.Name, f.Type, f.Tag.Get("json"))
		}
	}
	return fmt.Sprintf("%s#%08x", name, uint32(xxh3.HashString(storedNames.Replace(layout))))
}

// storedNames gives json.RawMessage the name that reflection had for it before Go 1.27.
var storedNames = strings.NewReplacer("encoding/json/jsontext.Value", "encoding/json.RawMessage", "jsontext.Value", "json.RawMessage")

// isDecoder reports whether a Go type has the name and the hash of a type that decodes itself.
func isDecoder(goType string) bool { return strings.Contains(goType, "#") }

// ReadsAny reports whether a Go type reads every value of its type in JSON, as a string does.
func ReadsAny(goType string) bool {
	for {
		element, isList := strings.CutPrefix(goType, "[]")
		element, isMap := strings.CutPrefix(element, "map[string]")
		if !isList && !isMap {
			return goType == "string" || goType == "bool" || goType == "struct" || goType == "any"
		}
		goType = element
	}
}
