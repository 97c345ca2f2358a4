package sinkbench

import (
	"bytes"
	"fmt"
	"strconv"
)

// amount is money in its smallest unit.
type amount interface{ int64 | cents }

// cents is an amount that is written as 12.34. The hand-written code calculates with whole cents, which
// is faster than any library for decimals.
type cents int64

// MarshalJSON implements [json.Marshaler].
func (c cents) MarshalJSON() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalJSON implements [json.Unmarshaler], for what MarshalJSON writes.
func (c *cents) UnmarshalJSON(text []byte) error {
	var digits [20]byte
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	if len(fraction) != 2 {
		return fmt.Errorf("%s has not two digits after the point", text)
	}
	n, err := strconv.ParseInt(string(append(append(digits[:0], whole...), fraction...)), 10, 64)
	*c = cents(n)
	return err
}

func (c cents) String() string {
	if c < 0 {
		return "-" + (-c).String()
	}
	return strconv.FormatInt(int64(c/100), 10) + "." + strconv.Itoa(int(100 + c%100))[1:]
}

// argument returns an amount as MySQL's driver takes it.
func argument[A amount](a A) any {
	if c, is := any(a).(cents); is {
		return c.String()
	}
	return int64(a)
}
