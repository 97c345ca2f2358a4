package shape

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/jsontype"
)

// Truncated returns an error if encoding/json would silently truncate some JSON: it drops the
// elements that an array has no room for, and rounds a number that a float can't hold.
func (s *Shape) Truncated(data []byte) error {
	if !s.truncates {
		return nil
	}
	var c scanner
	c.json.Reset(bytes.NewBuffer(data), lenient...)
	return c.truncated(s.root)
}

// truncates reports whether encoding/json may silently truncate a value for a type.
func truncates(t reflect.Type) bool {
	kind := t.Kind()
	return !jsontype.DecodesItself(t) && (kind == reflect.Array || kind == reflect.Float32 || kind == reflect.Float64)
}

func (c *scanner) truncated(n *node) error {
	kind := c.json.PeekKind()
	if kind == '0' && n.limited != nil && n.limited.Kind() != reflect.Array {
		text, err := c.json.ReadValue()
		if err == nil && rounds(string(text), n.limited.Bits()) {
			return fmt.Errorf("a number in %s has more digits than a %s holds", n.name(), n.limited.Kind())
		}
		return err
	}
	if !n.opens(kind) {
		return c.json.SkipValue()
	}
	length := 0
	err := c.each(n, kind, func(below *node) error {
		length++
		return c.truncated(below)
	})
	if err == nil && n.limited != nil && n.limited.Kind() == reflect.Array && length > n.limited.Len() {
		return fmt.Errorf("a list in %s has %d elements, and its array has room for %d", n.name(), length, n.limited.Len())
	}
	return err
}

func (n *node) name() string {
	if n.path == "" {
		return "the transaction"
	}
	return "the field " + n.path
}

// CheckIntegers returns an error if decoding has changed the digits of an integer in some JSON, because
// encoding/json puts every number into an interface as a float64. Fractions and declared floats may be rounded.
func CheckIntegers(data []byte, decoded any) error {
	if !hasLongNumber(data) { // most requests are spared the reflection
		return nil
	}

	large := map[float64]bool{}
	findLargeFloats(reflect.ValueOf(decoded), large, map[reflect.Value]bool{})
	if len(large) == 0 {
		return nil
	}

	decoder := jsontext.NewDecoder(bytes.NewBuffer(data), lenient...)
	for token, err := decoder.ReadToken(); err == nil; token, err = decoder.ReadToken() {
		text := token.String()
		isInteger := token.Kind() == '0' && !strings.ContainsAny(text, ".eE")
		if f, _ := strconv.ParseFloat(text, 64); isInteger && large[f] && rounds(text, 64) {
			const remedy = "send it as a string, or declare its field as int64, json.Number or json.RawMessage"
			return fmt.Errorf("the integer at %.200q would lose digits in a Go value of type any: %s", decoder.StackPointer(), remedy)
		}
	}
	return nil
}

// hasLongNumber reports whether some JSON has more digits in a row than a float64 always keeps.
func hasLongNumber(data []byte) bool {
	const exactDigits = 15
	for digits := range bytes.FieldsFuncSeq(data, func(r rune) bool { return r < '0' || r > '9' }) {
		if len(digits) > exactDigits {
			return true
		}
	}
	return false
}

// findLargeFloats adds the numbers in interfaces that may be rounded integers. It follows a value instead of
// a [Shape], so that it also sees the results of UnmarshalJSON methods, which may link a value to its parent.
func findLargeFloats(v reflect.Value, found map[float64]bool, visited map[reflect.Value]bool) {
	switch kind := v.Kind(); {
	case kind == reflect.Interface && v.Elem().CanFloat() && math.Abs(v.Elem().Float()) >= 1<<53:
		found[v.Elem().Float()] = true
	case kind == reflect.Interface:
		findLargeFloats(v.Elem(), found, visited)
	case kind == reflect.Pointer && !visited[v.Elem()]:
		visited[v.Elem()] = true
		findLargeFloats(v.Elem(), found, visited)
	case kind == reflect.Struct:
		for f, field := range v.Fields() {
			if visible := f.IsExported() || f.Anonymous; visible && !leftOut(f) {
				findLargeFloats(field, found, visited)
			}
		}
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		for _, element := range v.Seq2() {
			findLargeFloats(element, found, visited)
		}
	}
}

// rounds reports whether a number has other digits after it was stored in a float.
func rounds(text string, bits int) bool {
	f, _ := strconv.ParseFloat(text, bits) // decoding reports a number that is too large
	return digits(text) != digits(strconv.FormatFloat(f, 'e', -1, bits))
}

// digits returns the significant digits of a number.
func digits(text string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(text), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
