package rules

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/schema"
)

// Value is the value of a column. What Int means depends on the column's type: a bool is 0 or
// 1, a date is a number of days and a timestamp a number of microseconds since 1970, a decimal
// has no point, and a float64 has its bits. Text, bytes, UUIDs and JSON are in Text.
type Value struct {
	Int  int64
	Text string
	Null bool
}

// Null is the value null.
var Null = Value{Null: true}

// valueOf converts the result of an expression to the type of a column.
func valueOf(v ref.Val, t *schema.Type) (Value, error) {
	if v == types.NullValue {
		if !t.Null {
			return Value{}, errors.New("the value is null, and the column can't be")
		}
		return Null, nil
	}
	switch v := v.(type) {
	case types.Int:
		return ofInt(int64(v), t)
	case types.String:
		return ofText(string(v), t)
	case *expr.Decimal:
		if t.Kind != schema.Decimal {
			return ofText(v.String(), t)
		}
		return ofDecimal(v, t)
	case types.Bool:
		if v {
			return Value{Int: 1}, nil
		}
		return Value{}, nil
	case expr.Date:
		if !v.InRange() {
			return Value{}, errYear
		}
		return Value{Int: int64(v)}, nil
	case types.Timestamp:
		if year := v.UTC().Year(); year < 0 || year > 9999 {
			return Value{}, errYear
		}
		return Value{Int: v.UnixMicro()}, nil
	case types.Double:
		return Value{Int: int64(math.Float64bits(float64(v)))}, nil
	case types.Bytes:
		if t.Length > 0 && len(v) > t.Length {
			return Value{}, fmt.Errorf("the value has more than %d bytes", t.Length)
		}
		return Value{Text: string(v)}, nil
	}
	return Value{}, fmt.Errorf("a value of type %s does not fit into %s", v.Type().TypeName(), t)
}

var errYear = errors.New("the value is not in the years 0 to 9999")

func ofInt(n int64, t *schema.Type) (Value, error) {
	switch {
	case t.Kind == schema.Int32 && n != int64(int32(n)):
		return Value{}, errors.New("the number does not fit into int32")
	case t.Kind == schema.Decimal:
		return ofDecimal(expr.ParseDecimal(strconv.AppendInt(nil, n, 10)), t)
	}
	return Value{Int: n}, nil
}

func ofText(s string, t *schema.Type) (Value, error) {
	switch {
	case t.Kind == schema.Decimal:
		return ofDecimal(expr.ParseDecimal([]byte(s)), t)
	case t.Kind == schema.UUID && !uuid.MatchString(s):
		return Value{}, errors.New("the value is not a UUID")
	case t.Kind == schema.UUID:
		return Value{Text: strings.ToLower(s)}, nil
	case t.Length > 0 && len(s) > t.Length && utf8.RuneCountInString(s) > t.Length:
		return Value{}, fmt.Errorf("the value has more than %d characters", t.Length)
	case strings.IndexByte(s, 0) >= 0:
		return Value{}, errors.New("the value has a character with the code 0, which databases can't store")
	}
	return Value{Text: s}, nil
}

var uuid = regexp.MustCompile(`^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$`)

// ofDecimal converts a decimal to the scale of a column. It never rounds.
func ofDecimal(d *expr.Decimal, t *schema.Type) (Value, error) {
	if !d.Valid() {
		return Value{}, expr.ErrNotDecimal
	}
	switch small, large, exact := d.Scaled(t.Scale); {
	case !exact:
		return Value{}, fmt.Errorf("the number has more than %d digits after the point", t.Scale)
	case large != nil:
		return ofBig(large), nil
	default:
		return Value{Int: small}, nil
	}
}

// ofBig returns a decimal. Most fit into Int. Larger ones are in Text.
func ofBig(n *big.Int) Value {
	if n.IsInt64() {
		return Value{Int: n.Int64()}
	}
	return Value{Text: n.String()}
}

func (v Value) big() *big.Int {
	if v.Text == "" {
		return big.NewInt(v.Int)
	}
	n, _ := new(big.Int).SetString(v.Text, 10)
	return n
}

// Format returns a value as text, as it is in tests and in exported files.
func (v Value) Format(t *schema.Type) string {
	switch t.Kind {
	case schema.Bool:
		return strconv.FormatBool(v.Int != 0)
	case schema.Date:
		return expr.Date(v.Int).String()
	case schema.Timestamp:
		return time.UnixMicro(v.Int).UTC().Format(TimeLayout)
	case schema.Float64:
		return strconv.FormatFloat(v.Float(), 'g', -1, 64)
	case schema.Int64, schema.Int32:
		return strconv.FormatInt(v.Int, 10)
	case schema.Decimal:
		if v.Text != "" {
			return point(v.Text, t.Scale)
		}
		return point(strconv.FormatInt(v.Int, 10), t.Scale)
	}
	if t.Kind == schema.Bytes {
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

// Less orders two values of a type. Null comes first.
func Less(t *schema.Type, a, b Value) bool { return Compare(t, a, b) < 0 }

// Compare returns -1, 0 or 1. Null comes first.
func Compare(t *schema.Type, a, b Value) int {
	switch {
	case a.Null || b.Null:
		return ofBool(b.Null) - ofBool(a.Null)
	case t.Kind == schema.Float64:
		return ofBool(a.Float() > b.Float()) - ofBool(a.Float() < b.Float())
	case t.Kind == schema.Decimal && a.Text+b.Text != "":
		return a.big().Cmp(b.big())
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

// Parse reads a value as it is written in a sink file.
func Parse(text string, t *schema.Type) (Value, error) {
	switch t.Kind {
	case schema.Int64, schema.Int32:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return Value{}, fmt.Errorf("%q is not an integer", text)
		}
		return ofInt(n, t)
	case schema.Bool:
		b, err := strconv.ParseBool(text)
		return Value{Int: int64(ofBool(b))}, err
	case schema.Date:
		d, err := expr.ParseDate(text)
		if err != nil {
			err = fmt.Errorf("%q: %w", text, err)
		}
		return Value{Int: int64(d)}, err
	case schema.Timestamp:
		at, err := expr.ParseTime(text)
		if err != nil {
			return Value{}, fmt.Errorf("%q is not a time such as 2026-03-01T10:00:00Z", text)
		}
		return Value{Int: at.UnixMicro()}, nil
	case schema.Float64:
		f, err := strconv.ParseFloat(text, 64)
		return Value{Int: int64(math.Float64bits(f))}, err
	}
	if t.Kind == schema.Bytes {
		b, err := hex.DecodeString(text)
		return Value{Text: string(b)}, err
	}
	return ofText(text, t)
}
