package schema

import (
	"encoding/hex"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// Value is the value of a column. What Int means depends on the column's type: a bool is 0 or
// 1, a date is a number of days and a timestamp a number of microseconds since 1970, a decimal
// has no point, and a float64 has its bits. Text, bytes, UUIDs, JSON and native values are in Text.
type Value struct {
	Int  int64
	Text string
	Null bool
}

// Null is the value null.
var Null = Value{Null: true}

// OfBig returns a decimal. Most fit into Int. Larger ones are in Text.
func OfBig(n *big.Int) Value {
	if n.IsInt64() {
		return Value{Int: n.Int64()}
	}
	return Value{Text: n.String()}
}

// Big returns the digits of a decimal, without its point.
func (v Value) Big() *big.Int {
	if v.Text == "" {
		return big.NewInt(v.Int)
	}
	n, _ := new(big.Int).SetString(v.Text, 10)
	return n
}

// Format returns a value as text, as it is in tests and in exported files.
func (v Value) Format(t *Type) string {
	switch t.Kind {
	case Bool:
		return strconv.FormatBool(v.Int != 0)
	case Date:
		return time.Unix(v.Int*secondsPerDay, 0).UTC().Format(time.DateOnly)
	case Timestamp:
		return time.UnixMicro(v.Int).UTC().Format(TimeLayout)
	case Float64:
		return strconv.FormatFloat(v.Float(), 'g', -1, 64)
	case Int64, Int32:
		return strconv.FormatInt(v.Int, 10)
	case Decimal:
		if v.Text != "" {
			return point(v.Text, t.Scale)
		}
		return point(strconv.FormatInt(v.Int, 10), t.Scale)
	}
	if t.Kind == Bytes {
		return hex.EncodeToString([]byte(v.Text))
	}
	return v.Text
}

// TimeLayout is how timestamps are written: in UTC, with microseconds.
const TimeLayout = "2006-01-02T15:04:05.000000Z"

// Float returns the value of a float64.
func (v Value) Float() float64 { return math.Float64frombits(uint64(v.Int)) }

// point writes a number with a decimal point before the last digits.
func point(s string, scale int) string {
	if scale == 0 {
		return s
	}
	s, minus := strings.CutPrefix(s, "-")
	s = strings.Repeat("0", max(0, scale+1-len(s))) + s
	s = s[:len(s)-scale] + "." + s[len(s)-scale:]
	if minus {
		return "-" + s
	}
	return s
}

// Compare returns -1, 0 or 1. Null comes first.
func Compare(t *Type, a, b Value) int {
	switch {
	case a.Null || b.Null:
		return ofBool(b.Null) - ofBool(a.Null)
	case t.Kind == Float64:
		return ofBool(a.Float() > b.Float()) - ofBool(a.Float() < b.Float())
	case t.Kind == Decimal && a.Text+b.Text != "":
		return a.Big().Cmp(b.Big())
	case a.Int != b.Int:
		return ofBool(a.Int > b.Int) - ofBool(a.Int < b.Int)
	}
	return strings.Compare(a.Text, b.Text)
}

func ofBool(b bool) int {
	if b {
		return 1
	}
	return 0
}

const secondsPerDay = 24 * 60 * 60
