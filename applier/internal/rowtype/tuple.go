package rowtype

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowkey"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Tuple describes the values of an index, or what it sorts by: one scalar, or a struct of them.
type Tuple struct{ parts []part }

type part struct {
	field
	name string // for messages; "" for a scalar
}

// TupleOf returns the description of a Go type. With sorted, the type must have an order.
func TupleOf(t reflect.Type, sorted bool) (*Tuple, error) {
	fields := []declared{{StructField: reflect.StructField{Type: t}}}
	if t.Kind() == reflect.Struct && !isScalar(t) {
		var err error
		if fields, err = fieldsOf(t, nil); err != nil {
			return nil, err
		}
	}
	tuple := &Tuple{}
	for _, d := range fields {
		p := part{field: field{index: d.Index, of: d.Type}}
		if d.Name != "" {
			p.name = "field " + d.Name + ": "
		}
		var err error
		if p.codec, err = codecOf(d.Type, d.typeText, false); err != nil {
			return nil, fmt.Errorf("%s%w", p.name, err)
		}
		if p.structured {
			return nil, fmt.Errorf("%sa %s can't be in an index: want a string, a number, a bool, a time, a UUID, or a struct of these", p.name, d.Type)
		}
		if sorted && d.typeText == "" && p.column.Kind == schema.Text && !isString(d.Type) {
			return nil, fmt.Errorf("%sa %s would be sorted as a string: put it into a struct, with the tag `waltz:\"type=decimal(P,S)\"` or `waltz:\"type=text\"`", p.name, d.Type)
		}
		tuple.parts = append(tuple.parts, p)
	}
	return tuple, nil
}

func isString(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Kind() == reflect.String
}

// String returns the types of the parts. Values of tuples with the same string are stored alike.
func (t *Tuple) String() string {
	all := xslices.Map(t.parts, func(p part) string { return p.column.String() })
	return "(" + strings.Join(all, ", ") + ")"
}

// Text returns a string that is equal for equal values, written like a key. v must be addressable.
func (t *Tuple) Text(v reflect.Value) (string, error) {
	var text string
	for i := range t.parts {
		p := &t.parts[i]
		cell, err := p.get(p.in(v), &p.column)
		if err != nil {
			return "", fmt.Errorf("%s%w", p.name, err)
		}
		if i > 0 {
			text += "/"
		}
		switch {
		case cell.Null:
			text += "%null"
		case len(t.parts) == 1 && !p.column.Null:
			text = cell.Format(&p.column)
		default:
			text += rowkey.Escape(cell.Format(&p.column))
		}
	}
	return text, nil
}

// AppendSorted appends bytes that sort like the value, which must be addressable. They are never a
// prefix of another value's.
func (t *Tuple) AppendSorted(to []byte, v reflect.Value) ([]byte, error) {
	for i := range t.parts {
		p := &t.parts[i]
		cell, err := p.get(p.in(v), &p.column)
		if err != nil {
			return nil, fmt.Errorf("%s%w", p.name, err)
		}
		to = appendSorted(to, cell, &p.column)
	}
	return to, nil
}

// AppendSortedKey is like [Tuple.AppendSorted], for the text of a key.
func (t *Type) AppendSortedKey(to []byte, key string) []byte {
	for i, cell := range t.Cells(make([]schema.Value, 0, 4), key, Missing) {
		to = appendSorted(to, cell, &t.Columns[i].Type)
	}
	return to
}

// UnpackKey is the reverse of [Type.Key]. It fills a zero key, which must be addressable.
func (t *Type) UnpackKey(text string, key reflect.Value) error {
	for i, cell := range t.Cells(make([]schema.Value, 0, 4), text, Missing) {
		f := &t.fields[i]
		if err := f.set(f.in(key), cell, &f.column); err != nil {
			return fmt.Errorf("column %s: %w", t.Columns[i].Name, err)
		}
	}
	return nil
}

// appendSorted appends one cell. The tables of indexes store these bytes, so they never change:
//
//	a column that can be null   0 for null; otherwise 1, and then one of the following
//	string, bytes, UUID         its bytes, with 0 255 for each 0; then 0 0
//	float64                     its 8 bytes, all inverted if it is negative, and else only the sign
//	any other, as an integer    128 ± the length of its magnitude; the magnitude, inverted if negative
func appendSorted(to []byte, cell schema.Value, t *schema.Type) []byte {
	if cell.Null {
		return append(to, 0)
	}
	if t.Null {
		to = append(to, 1)
	}
	switch t.Kind {
	case schema.Text, schema.Bytes, schema.UUID:
		to = append(to, strings.ReplaceAll(cell.Text, "\x00", "\x00\xff")...)
		return append(to, 0, 0)
	case schema.Float64:
		if cell.Int < 0 {
			return binary.BigEndian.AppendUint64(to, ^uint64(cell.Int))
		}
		return binary.BigEndian.AppendUint64(to, uint64(cell.Int)|1<<63)
	}
	if cell.Text != "" { // a large decimal
		n := cell.Big()
		return appendMagnitude(to, n.Sign() < 0, n.Bytes())
	}
	n := uint64(cell.Int)
	if cell.Int < 0 {
		n = -n
	}
	magnitude := binary.BigEndian.AppendUint64(make([]byte, 0, 8), n)
	for len(magnitude) > 0 && magnitude[0] == 0 {
		magnitude = magnitude[1:]
	}
	return appendMagnitude(to, cell.Int < 0, magnitude)
}

func appendMagnitude(to []byte, negative bool, magnitude []byte) []byte {
	const zero = math.MaxInt8 + 1
	if !negative {
		to = append(to, byte(zero+len(magnitude)))
		return append(to, magnitude...)
	}
	to = append(to, byte(zero-len(magnitude)))
	for _, b := range magnitude {
		to = append(to, ^b)
	}
	return to
}
