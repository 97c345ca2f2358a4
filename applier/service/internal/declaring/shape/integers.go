package shape

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// CheckIntegers returns an error if decoding has changed the digits of an integer in some JSON, because
// encoding/json puts every number into an interface as a float64. Fractions and declared floats may be rounded.
func CheckIntegers(data []byte, decoded any) error {
	large := largeFloats{found: map[float64]bool{}, visited: map[reflect.Value]bool{}}
	large.collect(reflect.ValueOf(decoded))
	if len(large.found) == 0 {
		return nil
	}

	decoder := jsontext.NewDecoder(bytes.NewBuffer(data), lenient...)
	for token, err := decoder.ReadToken(); err == nil; token, err = decoder.ReadToken() {
		text := token.String()
		isInteger := token.Kind() == '0' && !strings.ContainsAny(text, ".eE")
		if f, _ := strconv.ParseFloat(text, 64); isInteger && large.found[f] && rounds(text, 64) {
			const remedy = "send it as a string, or declare its field as int64, json.Number or json.RawMessage"
			return fmt.Errorf("the integer at %.200q would lose digits in a Go value of type any: %s", decoder.StackPointer(), remedy)
		}
	}
	return nil
}

// largeFloats finds the numbers in interfaces that may be rounded integers. It follows a value instead
// of a [Shape], so that it also sees the results of UnmarshalJSON methods.
type largeFloats struct {
	found   map[float64]bool
	visited map[reflect.Value]bool // such a method may link a value to its parent
}

func (l largeFloats) collect(v reflect.Value) {
	switch v.Kind() {
	case reflect.Interface:
		if held := v.Elem(); held.CanFloat() && math.Abs(held.Float()) >= 1<<53 {
			l.found[held.Float()] = true
		}
		l.collect(v.Elem())
	case reflect.Pointer:
		if !l.visited[v.Elem()] {
			l.visited[v.Elem()] = true
			l.collect(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if visible := f.IsExported() || f.Anonymous; visible && !leftOut(f) {
				l.collect(v.Field(i))
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			l.collect(v.Index(i))
		}
	case reflect.Map:
		for each := v.MapRange(); each.Next(); {
			l.collect(each.Value())
		}
	}
}
