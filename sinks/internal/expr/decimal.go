package expr

import (
	"errors"
	"math/big"
	"reflect"
	"regexp"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"github.com/cockroachdb/apd/v3"
)

// Decimal is an exact number. It is never changed.
type Decimal struct {
	n       apd.Decimal
	written string // how it was written, unless n gives that
	invalid bool   // what was written is no number; that is an error only where a number is needed
}

// DecimalType is the type of decimals in expressions.
var DecimalType = types.NewOpaqueType("decimal").WithTraits(traits.ComparerType)

const (
	// digitsMax limits the characters and the exponent of a decimal that is read, and about the digits of
	// one that is calculated.
	digitsMax = 1000
	// QuotientScale is the number of digits after the point to which a quotient is rounded.
	QuotientScale = 16
)

var (
	// ErrNotDecimal means that a value is not a decimal number.
	ErrNotDecimal = errors.New("the value is not a decimal number")

	decimalText = regexp.MustCompile(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d{1,3})?$`)
)

// ParseDecimal reads a number such as -4.95 or 1.2E7. See [Decimal.Valid].
func ParseDecimal(text []byte) *Decimal {
	d := new(Decimal)
	if !d.setPlain(text) {
		d.written = string(text)
		d.invalid = len(text) > digitsMax || !decimalText.Match(text)
		if !d.invalid {
			_, _, err := d.n.SetString(d.written)
			d.invalid = err != nil
		}
	}
	return d
}

// setPlain is the quick way for most numbers: at most 18 digits, written as String would write them.
func (d *Decimal) setPlain(text []byte) bool {
	minus := len(text) > 0 && text[0] == '-'
	if minus {
		text = text[1:]
	}
	if len(text) == 0 || len(text) > 18 || len(text) > 1 && text[0] == '0' && text[1] != '.' {
		return false
	}
	n, scale := int64(0), 0
	for i, c := range text {
		switch {
		case c >= '0' && c <= '9':
			n = 10*n + int64(c-'0')
		case c == '.' && scale == 0 && i > 0 && i < len(text)-1:
			scale = len(text) - 1 - i
		default:
			return false
		}
	}
	d.n.SetFinite(n, int32(-scale))
	d.n.Negative = minus
	return n != 0 || !minus
}

func decimalOfInt(n int64) *Decimal {
	d := new(Decimal)
	d.n.SetInt64(n)
	return d
}

func decimalConstant(d *Decimal) *node {
	return constant(decimalOf(max(1, int(d.n.NumDigits())+int(d.n.Exponent)), max(0, int(-d.n.Exponent))), d)
}

// Valid reports whether the decimal is a number.
func (d *Decimal) Valid() bool { return !d.invalid }

// String returns the decimal as it was written, or else with all its digits.
func (d *Decimal) String() string {
	if d.written != "" || d.invalid {
		return d.written
	}
	return d.n.Text('f')
}

// Scaled returns the decimal times 10^scale, which is small if large is nil. It returns false if that is no integer.
func (d *Decimal) Scaled(scale int) (small int64, large *big.Int, exact bool) {
	n := &d.n.Coeff
	if int(d.n.Exponent) != -scale {
		scaled, exact := quotient(&d.n, apd.New(1, 0), scale, truncate)
		if !exact {
			return 0, nil, false
		}
		n = &scaled.n.Coeff
	}
	if n.IsInt64() {
		if small = n.Int64(); d.n.Negative {
			small = -small
		}
		return small, nil, true
	}
	if large = n.MathBigInt(); d.n.Negative {
		large = new(big.Int).Neg(large)
	}
	return 0, large, true
}

type rounding bool

const (
	truncate     rounding = false
	awayFromZero rounding = true // if it is at least half way there
)

// quotient returns a / b with so many digits after the point, and whether that is exact.
func quotient(a, b *apd.Decimal, scale int, r rounding) (*Decimal, bool) {
	var top, bottom, rest, power apd.BigInt
	top.Set(&a.Coeff)
	bottom.Set(&b.Coeff)
	shift, side := int64(a.Exponent)-int64(b.Exponent)+int64(scale), &top
	if shift < 0 {
		shift, side = -shift, &bottom
	}
	for ; shift > 0; shift -= 18 {
		ten := int64(1)
		for range min(shift, 18) {
			ten *= 10
		}
		side.Mul(side, power.SetInt64(ten))
	}
	d := new(Decimal)
	d.n.Coeff.QuoRem(&top, &bottom, &rest)
	exact := rest.Sign() == 0
	if r == awayFromZero && rest.Add(&rest, &rest).Cmp(&bottom) >= 0 {
		d.n.Coeff.Add(&d.n.Coeff, power.SetInt64(1))
	}
	d.n.Exponent, d.n.Negative = int32(-scale), a.Negative != b.Negative && d.n.Coeff.Sign() != 0
	return d, exact
}

// ofDecimals returns a function of two decimals as one of two values.
func ofDecimals(f func(out, a, b *apd.Decimal) error) func(x, y ref.Val) ref.Val {
	return func(x, y ref.Val) ref.Val {
		a, b, out := x.(*Decimal), y.(*Decimal), new(Decimal)
		if a.invalid || b.invalid {
			return types.WrapErr(ErrNotDecimal)
		}
		if err := f(&out.n, &a.n, &b.n); err != nil {
			return types.WrapErr(err)
		}
		if out.n.Coeff.BitLen() > 4*digitsMax || max(out.n.Exponent, -out.n.Exponent) > digitsMax {
			return types.NewErr("a decimal has more than %d digits", digitsMax)
		}
		out.n.Negative = out.n.Negative && !out.n.IsZero()
		return out
	}
}

// ofDecimal is like ofDecimals, for one.
func ofDecimal(f func(out, a *apd.Decimal)) func(ref.Val) ref.Val {
	both := ofDecimals(func(out, a, _ *apd.Decimal) error { f(out, a); return nil })
	return func(v ref.Val) ref.Val { return both(v, v) }
}

// unrounded is an operation of apd. Its BaseContext has no limit on digits.
func unrounded(op func(c *apd.Context, out, a, b *apd.Decimal) (apd.Condition, error)) func(x, y ref.Val) ref.Val {
	exact := apd.BaseContext
	return ofDecimals(func(out, a, b *apd.Decimal) error {
		_, err := op(&exact, out, a, b)
		return err
	})
}

var errDivision = errors.New("division by zero")

func decimalArithmetic(name string, a, b *node) *node {
	sum := decimalOf(max(a.whole(), b.whole())+1, max(a.scale, b.scale))
	switch name {
	case operators.Add:
		return strict2(sum, a, b, unrounded((*apd.Context).Add))
	case operators.Subtract:
		return strict2(sum, a, b, unrounded((*apd.Context).Sub))
	case operators.Multiply:
		return strict2(decimalOf(a.whole()+b.whole(), a.scale+b.scale), a, b, unrounded((*apd.Context).Mul))
	case operators.Divide:
		return strict2(decimalOf(a.whole()+b.scale, QuotientScale), a, b, ofDecimals(func(out, a, b *apd.Decimal) error {
			if b.IsZero() {
				return errDivision
			}
			q, _ := quotient(a, b, QuotientScale, awayFromZero)
			out.Set(&q.n)
			return nil
		}))
	}
	return nil
}

// rounded returns a decimal with at most so many digits after the point.
func rounded(n *node, scale int) *node {
	return strict1(decimalOf(n.whole()+1, scale), n, ofDecimal(func(out, a *apd.Decimal) {
		q, _ := quotient(a, apd.New(1, 0), scale, awayFromZero)
		out.Set(&q.n)
	}))
}

// ConvertToNative implements [ref.Val].
func (d *Decimal) ConvertToNative(reflect.Type) (any, error) { return nil, errConvert }

// ConvertToType implements [ref.Val].
func (d *Decimal) ConvertToType(t ref.Type) ref.Val {
	switch {
	case t == types.TypeType:
		return DecimalType
	case t == types.StringType || t == types.DoubleType:
		return types.String(d.String()).ConvertToType(t)
	case d.invalid:
		return types.WrapErr(ErrNotDecimal)
	case t == types.IntType:
		whole, _ := quotient(&d.n, apd.New(1, 0), 0, truncate)
		n, err := whole.n.Int64()
		if err != nil {
			return types.NewErr("integer overflow")
		}
		return types.Int(n)
	}
	return types.NewErr("a decimal can't be converted to %s", t.TypeName())
}

// Equal implements [ref.Val].
func (d *Decimal) Equal(other ref.Val) ref.Val {
	o, is := other.(*Decimal)
	if is && (d.invalid || o.invalid) {
		return types.Bool(d.String() == o.String())
	}
	return types.Bool(is && d.n.Cmp(&o.n) == 0)
}

// Compare implements [traits.Comparer].
func (d *Decimal) Compare(other ref.Val) ref.Val {
	o, is := other.(*Decimal)
	if !is || d.invalid || o.invalid {
		return types.WrapErr(ErrNotDecimal)
	}
	return types.Int(d.n.Cmp(&o.n))
}

// Type implements [ref.Val].
func (d *Decimal) Type() ref.Type { return DecimalType }

// Value implements [ref.Val].
func (d *Decimal) Value() any { return d }
