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

// MarshalJSON implements [json.Marshaler], for amounts that are not negative.
func (c cents) MarshalJSON() ([]byte, error) { return fmt.Appendf(nil, "%d.%02d", c/100, c%100), nil }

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

// unit returns what follows an amount in SQL, to make it the value of a column.
func unit[A amount]() string {
	if _, is := any(A(0)).(cents); is {
		return " * 0.01"
	}
	return ""
}
