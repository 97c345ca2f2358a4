package tables

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"math/big"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// appendKey appends the key of a row. Keys that are the same to the database have the same bytes.
func appendKey(d sqldialect.Dialect, key []byte, v *rules.View, cells []rules.Value) []byte {
	for i, c := range cells[:v.Keys] {
		c = normalKey(d, v.Columns[i].Type.Kind, c)
		key = binary.AppendVarint(key, c.Int)
		key = binary.AppendUvarint(key, uint64(len(c.Text)))
		key = append(key, c.Text...)
	}
	return key
}

// normalKey returns one value for all that are the same in a column of a key.
func normalKey(d sqldialect.Dialect, kind schema.Kind, c rules.Value) rules.Value {
	switch {
	case kind == schema.Float64 && c.Float() == 0: // also -0
		c.Int = 0
	case kind == schema.JSON && d == sqldialect.PostgreSQL:
		c.Text = rowdiff.NormalJSON(c.Text, canonical)
	}
	return c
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
	return rowdiff.SameJSON(a.Text, b.Text, func(a, b json.Number) bool {
		return canonical(string(a)) == canonical(string(b)) || d == sqldialect.MySQL && sameDouble(a, b)
	})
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
