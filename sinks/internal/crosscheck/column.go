package crosscheck

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// kind says how the values of a column are brought into one form.
type kind int

const (
	asText    kind = iota
	asDecimal      // without zeros at the end of its fraction
	asDouble
	asSingle
	asBool
	asTime   // in UTC
	asBytes  // in PostgreSQL's hex format
	asPadded // without spaces at its end
	asJSON
)

// kinds has the kinds of PostgreSQL's types, by the driver's names for them.
var kinds = map[string]kind{
	"INT2": asDecimal, "INT4": asDecimal, "INT8": asDecimal, "OID": asDecimal, "NUMERIC": asDecimal, "FLOAT8": asDouble, "FLOAT4": asSingle,
	"BOOL": asBool, "DATE": asTime, "TIMESTAMP": asTime, "TIMESTAMPTZ": asTime, "BYTEA": asBytes, "BPCHAR": asPadded,
	"JSON": asJSON, "JSONB": asJSON, "TEXT": asText, "VARCHAR": asText, "NAME": asText, "UUID": asText,
}

// column is a column of a result.
type column struct {
	name      string
	kind      kind
	precision verify.Precision
}

// cellBytesMax is the length from which on a value is replaced by its beginning and a hash.
const cellBytesMax = 200

// cell returns the text that a value has in every database. printed says that PostgreSQL has printed it.
// A value that is not of the column's kind stays as it is.
func (c *column) cell(value any, printed bool) schema.Value {
	if value == nil {
		return schema.Null
	}
	text := c.normal(textOf(value), printed)
	if len(text) > cellBytesMax && c.precision == verify.Exact {
		text = fmt.Sprintf("%s… (%d bytes, SHA-256 %.12x)", strings.ToValidUTF8(text[:cellBytesMax/2], ""), len(text), sha256.Sum256([]byte(text)))
	}
	return schema.Value{Text: text}
}

func textOf(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case []byte:
		return string(v)
	case int64:
		return strconv.FormatInt(v, 10)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case time.Time:
		return v.UTC().Format(timeLayout)
	}
	return fmt.Sprint(value)
}

func (c *column) normal(text string, printed bool) string {
	switch c.kind {
	case asDecimal:
		if c.precision != verify.Quotient { // the digits of a quotient say how exact it is
			return shortDecimal(text)
		}
	case asDouble, asSingle:
		return shortFloat(text, c.kind == asSingle && printed)
	case asBool:
		if b, err := strconv.ParseBool(text); err == nil {
			return strconv.FormatBool(b)
		}
	case asTime:
		return inUTC(text)
	case asBytes:
		if !printed {
			return `\x` + hex.EncodeToString([]byte(text))
		}
	case asPadded:
		return strings.TrimRight(text, " ")
	case asJSON:
		return rowdiff.NormalJSON(text, shortDecimal)
	}
	return text
}

func shortDecimal(text string) string {
	if strings.Contains(text, ".") && !strings.ContainsAny(text, "eE") {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	if text == "-0" {
		return "0"
	}
	return text
}

// shortFloat returns the shortest text of a double. A single becomes the double that has its value.
func shortFloat(text string, single bool) string {
	bits := 64
	if single {
		bits = 32
	}
	f, err := strconv.ParseFloat(text, bits)
	switch {
	case err != nil:
		return text
	case f == 0:
		return "0"
	}
	return strconv.FormatFloat(f, 'g', -1, 64)
}

const timeLayout = "2006-01-02 15:04:05.999999"

var timeLayouts = []string{
	time.DateOnly, time.DateTime, time.DateTime + "Z07", time.DateTime + "Z07:00", time.DateTime + "Z07:00:00",
}

// inUTC returns a date or a time in UTC. Midnight is only a date.
func inUTC(text string) string {
	spaced := strings.Replace(text, "T", " ", 1)
	for _, layout := range timeLayouts {
		if at, err := time.Parse(layout, spaced); err == nil {
			return strings.TrimSuffix(at.UTC().Format(timeLayout), " 00:00:00")
		}
	}
	return text
}

// precisionOf returns how exact a column of a view is. typ is its type in the source, and floats says that the
// target has floating-point numbers in it. collated says that different strings can be equal.
func precisionOf(typ string, floats, divides, collated bool) verify.Precision {
	k, known := kinds[typ]
	switch {
	case k == asSingle:
		return verify.Single
	case k == asDouble, k == asDecimal && floats:
		return verify.Float
	case typ == "NUMERIC" && divides:
		return verify.Quotient
	case !known, k == asJSON, collated && slices.Contains([]kind{asText, asPadded}, k):
		return verify.Loose
	}
	return verify.Exact
}
