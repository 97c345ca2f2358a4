package keyset

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// kind says how a driver has given a value, and takes it back. Cursors have these numbers.
type kind byte

const (
	nullValue kind = iota
	integerValue
	floatValue
	textValue
	bytesValue
)

// value is a value as the database has it.
type value struct {
	kind kind
	text string
}

// selected returns the expression that gives a field without loss, whatever the driver makes of its type.
func selected(d sqldialect.Dialect, f *Field) string {
	switch {
	case d == sqldialect.SQLite:
		return "+" + f.SQL // the driver would parse a column that is declared as a date
	case d == sqldialect.PostgreSQL:
		return "CAST(" + f.SQL + " AS text)"
	case f.class == Integer, f.class == Float, f.class == Text, f.class == Bytes:
		return f.SQL
	}
	return "CAST(" + f.SQL + " AS CHAR)"
}

// valueOf converts what a driver gives for [selected].
func valueOf(d sqldialect.Dialect, f *Field, scanned any) value {
	switch v := scanned.(type) {
	case nil:
		return value{}
	case int64:
		return value{integerValue, strconv.FormatInt(v, 10)}
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < 1<<63 { // the databases take 1.0 and 1 for equal
			return value{integerValue, strconv.FormatInt(int64(v), 10)}
		}
		return value{floatValue, strconv.FormatFloat(v, 'g', -1, 64)}
	case string:
		return value{textValue, v}
	case []byte:
		if d == sqldialect.SQLite || f.class == Bytes {
			return value{bytesValue, string(v)}
		}
		return value{textValue, string(v)}
	}
	return value{textValue, fmt.Sprint(scanned)}
}

// argument returns the value for a driver.
func (v value) argument() any {
	switch v.kind {
	case integerValue:
		n, _ := strconv.ParseInt(v.text, 10, 64) // a forged cursor only gets other rows
		return n
	case floatValue:
		x, _ := strconv.ParseFloat(v.text, 64)
		return x
	case bytesValue:
		return []byte(v.text)
	default:
		return v.text
	}
}

// safeMax is the greatest integer that JavaScript tells from the next one.
const safeMax = 1<<53 - 1

// appendJSON appends a value of a column.
func (v value) appendJSON(to []byte, t Type) []byte {
	switch {
	case v.kind == nullValue:
		return append(to, "null"...)
	case v.kind == bytesValue:
		return appendString(to, base64.StdEncoding.EncodeToString([]byte(v.text)))
	case t == Bool && (v.text == "1" || v.text == "true"):
		return append(to, "true"...)
	case t == Bool && (v.text == "0" || v.text == "false"):
		return append(to, "false"...)
	case t == Float || v.kind == floatValue:
		return appendFloat(to, v.text)
	case t == Integer || t == Decimal || v.kind == integerValue:
		if n, err := strconv.ParseInt(v.text, 10, 64); err == nil && -safeMax <= n && n <= safeMax {
			return strconv.AppendInt(to, n, 10)
		}
	case t == JSON:
		if compact, err := json.Marshal(json.RawMessage(strings.ToValidUTF8(v.text, "\uFFFD"))); err == nil {
			return append(to, compact...)
		}
	case t == Timestamp:
		return appendString(to, inUTC(v.text))
	case t == Bytes:
		if b, err := hex.DecodeString(strings.TrimPrefix(v.text, `\x`)); err == nil {
			return appendString(to, base64.StdEncoding.EncodeToString(b))
		}
	}
	return appendString(to, v.text)
}

func appendFloat(to []byte, text string) []byte {
	x, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || math.IsNaN(x):
		return appendString(to, text)
	case math.IsInf(x, 1):
		return appendString(to, "Infinity")
	case math.IsInf(x, -1):
		return appendString(to, "-Infinity")
	}
	number, _ := json.Marshal(x) // it is finite
	return append(to, number...)
}

func appendString(to []byte, s string) []byte {
	quoted, _ := json.Marshal(s) // a string can't fail
	return append(to, quoted...)
}

// timeLayouts are the forms in which PostgreSQL and MySQL write times.
var timeLayouts = []string{time.DateTime + "Z07", time.DateTime, time.DateTime + "Z07:00", time.DateTime + "Z07:00:00"}

// inUTC returns a time in Waltz's form. What is none, such as infinity, stays as it is.
func inUTC(text string) string {
	for _, layout := range timeLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return at.UTC().Format(schema.TimeLayout)
		}
	}
	return text
}
