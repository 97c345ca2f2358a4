package portable

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// SQLite uses an index only for a column that stands alone in a comparison. So the methods in this
// file convert the other operands. They report whether they could.

// columnFirst returns the operands of a comparison, with a stored column of some type in front. It
// returns nil if they have no such order.
func columnFirst(all []*expr, t valueType) []*expr {
	isColumn := func(e *expr) bool { return e.column.stored && e.column.valueType == t }
	switch {
	case isColumn(all[0]):
		return all
	case len(all) == 2 && isColumn(all[1]):
		return []*expr{all[1], all[0]}
	}
	return nil
}

// lookUp turns a test for equality with a column into one of texts, for which SQLite can use an
// index.
func (a *analysis) lookUp(all []*expr) bool {
	all = columnFirst(all, decimal)
	if all == nil || slices.ContainsFunc(all, func(e *expr) bool { return e.from == e.to }) {
		return false
	}
	for _, e := range all[1:] {
		a.wrap(e, "waltz_decimal_stored(", fmt.Sprintf(", %d)", all[0].column.scale))
	}
	return true
}

// compareDate prepares the comparison of a column of dates with times.
func (a *analysis) compareDate(all []*expr) bool {
	all = columnFirst(all, date)
	if all == nil || a.isMySQL() {
		return false
	}
	for _, e := range all[1:] {
		a.convert(e, timestamp, true)
		a.wrap(e, "waltz_date_stored(", ")")
	}
	return true
}

// compareWhole prepares a comparison with a column of decimals that SQLite has as integers. A
// constant is rounded in the direction that keeps the result: n > 6.5 becomes n > 6. The column's
// affinity makes an integer of the text.
func (a *analysis) compareWhole(operator string, written []*expr) bool {
	all := columnFirst(written, whole)
	needsMore := func(e *expr) bool { return !a.isPlain(e) && (operator == "" || !e.isConstant()) }
	if all == nil || a.isMySQL() || slices.ContainsFunc(all[1:], needsMore) {
		return false
	}
	for i, e := range all[1:] {
		if a.isPlain(e) {
			continue
		}
		a.convert(e, decimal, operator != "=")
		down := operator == ">" || operator == "<=" || operator == "between" && i == 1
		swapped := all[0] != written[0]
		switch {
		case operator == "=":
			a.wrap(e, "waltz_decimal_stored(", ", 0)")
		case down != swapped:
			a.wrap(e, "waltz_decimal_floor(", ")")
		default:
			a.wrap(e, "waltz_decimal_ceil(", ")")
		}
	}
	return true
}

// isPlain reports whether SQLite compares an expression with an integer correctly as it is. That is
// so unless it calculates, or has a constant that may have a fraction.
func (a *analysis) isPlain(e *expr) bool {
	if e.form == constant {
		return a.tokens[e.to-1].kind == sqllex.Number && !a.isFraction(e)
	}
	return e.form != arithmetic && !slices.ContainsFunc(e.parts, func(part *expr) bool { return !a.isPlain(part) })
}
