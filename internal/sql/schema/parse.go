package schema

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
)

// ParseValue reads a value as [Value.Format] writes it. It never rounds a decimal.
func ParseValue(text string, t *Type) (Value, error) {
	switch t.Kind {
	case Int64, Int32:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return Value{}, fmt.Errorf("%q is not an integer", text)
		}
		return OfInt(n, t)
	case Bool:
		b, err := strconv.ParseBool(text)
		return Value{Int: int64(ofBool(b))}, err
	case Date:
		day, err := time.Parse(time.DateOnly, text)
		if err != nil {
			return Value{}, fmt.Errorf("%q: a date has the form YYYY-MM-DD", text)
		}
		return Value{Int: day.Unix() / secondsPerDay}, nil
	case Timestamp:
		at, err := time.Parse(time.RFC3339Nano, text)
		if err != nil {
			return Value{}, fmt.Errorf("%q is not a time such as 2026-03-01T10:00:00Z", text)
		}
		return Value{Int: at.UnixMicro()}, nil
	case Float64:
		f, err := strconv.ParseFloat(text, 64)
		return Value{Int: int64(math.Float64bits(f))}, err
	case Bytes:
		b, err := hex.DecodeString(text)
		return Value{Text: string(b)}, err
	case Decimal:
		return parseDecimal(text, t)
	}
	return OfText(text, t)
}

// OfInt returns an integer as a value of type int64 or int32, if it fits.
func OfInt(n int64, t *Type) (Value, error) {
	if t.Kind == Int32 && n != int64(int32(n)) {
		return Value{}, errors.New("the number does not fit into int32")
	}
	return Value{Int: n}, nil
}

// OfText returns a text as a value of type text, uuid or json, if it fits. A UUID is put in lower case.
func OfText(s string, t *Type) (Value, error) {
	switch {
	case t.Kind == UUID && !uuid.MatchString(s):
		return Value{}, errors.New("the value is not a UUID")
	case t.Kind == UUID:
		return Value{Text: strings.ToLower(s)}, nil
	case t.Length > 0 && len(s) > t.Length && utf8.RuneCountInString(s) > t.Length:
		return Value{}, fmt.Errorf("the value has more than %d characters", t.Length)
	case strings.IndexByte(s, 0) >= 0:
		return Value{}, errors.New("the value has a character with the code 0, which databases can't store")
	}
	return Value{Text: s}, nil
}

var uuid = regexp.MustCompile(`^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$`)

// parseDecimal reads a number such as -12.50. Zeros at its beginning, and at the end of its fraction, don't
// count as digits.
func parseDecimal(text string, t *Type) (Value, error) {
	unsigned, minus := strings.CutPrefix(text, "-")
	whole, fraction, hasPoint := strings.Cut(unsigned, ".")
	if !isDigits(whole) || hasPoint && !isDigits(fraction) {
		return Value{}, errors.New("the value is not a decimal such as -12.50")
	}
	whole, fraction = strings.TrimLeft(whole, "0"), strings.TrimRight(fraction, "0")
	switch {
	case len(fraction) > t.Scale:
		return Value{}, fmt.Errorf("the number has more than %d digits after the point", t.Scale)
	case len(whole) > t.Digits-t.Scale:
		return Value{}, fmt.Errorf("the number has more than %d digits before the point", t.Digits-t.Scale)
	}
	digits := "0" + whole + fraction + strings.Repeat("0", t.Scale-len(fraction))
	if minus {
		digits = "-" + digits
	}
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
		return Value{Int: n}, nil
	}
	n, _ := new(big.Int).SetString(digits, 10)
	return OfBig(n), nil
}

func isDigits(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
}
