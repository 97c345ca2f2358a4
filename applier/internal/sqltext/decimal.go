// Package sqltext reads decimals and times that SQL has as text, and calculates with such decimals
// as PostgreSQL does. The functions that applier/sqlite adds to SQLite use it, and so do the
// queries of a service.
package sqltext

import (
	"math/big"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Decimal is an exact number with a fixed number of digits after its point. It is immutable.
type Decimal struct {
	digits *big.Int
	scale  int
}

// ScaleMax limits exponents, and the digits after the point to which a number is rounded.
const ScaleMax = 1000

// Integer returns a decimal without a point.
func Integer(n int64) Decimal { return Decimal{big.NewInt(n), 0} }

// ParseDecimal reads a number such as -1.50 or 1e-3. value may also be an int64 or a float64.
func ParseDecimal(value any) (_ Decimal, ok bool) {
	switch v := value.(type) {
	case int64:
		return Integer(v), true
	case float64:
		return parseDecimal(strconv.FormatFloat(v, 'f', -1, 64))
	case string:
		return parseDecimal(strings.TrimSpace(v))
	case []byte:
		return ParseDecimal(string(v))
	}
	return Decimal{}, false
}

func parseDecimal(text string) (_ Decimal, ok bool) {
	exponent := 0
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		var err error
		exponent, err = strconv.Atoi(text[i+1:])
		if err != nil || exponent < -ScaleMax || exponent > ScaleMax {
			return Decimal{}, false
		}
		text = text[:i]
	}
	whole, fraction, _ := strings.Cut(text, ".")
	digits, ok := new(big.Int).SetString(whole+fraction, 10)
	if !ok || strings.ContainsAny(fraction, "+-") {
		return Decimal{}, false
	}
	d := Decimal{digits, len(fraction) - exponent}
	return d.widened(0), true
}

// String returns the number with all digits of its scale, and without an exponent.
func (d Decimal) String() string {
	return schema.OfBig(d.digits).Format(&schema.Type{Kind: schema.Decimal, Scale: d.scale})
}

func power(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// widened returns the same number with at least a scale.
func (d Decimal) widened(scale int) Decimal {
	if scale <= d.scale {
		return d
	}
	return Decimal{new(big.Int).Mul(d.digits, power(scale-d.scale)), scale}
}

// aligned calls an operation with the digits of two numbers in the larger of their scales.
func (d Decimal) aligned(e Decimal, operation func(z, x, y *big.Int) *big.Int) Decimal {
	return Decimal{operation(new(big.Int), d.widened(e.scale).digits, e.widened(d.scale).digits), max(d.scale, e.scale)}
}

// Compare returns -1, 0 or 1.
func (d Decimal) Compare(e Decimal) int {
	return d.widened(e.scale).digits.Cmp(e.widened(d.scale).digits)
}

// Sign returns -1, 0 or 1.
func (d Decimal) Sign() int { return d.digits.Sign() }

// Abs returns the number without its sign.
func (d Decimal) Abs() Decimal { return Decimal{new(big.Int).Abs(d.digits), d.scale} }

// Add returns d + e.
func (d Decimal) Add(e Decimal) Decimal { return d.aligned(e, (*big.Int).Add) }

// Sub returns d - e.
func (d Decimal) Sub(e Decimal) Decimal { return d.aligned(e, (*big.Int).Sub) }

// Rem returns the remainder of d / e, which has the sign of d. e must not be zero.
func (d Decimal) Rem(e Decimal) Decimal { return d.aligned(e, (*big.Int).Rem) }

// Mul returns d * e.
func (d Decimal) Mul(e Decimal) Decimal {
	return Decimal{new(big.Int).Mul(d.digits, e.digits), d.scale + e.scale}
}

// Div returns d / e with at least 16 significant digits. e must not be zero.
func (d Decimal) Div(e Decimal) Decimal {
	// PostgreSQL estimates the size of the quotient from the operands' first groups of four digits.
	weight, first := d.firstGroup()
	divisorWeight, divisorFirst := e.firstGroup()
	weight -= divisorWeight
	if first <= divisorFirst {
		weight--
	}
	scale := max(min(16-4*weight, ScaleMax), d.scale, e.scale)
	return Decimal{quotient(d.widened(scale+e.scale).digits, e.digits), scale}
}

// firstGroup returns the position and the value of the first digit in base 10,000.
func (d Decimal) firstGroup() (weight, value int) {
	if d.Sign() == 0 {
		return 0, 0
	}
	d = d.Abs().widened((d.scale + 3) / 4 * 4)
	text := d.digits.String()
	groups := (len(text) + 3) / 4
	value, _ = strconv.Atoi(text[:len(text)-4*(groups-1)]) // they are digits
	return groups - 1 - d.scale/4, value
}

// quotient rounds a half away from zero.
func quotient(x, y *big.Int) *big.Int {
	q, r := new(big.Int).QuoRem(x, y, new(big.Int))
	if r.Lsh(r, 1).CmpAbs(y) >= 0 {
		q.Add(q, big.NewInt(int64(x.Sign()*y.Sign())))
	}
	return q
}

// Round rounds a half away from zero. A negative scale rounds to tens, hundreds and so on.
func (d Decimal) Round(scale int) Decimal { return d.rescaled(scale, quotient) }

// Truncate rounds towards zero.
func (d Decimal) Truncate(scale int) Decimal { return d.rescaled(scale, new(big.Int).Quo) }

// Floor returns the largest integer that is not above d.
func (d Decimal) Floor() Decimal { return d.rescaled(0, new(big.Int).Div) }

// Ceil returns the smallest integer that is not below d.
func (d Decimal) Ceil() Decimal { return Integer(0).Sub(Integer(0).Sub(d).Floor()) }

func (d Decimal) rescaled(scale int, divide func(x, y *big.Int) *big.Int) Decimal {
	if scale >= d.scale {
		return d.widened(scale)
	}
	return Decimal{divide(d.digits, power(d.scale-scale)), scale}.widened(0)
}
