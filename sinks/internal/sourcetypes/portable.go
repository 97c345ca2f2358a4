package sourcetypes

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// The largest decimal of MySQL. A numeric without a precision gets it.
const (
	digitsMax = 65
	scaleMax  = 30
)

// keyCharacters is how many characters the strings in a key of MySQL can have together, with room for
// other columns.
const keyCharacters = 720

// varcharMax is the longest varchar that keeps its length in MySQL, where all of them share the 65,535 bytes of a row.
const varcharMax = 255

var portableKinds = map[string]schema.Kind{
	"int2": schema.Int32, "int4": schema.Int32, "int8": schema.Int64, "oid": schema.Int64, "bool": schema.Bool,
	"float4": schema.Float64, "float8": schema.Float64, "numeric": schema.Decimal, "uuid": schema.UUID, "bytea": schema.Bytes,
	"date": schema.Date, "timestamp": schema.Timestamp, "timestamptz": schema.Timestamp,
}

// portable returns a column for SQLite or MySQL. keys is the number of columns in the table's key.
//
// JSON is kept as text, which the JSON functions of all these databases take. MySQL's own type would round numbers.
func (t Target) portable(source *capture.Type, key bool, keys int) (Column, error) {
	out := Column{remedy: fmt.Sprintf(
		"%s can't store it: change the value in the source and run waltz sink rebuild, leave the column out of the views, or use PostgreSQL as the target", t.Dialect)}
	out.Type.Kind = schema.Text
	scalar := source.Schema == builtIn && !source.Array
	if kind, known := portableKinds[source.Name]; known && scalar {
		out.Type.Kind = kind
	}
	out.parse = parserOf(out.Type.Kind)
	out.Narrow = slices.Contains([]schema.Kind{schema.Decimal, schema.Float64, schema.Date, schema.Timestamp}, out.Type.Kind)
	switch {
	case !scalar:
	case source.Name == "money":
		return out, errors.New("as text, it would give wrong sums: change it to numeric in the source, or leave it out of the views")
	case source.Name == "numeric":
		out.Type.Digits, out.Type.Scale = digitsOf(source.Modifier)
		if !key { // two keys must not become one
			out.parse = parseRounded
		}
	case source.Name == "bpchar":
		out.parse = parsePadded
	case out.Type.Kind == schema.Float64:
		out.parse = floatParser(source.Name == "float4", t.Dialect == sqldialect.SQLite)
	}
	if t.Dialect != sqldialect.MySQL || out.Type.Kind != schema.Text && out.Type.Kind != schema.Bytes {
		return out, nil
	}
	length := 0
	if scalar {
		length = lengthOf(source)
	}
	switch room := keyCharacters / max(1, keys); {
	case key && (length == 0 || length > room):
		out.Type.Length = room
		out.Narrow = true
	case key, length <= varcharMax:
		out.Type.Length = length
	}
	return out, nil
}

// digitsOf returns the size of the decimal for a numeric with a modifier.
func digitsOf(modifier int32) (digits, scale int) {
	if modifier < modifierOffset {
		return digitsMax, scaleMax
	}
	packed := modifier - modifierOffset
	precision := int(packed >> 16)
	scale = int((packed&0x7ff)^0x400) - 0x400 // 11 bits with a sign
	whole := max(0, precision-scale)
	scale = min(max(0, scale), scaleMax)
	return max(1, min(whole+scale, digitsMax)), scale
}
