package tables

import (
	"encoding/binary"
	"encoding/json"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// appendKey appends the key of a row. Keys that are the same to the database have the same bytes.
func appendKey(d sqldialect.Dialect, key []byte, v *rules.View, cells []rules.Value) []byte {
	for i, c := range cells[:v.Keys] {
		switch kind := v.Columns[i].Type.Kind; {
		case kind == schema.Float64 && c.Float() == 0: // also -0
			c.Int = 0
		case kind == schema.JSON && d == sqldialect.PostgreSQL:
			if value, ok := decodeJSON(c.Text); ok {
				c.Text = string(appendJSON(nil, value))
			}
		}
		key = binary.AppendVarint(key, c.Int)
		key = binary.AppendUvarint(key, uint64(len(c.Text)))
		key = append(key, c.Text...)
	}
	return key
}

// appendJSON appends a decoded value in a form that is the same for equal values.
func appendJSON(b []byte, value any) []byte {
	switch v := value.(type) {
	case map[string]any:
		b = append(b, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			b = appendJSON(strconv.AppendQuote(b, name), v[name])
		}
	case []any:
		b = append(b, '[')
		for _, element := range v {
			b = appendJSON(b, element)
		}
	case json.Number:
		b = append(b, canonical(string(v))...)
	case string:
		b = strconv.AppendQuote(b, v)
	case bool:
		b = strconv.AppendBool(b, v)
	default:
		b = append(b, "null"...)
	}
	return append(b, ';')
}

// equal reports whether two values are the same. Databases write JSON in their own form, so it is
// compared by value.
func equal(d sqldialect.Dialect, t *schema.Type, a, b rules.Value) bool {
	if schema.Compare(t, a, b) == 0 {
		return true
	}
	if t.Kind != schema.JSON || a.Null || b.Null {
		return false
	}
	x, okX := decodeJSON(a.Text)
	y, okY := decodeJSON(b.Text)
	return okX && okY && equalJSON(d, x, y)
}

func decodeJSON(text string) (value any, ok bool) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	err := d.Decode(&value)
	return value, err == nil && strings.TrimSpace(text[d.InputOffset():]) == ""
}

func equalJSON(d sqldialect.Dialect, a, b any) bool {
	same := func(x, y any) bool { return equalJSON(d, x, y) }
	switch a := a.(type) {
	case map[string]any:
		b, is := b.(map[string]any)
		return is && maps.EqualFunc(a, b, same)
	case []any:
		b, is := b.([]any)
		return is && slices.EqualFunc(a, b, same)
	case json.Number:
		b, is := b.(json.Number)
		return is && (canonical(string(a)) == canonical(string(b)) || d == sqldialect.MySQL && sameDouble(a, b))
	}
	return a == b
}

// canonical writes a JSON number as its significant digits and an exponent.
func canonical(number string) string {
	number, power, _ := strings.Cut(strings.ToLower(number), "e")
	number, minus := strings.CutPrefix(number, "-")
	whole, fraction, _ := strings.Cut(number, ".")
	digits := strings.TrimRight(whole+fraction, "0")
	exponent := big.NewInt(int64(len(whole) - len(digits)))
	if n, has := new(big.Int).SetString(power, 10); has {
		exponent.Add(exponent, n)
	}
	if digits = strings.TrimLeft(digits, "0"); digits == "" {
		return "0"
	}
	if minus {
		digits = "-" + digits
	}
	return digits + "e" + exponent.String()
}

// sameDouble reports whether two numbers are the same to MySQL. It keeps all but integers as doubles, and
// may miss the last bit when it reads them.
func sameDouble(a, b json.Number) bool {
	x, errX := a.Float64()
	y, errY := b.Float64()
	return errX == nil && errY == nil && strings.ContainsAny(string(a+b), ".eE") && math.Abs(x-y) <= 1e-15*math.Abs(x)
}
