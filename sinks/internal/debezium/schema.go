// Package debezium knows the JSON that Debezium writes: the schema of an event, the forms of its
// values, and the messages that are no changes. It knows nothing of sink files.
package debezium

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Field is a part of the schema of an event.
type Field struct {
	Name       string            `json:"field"`
	Type       string            `json:"type"` // such as int32 or struct
	Logical    string            `json:"name"` // such as io.debezium.time.Date; may be empty
	Optional   bool              `json:"optional"`
	Parameters map[string]string `json:"parameters"`
	Fields     []Field           `json:"fields"`
}

// Columns returns the columns that the schema of an event describes, or nil.
func Columns(schema []byte) []Field {
	var envelope Field
	if json.Unmarshal(schema, &envelope) != nil {
		return nil
	}
	return xslices.Find(envelope.Fields, func(f Field) bool { return f.Name == "after" }).Fields
}

// Unit returns the unit of a date or time that is a number since 1970, and otherwise 0.
func (f *Field) Unit() time.Duration {
	switch f.Logical {
	case "io.debezium.time.Date", "org.apache.kafka.connect.data.Date":
		return 24 * time.Hour
	case "io.debezium.time.Timestamp", "org.apache.kafka.connect.data.Timestamp":
		return time.Millisecond
	case "io.debezium.time.MicroTimestamp":
		return time.Microsecond
	case "io.debezium.time.NanoTimestamp":
		return time.Nanosecond
	}
	return 0
}

// Scale returns the number of digits after the point, if the field is a decimal with a fixed scale.
func (f *Field) Scale() (scale int, is bool) {
	if f.Logical != "org.apache.kafka.connect.data.Decimal" {
		return 0, false
	}
	scale, err := strconv.Atoi(f.Parameters["scale"])
	return scale, err == nil
}

// Precision returns the number of digits of a decimal, or 0 if the schema does not have it.
func (f *Field) Precision() int {
	digits, _ := strconv.Atoi(f.Parameters["connect.decimal.precision"])
	return digits
}

// IsVariableDecimal reports whether each value of the field is a decimal with a scale of its own.
func (f *Field) IsVariableDecimal() bool { return f.Logical == "io.debezium.data.VariableScaleDecimal" }

// digitsMax is the number of digits that a column can hold.
const digitsMax = 38

// ColumnType returns the type of a column for the field, without regard to null. It returns false if
// the schema does not determine it.
func (f *Field) ColumnType() (schema.Type, bool) {
	if scale, is := f.Scale(); is {
		digits := cmp.Or(f.Precision(), digitsMax) - min(scale, 0)
		scale = min(max(scale, 0), digitsMax)
		return schema.Type{Kind: schema.Decimal, Digits: min(max(digits, scale, 1), digitsMax), Scale: scale}, true
	}
	kind := cmp.Or(logicalKinds[f.Logical], kinds[f.Type])
	switch unit := f.Unit(); {
	case unit == 24*time.Hour:
		kind = schema.Date
	case unit != 0:
		kind = schema.Timestamp
	}
	return schema.Type{Kind: kind}, kind != 0 && !f.IsVariableDecimal()
}

var (
	logicalKinds = map[string]schema.Kind{
		"io.debezium.time.ZonedTimestamp": schema.Timestamp,
		"io.debezium.time.IsoTimestamp":   schema.Timestamp,
		"io.debezium.time.IsoDate":        schema.Date,
		"io.debezium.data.Uuid":           schema.UUID,
		"io.debezium.data.Json":           schema.JSON,
	}
	kinds = map[string]schema.Kind{
		"int8": schema.Int64, "int16": schema.Int64, "int32": schema.Int64, "int64": schema.Int64,
		"float": schema.Float64, "double": schema.Float64, "float32": schema.Float64, "float64": schema.Float64,
		"boolean": schema.Bool, "string": schema.Text, "bytes": schema.Bytes,
		"array": schema.JSON, "map": schema.JSON, "struct": schema.JSON,
	}
)

// Limits of an encoded decimal. No column holds a number that is anywhere near them.
const (
	decimalBytesMax = 1000
	scaleMax        = 2000
)

var errDecimal = errors.New("is not an encoded decimal")

// Decimal returns the text of a decimal that is encoded as base64 of a two's complement integer.
func Decimal(encoded string, scale int) (string, error) {
	b, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(b) == 0 || len(b) > decimalBytesMax || scale > scaleMax || scale < -scaleMax {
		return "", errDecimal
	}
	n := new(big.Int).SetBytes(b)
	sign := ""
	if b[0] >= 0x80 {
		sign = "-"
		n.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))), n)
	}
	digits := n.String()
	if scale <= 0 {
		return sign + digits + strings.Repeat("0", -scale), nil
	}
	digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
	point := len(digits) - scale
	return sign + digits[:point] + "." + digits[point:], nil
}

// VariableDecimal returns the text of a decimal that is a record with its scale and its value.
func VariableDecimal(raw []byte) (string, error) {
	var d struct {
		Scale *int   `json:"scale"`
		Value string `json:"value"`
	}
	if json.Unmarshal(raw, &d) != nil || d.Scale == nil {
		return "", errDecimal
	}
	return Decimal(d.Value, *d.Scale)
}
