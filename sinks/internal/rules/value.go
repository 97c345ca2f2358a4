package rules

import (
	"errors"
	"fmt"
	"math"
	"strconv"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/expr"
)

// Value is the value of a column.
type Value = schema.Value

// valueOf converts the result of an expression to the type of a column.
func valueOf(v ref.Val, t *schema.Type) (Value, error) {
	if v == types.NullValue {
		if !t.Null {
			return Value{}, errors.New("the value is null, and the column can't be")
		}
		return schema.Null, nil
	}
	switch v := v.(type) {
	case types.Int:
		return ofInt(int64(v), t)
	case types.Uint:
		if t.Kind != schema.Decimal {
			return Value{}, fmt.Errorf("the uint64 does not fit into %s: give the column the type decimal(20,0), or store string(…) of it", t)
		}
		return ofText(strconv.FormatUint(uint64(v), 10), t)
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
	if t.Kind == schema.Decimal {
		return ofDecimal(expr.ParseDecimal(strconv.AppendInt(nil, n, 10)), t)
	}
	return schema.OfInt(n, t)
}

func ofText(s string, t *schema.Type) (Value, error) {
	if t.Kind == schema.Decimal {
		return ofDecimal(expr.ParseDecimal([]byte(s)), t)
	}
	return schema.OfText(s, t)
}

// ofDecimal converts a decimal to the scale of a column. It never rounds.
func ofDecimal(d *expr.Decimal, t *schema.Type) (Value, error) {
	if !d.Valid() {
		return Value{}, expr.ErrNotDecimal
	}
	switch small, large, exact := d.Scaled(t.Scale); {
	case !exact:
		return Value{}, fmt.Errorf("the number has more than %d digits after the point", t.Scale)
	case large != nil:
		return schema.OfBig(large), nil
	default:
		return Value{Int: small}, nil
	}
}

// Less orders two values of a type. Null comes first.
func Less(t *schema.Type, a, b Value) bool { return schema.Compare(t, a, b) < 0 }

// Parse reads a value as it is written in a sink file. It takes more forms of times and decimals than
// [schema.ParseValue].
func Parse(text string, t *schema.Type) (Value, error) {
	switch t.Kind {
	case schema.Timestamp:
		at, err := expr.ParseTime(text)
		if err != nil {
			return Value{}, fmt.Errorf("%q is not a time such as 2026-03-01T10:00:00Z", text)
		}
		return Value{Int: at.UnixMicro()}, nil
	case schema.Decimal:
		return ofText(text, t)
	}
	return schema.ParseValue(text, t)
}
