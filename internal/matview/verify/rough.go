package verify

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// questionsMax is how often the database is asked whether two values are equal, for one view.
const questionsMax = 1000

var fraction = regexp.MustCompile(`\d+\.\d{4,}(?:e[+-]?\d+)?`)

// mayBeRounding reports whether the view differs from its SELECT by no more than rounding can add up to.
// Rounding can also decide a condition. So as many rows may differ as some variants change, which round in
// other ways.
func (c *checker) mayBeRounding(ctx context.Context, plain *query, variants []*query, last *limit) (bool, error) {
	c.rough = true
	defer func() { c.rough = false }()
	changed := 0
	for _, variant := range variants {
		found, err := c.compare(ctx, plain.String(), variant.String())
		if err != nil {
			return false, err
		}
		changed += found.extra + found.missing
	}
	if last != nil {
		near, err := c.within(ctx, plain, last)
		return near || changed > 0, err
	}
	found, err := c.compareStored(ctx, c.Select)
	return found.extra+found.missing <= changed, err
}

// roughly reports whether two values of a column differ by no more than the rounding of many steps.
func (c *checker) roughly(column int, a, b string) bool {
	switch c.numbers[column] {
	case Single:
		return near(a, b, 1e-3)
	case Quotient:
		return c.remote != nil && fraction.MatchString(a+" "+b) && Float.almost(a, b)
	case Loose: // it may contain numbers, as JSON does
		sameText := slices.Equal(fraction.Split(a, -1), fraction.Split(b, -1))
		sameNumbers := slices.EqualFunc(fraction.FindAllString(a, -1), fraction.FindAllString(b, -1), Float.almost)
		return sameText && sameNumbers
	}
	return false
}

// equalValues reports whether two strings are equal as values of a column, with its type and its collation.
func (c *checker) equalValues(ctx context.Context, column int, a, b string) (equal bool) {
	if c.questions++; c.questions > questionsMax {
		return strings.EqualFold(a, b)
	}
	query := fmt.Sprintf("SELECT count(*) = 1 FROM (SELECT %s FROM (%s\n) AS a WHERE false UNION SELECT %s UNION SELECT %s) AS a",
		c.dialect.Quote(c.Columns[column]), c.Select, c.dialect.QuoteText(a), c.dialect.QuoteText(b))
	err := c.attempt(ctx, func() error { return c.tx.QueryRowContext(ctx, query).Scan(&equal) })
	return err == nil && equal // it fails for a string that is no value of the type
}
