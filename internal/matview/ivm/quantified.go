package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// nullCasesMax is the largest number of joins that look for nulls in the rows of one IN.
const nullCasesMax = 8

// opposites has the comparison that is true where another one is false.
var opposites = map[string]string{"=": "<>", "<>": "=", "<": ">=", "<=": ">", ">": "<=", ">=": "<"}

// quantified joins the subquery of IN, ANY or ALL to a block, and returns its value. With lenient,
// it may be false instead of null, or the other way round.
//
// x < ANY (…) is true if the comparison is true for a row. Otherwise it is null if that is null for
// a row. x < ALL (…) is NOT x >= ANY (…).
func (c *compiler) quantified(b *block, e *expr, lenient bool) *expr {
	name, quantifier, _ := strings.Cut(e.name, " ")
	if e.name == "in" {
		if lenient {
			return c.found(b, c.partners(b, e, equalTo))
		}
		name = "="
	}
	all := quantifier == "all"
	x := e.args[:e.sub.tested]
	before := len(c.steps)
	q, _ := c.rowsOf(b, e) // only for its types and its size
	steps := len(c.steps) - before
	_, standard := opposites[name]
	if all && standard {
		name = opposites[name]
	}
	compared := func(x, y []*expr) *expr {
		if all && !standard {
			return not(operator(rowOf(x), name, rowOf(y)))
		}
		return operator(rowOf(x), name, rowOf(y))
	}

	// The rows between an old and a new extreme are found only in an inner join.
	outerJoined := all || !lenient || name == "<>"
	var value *expr
	switch {
	case name == "=":
		value = c.found(b, c.partners(b, e, equalTo))
	case standard && len(x) == 1 && c.ordered(x[0], q.outs[0]) && (!outerJoined || !c.decidedByExtremes(q.outs[0], name, x[0])):
		value = c.comparedWithExtremes(b, e, name)
		if !lenient || all {
			value = compose(typ{kind: c.truth()}, "? IS TRUE", value)
		}
	default:
		value = c.found(b, c.partners(b, e, func(x, y []*expr) []*expr { return []*expr{compared(x, y)} }))
	}
	if lenient && !all {
		return value
	}

	cases := c.nullCases(b, x, q)
	var unknown []*expr
	// Each case plans the subquery again. Too many give way to one join that no index serves.
	few := len(cases) <= 2 || len(cases) <= nullCasesMax && len(cases)*steps <= stepsMax/2
	if standard && (name == "=" || len(x) == 1) && few {
		unknown = mapped(cases, func(nulls []nullSide) *expr { return c.hasNulls(b, e, nulls) })
	} else {
		unknown = []*expr{c.found(b, c.partners(b, e, func(x, y []*expr) []*expr { return []*expr{isNull(compared(x, y))} }))}
	}
	for _, condition := range unknown {
		value = compose(typ{kind: c.truth(), null: true}, "? OR (? AND NULL)", value, condition)
	}
	if all {
		return not(value)
	}
	return value
}

// ordered reports whether min and max sort the values y as a comparison with x does.
func (c *compiler) ordered(x, y *expr) bool {
	a := c.typeOf(x)
	b := c.typeOf(y)
	return b.number() && (a.number() || c.Dialect == sqldialect.PostgreSQL) || b.kind == moment && c.Dialect == sqldialect.PostgreSQL ||
		alike(a, b) && alike(b, a) && (b.kind == text || b.kind == moment)
}

// comparedWithExtremes returns a condition that is true if a comparison is true for any row of a
// subquery.
func (c *compiler) comparedWithExtremes(b *block, e *expr, name string) *expr {
	functions := map[string][]string{"<": {"max"}, "<=": {"max"}, ">": {"min"}, ">=": {"min"}, "<>": {"min", "max"}}[name]
	extremes := c.summary(b, e, func(q *query) []*expr {
		return mapped(functions, func(function string) *expr { return aggregateOf(e.place, function, q.outs[0]) })
	})
	value := operator(e.args[0], name, extremes[0])
	if len(extremes) > 1 {
		value = connected("or", []*expr{value, operator(e.args[0], name, extremes[1])})
	}
	return value
}

// nullSide says which of two compared values is null.
type nullSide int

const (
	neither nullSide = iota // and they are equal
	leftSide
	rightSide
)

// nullCases returns the ways in which nulls can keep the values x from being compared with a row of
// a query. It stops when there are too many.
func (c *compiler) nullCases(b *block, x []*expr, q *query) [][]nullSide {
	cases := [][]nullSide{nil}
	for i := 0; i < len(x) && len(cases) <= nullCasesMax+1; i++ {
		sides := []nullSide{neither}
		if c.mayBeNull(b, x[i]) {
			sides = append(sides, leftSide)
		}
		if c.mayBeNull(q.block, q.outs[i]) {
			sides = append(sides, rightSide)
		}
		var longer [][]nullSide
		for _, before := range cases {
			for _, s := range sides {
				longer = append(longer, append(slices.Clone(before), s))
			}
		}
		cases = longer
	}
	return cases[1:] // the first has no null
}

// mayBeNull reports whether an expression may be null in a row that passes the WHERE of a block.
func (c *compiler) mayBeNull(b *block, e *expr) bool {
	return c.typeOf(e).null && !slices.ContainsFunc(b.where, func(condition *expr) bool {
		return condition.is("is") && len(condition.args) == 1 && condition.args[0].same(e) && bare(condition.text[1]) == "isnotnull"
	})
}

// hasNulls returns the condition that a subquery has a row that is compared with nulls on some
// sides. It joins only whether there is one, which rarely changes. A count would change with each
// row.
func (c *compiler) hasNulls(b *block, e *expr, nulls []nullSide) *expr {
	it := c.partners(b, e, func(x, y []*expr) (conditions []*expr) {
		for i, s := range nulls {
			switch s {
			case neither:
				conditions = append(conditions, equal(y[i], x[i]))
			case rightSide:
				conditions = append(conditions, isNull(y[i]))
			}
		}
		return conditions
	})
	for i, s := range nulls {
		if s == leftSide {
			it.on = append(it.on, isNull(e.args[i]))
		}
	}
	return c.found(b, it)
}

// rowOf returns one value as it is, and several as a row.
func rowOf(all []*expr) *expr {
	if len(all) == 1 {
		return all[0]
	}
	row := compose(typ{}, "(?"+strings.Repeat(", ?", len(all)-1)+")", all...)
	row.name = "row"
	return row
}

func isNull(e *expr) *expr {
	return &expr{place: e.place, kind: sqltree.Operator, name: "is", text: []string{"", " IS NULL"}, args: []*expr{braced(e)}}
}

func not(e *expr) *expr {
	return &expr{place: e.place, kind: sqltree.Operator, name: "not", text: []string{"NOT ", ""}, args: []*expr{braced(e)}}
}
