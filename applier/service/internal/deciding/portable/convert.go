package portable

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

func (a *analysis) isMySQL() bool { return a.dialect == sqldialect.MySQL }

// widest returns the type that some expressions have together. It is unknown for a number and a
// time.
func widest(all []*expr) (t valueType) {
	for _, e := range all {
		if t != unknown && e.valueType != unknown && t.isTime() != e.isTime() {
			return unknown
		}
		t = max(t, e.valueType)
	}
	return t
}

// allKnown reports whether each expression has a type, or takes that of its context.
func allKnown(all []*expr) bool {
	return !slices.ContainsFunc(all, func(e *expr) bool { return e.valueType == unknown && !e.isConstant() })
}

// unify gives one type to expressions of which one becomes a result, and returns that type.
func (a *analysis) unify(all []*expr) valueType {
	t := widest(all)
	switch {
	case len(all) < 2:
		return t
	case t == whole:
		t = decimal
	case t.isTime() && !allKnown(all): // a text of another table must stay as it is
		return unknown
	}
	for _, e := range all {
		a.convert(e, t, false)
	}
	return t
}

// compare prepares the operands of a comparison. operator is one of = < <= > >= and between, or
// "" for the elements of rows. All tests for equality count as =.
func (a *analysis) compare(operator string, left *expr, others ...*expr) {
	if elements := left.elements(); len(elements) != 1 {
		for i, element := range elements {
			var same []*expr
			for _, other := range others {
				if len(other.elements()) == len(elements) {
					same = append(same, other.elements()[i])
				}
			}
			a.compare("", element, same...)
		}
		return
	}
	all := append([]*expr{left}, others...)
	t := widest(all)
	switch {
	case t == date && !allKnown(all):
		t = timestamp
	case t == whole && a.compareWhole(operator, all):
		return
	case t == whole:
		t = decimal
	}
	if t == timestamp && columnFirst(all, timestamp) == nil && a.compareDate(all) {
		return
	}
	equality := operator == "="
	for _, e := range all {
		a.convert(e, t, !equality)
	}
	if t == decimal && (!equality || !a.lookUp(all)) {
		a.collate(left)
	}
}

func (a *analysis) isFraction(e *expr) bool {
	if e.form != constant || a.tokens[e.to-1].kind != sqllex.Number {
		return false
	}
	digits := a.tokens[e.to-1].source
	return strings.ContainsAny(digits, ".eE") && !strings.ContainsAny(digits, "xX")
}

// convert makes an expression have a type. If strict is true, its arguments must be valid decimals.
func (a *analysis) convert(e *expr, to valueType, strict bool) {
	switch {
	case to == unknown || e.valueType == to:
		return
	case to == float:
		if e.isDecimal() {
			a.wrap(e, "CAST(", " AS REAL)")
		}
	case e.form == choice && e.valueType == unknown, e.from == e.to:
		for _, part := range e.parts {
			a.convert(part, to, strict)
		}
	case e.form == arithmetic && to == decimal && e.valueType == unknown && a.isExact(e):
		a.calculateExactly(e)
	default:
		if e.form == constant {
			a.typeConstant(e, to, strict)
		}
		e.computed = e.valueType == whole
		a.wrap(e, [...]string{decimal: "waltz_decimal(", date: "waltz_date(", timestamp: "waltz_time("}[to], ")")
	}
	e.valueType = to
}

func (a *analysis) typeConstant(e *expr, to valueType, strict bool) {
	switch t := &a.tokens[e.to-1]; {
	case t.kind == sqllex.Placeholder:
		t.want = to
		t.strict = strict
	case t.kind == sqllex.String && a.isMySQL():
		if typed, is := literal(strings.Trim(t.source, `'"`), to); is {
			t.source = " " + typed
		}
	case to == decimal && a.isFraction(e) && !a.isMySQL(): // SQLite would make a float of it
		sign := ""
		if e.to-e.from > 1 {
			sign = "-"
			a.tokens[e.from].source = ""
		}
		t.source = "'" + sign + t.source + "'"
	}
}

// isExact reports whether PostgreSQL calculates as with decimals, although no operand is known to
// be one. That is not so for a division of integers.
func (a *analysis) isExact(e *expr) bool {
	var hasFraction func(*expr) bool
	hasFraction = func(e *expr) bool { return a.isFraction(e) || slices.ContainsFunc(e.parts, hasFraction) }
	return !a.tokens[e.operator].is("/", "%") || hasFraction(e)
}

const timeArithmetic = "it calculates with a time, which this database would take for a number: calculate in Go, and pass the result as an argument"

// calculate finds the type of an operation.
func (a *analysis) calculate(e *expr) {
	e.form = arithmetic
	operator := &a.tokens[e.operator]
	last := &a.tokens[e.parts[len(e.parts)-1].from]
	switch t := widest(e.parts); {
	case !slices.ContainsFunc(e.parts, func(part *expr) bool { return part.isTime() }):
		e.valueType = t
		if t.isDecimal() {
			a.calculateExactly(e)
		} else if t == unknown && a.isMySQL() && operator.is("/") && !a.isExact(e) {
			operator.difference = keepsFraction
		}
	case last.is("interval") || a.tokens[e.from].is("interval"):
		e.form = opaque
		e.valueType = timestamp
	case last.source == "0", len(e.parts) == 1 && a.isMySQL(): // idioms that ask for that number
		e.form = opaque
		operator.difference = timeIsNumber
	default:
		a.refuse(timeArithmetic)
	}

	for _, part := range e.parts {
		if pipes := &a.tokens[part.operator]; pipes.is("||") {
			pipes.difference = pipesBindTighter
		}
	}
}

func (a *analysis) calculateExactly(e *expr) {
	for _, part := range e.parts {
		a.convert(part, decimal, true)
	}
	e.valueType = decimal
	e.computed = true
	if a.isMySQL() {
		return
	}
	operator := &a.tokens[e.operator]
	name := map[string]string{"+": "add", "-": "sub", "*": "mul", "/": "div", "%": "mod"}[operator.key]
	operator.source = ","
	if len(e.parts) == 1 {
		operator.source = "0,"
	}
	a.wrap(e, "waltz_decimal_"+name+"(", ")")
}

// wrap makes an expression the argument of one of the functions for SQLite.
func (a *analysis) wrap(e *expr, before, after string) {
	if a.isMySQL() {
		return
	}
	if e.from == e.to { // a column of a subquery
		for _, part := range e.parts {
			a.wrap(part, before, after)
		}
		return
	}
	a.surround(e, before, after)
	e.wrapped = true
}

func (a *analysis) surround(e *expr, before, after string) {
	a.tokens[e.from].before = " " + before + a.tokens[e.from].before
	a.tokens[e.to-1].after += after + " "
}

// collate makes SQLite compare an expression as a number, if it is a decimal.
func (a *analysis) collate(e *expr) {
	if e.valueType != decimal || e.collated || e.from == e.to || a.isMySQL() {
		return
	}
	a.surround(e, "(", ") COLLATE waltz_decimal")
	e.collated = true
	a.tokens[e.to-1].collates = true
}

// contain keeps the collation of a decimal inside an expression from applying to the expression
// itself, as it would to the names in CASE WHEN total > 1 THEN name END.
func (a *analysis) contain(e *expr) {
	if e.valueType == unknown && slices.ContainsFunc(a.tokens[e.from:e.to], func(t token) bool { return t.collates }) {
		a.surround(e, "((", ") COLLATE BINARY)")
	}
}
