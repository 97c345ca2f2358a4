// Package schema has the types of record fields and table columns, and the values of columns.
package schema

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Kind is a type without its details.
type Kind int

// The kinds. Text, bytes and decimals can have a size.
const (
	Int64 Kind = iota + 1
	Int32
	Bool
	Text
	Bytes
	Decimal
	Date
	Timestamp // in microseconds, UTC
	UUID
	JSON
	Float64
	List
	Record
	Native // a type of PostgreSQL: see [NativeType]
)

var kinds = []string{"", "int64", "int32", "bool", "text", "bytes", "decimal", "date", "timestamp", "uuid", "json", "float64", "list", "record", "native"}

// String returns the kind as it is written in a sink file.
func (k Kind) String() string { return kinds[k] }

// Names returns the names of the scalar types.
func Names() []string { return kinds[Int64 : Float64+1] }

// Type is the type of a field or a column.
type Type struct {
	Kind   Kind
	Length int // largest number of characters of text, or of bytes; 0 means no limit
	Digits int // of a decimal, in all
	Scale  int // digits of a decimal after the point
	Null   bool
	Values []string // the texts with which an expression may compare it; nil means any

	Native *NativeType `json:",omitempty"` // of the kind Native

	// Of the fields of protobuf messages.
	Enum     bool // Values has its names
	Implicit bool // there is no difference between its default and no value
	Wrapper  bool // such as google.protobuf.StringValue

	Unsigned bool    `json:"-"` // an Int64 that goes up to the largest uint64
	Default  *string `json:"-"` // as it is declared; bytes are in base64
	Map      *Map    `json:"-"` // of JSON that is a map

	Elem   *Type   // of a list
	Fields []Field // of a record
	Name   string  // path of a record, such as record.postings
}

// Map has the types of a map's entries.
type Map struct{ Key, Value Type }

// Field is a field of a record.
type Field struct {
	Name string
	Type Type
}

// Scalar names the types that a column can have, for messages.
const Scalar = "int64, int32, bool, text, text(N), bytes, decimal(P,S), date, timestamp, uuid, json or float64"

var typePattern = regexp.MustCompile(`^([a-z0-9]+)(?:\((\d{1,5})(?:,\s*(\d{1,2}))?\))?(\?)?$`)

// Parse returns the scalar type that a text means, such as text(32), or int64? if it may be
// null.
func Parse(text string) (Type, error) {
	m := typePattern.FindStringSubmatch(strings.TrimSpace(text))
	if m == nil {
		return Type{}, fmt.Errorf("type %q: want %s", text, Scalar)
	}
	t := Type{Null: m[4] != ""}
	for k := Int64; k <= Float64; k++ {
		if kinds[k] == m[1] {
			t.Kind = k
		}
	}
	size, _ := strconv.Atoi(m[2])
	scale, _ := strconv.Atoi(m[3])
	switch {
	case t.Kind == 0:
		return Type{}, fmt.Errorf("type %q: want %s", text, Scalar)
	case t.Kind == Decimal && m[2] != "":
		t.Digits, t.Scale = size, scale
		if size < 1 || size > 38 || scale > size {
			return Type{}, fmt.Errorf("type %q: a decimal has 1 to 38 digits", text)
		}
	case t.Kind == Decimal:
		t.Digits = 38
	case (t.Kind == Text || t.Kind == Bytes) && m[3] == "":
		t.Length = size
	case m[2] != "":
		return Type{}, fmt.Errorf("type %q: %s has no size", text, t.Kind)
	}
	return t, nil
}

// String returns the type as it is written in a sink file.
func (t Type) String() string {
	s := t.Kind.String()
	switch {
	case t.Kind == Native:
		s = t.Native.String()
	case t.Kind == Decimal:
		s = fmt.Sprintf("decimal(%d,%d)", t.Digits, t.Scale)
	case t.Length > 0:
		s = fmt.Sprintf("%s(%d)", s, t.Length)
	}
	if t.Null {
		s += "?"
	}
	return s
}

// Number reports whether values of the type can be added.
func (t Type) Number() bool {
	return t.Kind == Int64 || t.Kind == Int32 || t.Kind == Decimal || t.Kind == Float64
}

// Field returns a field of a record.
func (t Type) Field(name string) (Field, bool) {
	for _, f := range t.Fields {
		if f.Name == name {
			return f, true
		}
	}
	return Field{}, false
}

// FieldNames returns the names of a record's fields, in their order.
func (t Type) FieldNames() []string {
	return xslices.Map(t.Fields, func(f Field) string { return f.Name })
}
