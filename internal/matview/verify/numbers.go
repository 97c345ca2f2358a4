package verify

import (
	"context"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Precision says how exact the values of a column are.
type Precision int

// The precisions.
const (
	Exact    Precision = iota // also what is not a number
	Float                     // may differ by a billionth of its size, or of 1
	Quotient                  // a decimal of a SELECT that divides; its last digit may differ
	Single                    // a float with 24 bits; may differ by a hundred thousandth of its size
	Loose                     // must be the same, but equal values can have several texts
)

// quotients are the words with which a SELECT divides.
var quotients = strings.Fields("/ avg std stddev stddev_pop stddev_samp var_pop var_samp variance")

// findTypes asks the database for the types of the SELECT's columns. SQLite has none.
func (c *checker) findTypes(ctx context.Context) error {
	if c.dialect == sqldialect.SQLite {
		return nil
	}
	rows, err := c.tx.QueryContext(ctx, "SELECT * FROM ("+c.Select+"\n) AS a LIMIT 0")
	if err != nil {
		return err
	}
	defer rows.Close()
	types, err := rows.ColumnTypes()
	if err != nil {
		return err
	}
	divides := lex(c.dialect, c.Select).hasAnywhere(quotients...)
	for i, t := range types {
		switch name := t.DatabaseTypeName(); {
		case c.dialect == sqldialect.PostgreSQL && (name == "JSON" || name == "_JSON"):
			c.printed = append(c.printed, i)
		case name == "FLOAT4":
			c.numbers[i] = Single
		case slices.Contains([]string{"FLOAT8", "FLOAT", "DOUBLE"}, name):
			c.numbers[i] = Float
		case divides && (name == "NUMERIC" || name == "DECIMAL"):
			c.numbers[i] = Quotient
		case c.dialect == sqldialect.MySQL && (strings.HasSuffix(name, "CHAR") || strings.HasSuffix(name, "TEXT")):
			c.spelled = append(c.spelled, i)
		}
	}
	return rows.Err()
}

// findReal finds the columns with floating-point numbers on SQLite, where only values have types.
func (c *checker) findReal(ctx context.Context) error {
	var questions []string
	var to []any
	for i, name := range c.Columns {
		questions = append(questions, fmt.Sprintf("coalesce(max(typeof(a.%s) = 'real'), 0) * %d", c.dialect.Quote(name), Float))
		to = append(to, &c.numbers[i])
	}
	return c.tx.QueryRowContext(ctx, "SELECT "+commas(questions)+" FROM ("+c.Select+"\n) AS a").Scan(to...)
}

// almost reports whether two values differ only by rounding.
func (n Precision) almost(a, b string) bool {
	switch n {
	case Float:
		return near(a, b, 1e-9)
	case Single:
		return near(a, b, 1e-5)
	case Quotient:
		return sameQuotient(a, b)
	}
	return false
}

// near reports whether two numbers differ by at most a part of their size, or by a billionth.
func near(a, b string, part float64) bool {
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	size := min(math.Abs(x), math.Abs(y))
	return errX == nil && errY == nil && math.Abs(x-y) <= max(1e-9, part*size)
}

// A division gives at least 4 digits after the point on MySQL, and 16 digits in all on PostgreSQL. A
// decimal with fewer, such as an amount of money, is exact.
const (
	quotientScale  = 4
	quotientDigits = 16
)

// sameQuotient reports whether two decimals differ by at most 1 in the last digit that both have, or
// only after the digits that every quotient has.
func sameQuotient(a, b string) bool {
	_, fractionA, _ := strings.Cut(a, ".")
	_, fractionB, _ := strings.Cut(b, ".")
	scale := min(len(fractionA), len(fractionB))
	x, isX := new(big.Rat).SetString(a + "e" + strconv.Itoa(scale))
	y, isY := new(big.Rat).SetString(b + "e" + strconv.Itoa(scale))
	if !isX || !isY {
		return false
	}
	size, _ := x.Float64()
	units, _ := x.Sub(x, y).Float64()
	digits := float64(math.Log10(math.Abs(size))) + 1 // without the conversion, arm64 fuses the addition into Log10
	if digits >= quotientDigits && len(fractionA) != len(fractionB) {
		return math.Abs(units) <= math.Pow(10, digits-quotientDigits+1)
	}
	return units == 0 || scale >= quotientScale && math.Abs(units) <= 1
}
