package shape

import (
	"bytes"
	"fmt"
	"reflect"
	"strconv"
	"strings"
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
	return !decodesItself(t) && (kind == reflect.Array || kind == reflect.Float32 || kind == reflect.Float64)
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
