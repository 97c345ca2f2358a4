package portable

import (
	"slices"
	"strings"
)

// call reads the arguments of a function, and what follows them.
func (p *parser) call(e *expr, name string) {
	from, to := p.parentheses()
	switch {
	case name == "cast":
		p.cast(e, from, to)
		return
	case p.isQuery(from) && p.isMySQL() && p.tokens[e.from].is("any", "some", "all"): // SQLite lacks these
		p.at = from - 1
		p.group(e)
		return
	case p.isQuery(from): // EXISTS
		p.query(from, to, p.scope, nil)
		return
	}
	distinct := p.tokens[from].is("distinct")
	if distinct || p.tokens[from].is("all") {
		from++
	}
	order := p.find(from, to, "order")
	args := p.expressions(from, order, p.scope)
	p.terms(order+2, to, p.scope, false)
	p.aggregateClauses()
	if len(args) == 0 {
		return
	}
	p.function(e, name, args)
	if distinct {
		p.collate(args[0])
	}
}

// aggregateClauses reads FILTER and OVER.
func (p *parser) aggregateClauses() {
	if p.peek().is("filter") && p.at+1 < p.to && p.tokens[p.at+1].is("(") {
		p.skip()
		from, to := p.parentheses()
		p.expression(min(from+1, to), to, p.scope)
	}
	if !p.take("over") {
		return
	}
	if p.peek().is("(") {
		p.window(p.at, p.scope)
		p.parentheses()
	} else {
		p.skip()
	}
}

// function finds the type of a call. For other functions than these, a decimal is a text on SQLite,
// which converts it to a float where it needs a number.
func (p *parser) function(e *expr, name string, args []*expr) {
	switch name {
	case "coalesce", "ifnull":
		e.form = choice
		e.parts = args
	case "iif", "if":
		e.form = choice
		e.parts = args[1:]
	case "lag", "lead":
		e.form = choice
		e.parts = slices.Concat(args[:1], args[min(2, len(args)):])
	case "first_value", "last_value", "nth_value":
		e.valueType = args[0].valueType
		e.computed = args[0].isComputed()
	case "min", "max", "least", "greatest", "nullif":
		e.valueType = p.unify(args)
		e.computed = slices.ContainsFunc(args, (*expr).isComputed)
		p.collate(args[0])
		if call := &p.tokens[e.from]; p.isMySQL() && call.is("least", "greatest") && slices.ContainsFunc(args, p.mayBeNull) {
			call.difference = passesNull
		}
	case "lower", "upper":
		if p.human && p.needsAllLetters(e.from, p.at) { // other queries keep their results and their indexes
			p.tokens[e.from].source = "waltz_" + name
		}
	case "date":
		e.valueType = date
	case "sum", "avg", "abs", "round", "trunc", "floor", "ceil", "ceiling", "mod":
		p.numeric(e, strings.TrimSuffix(name, "ing"), args)
	}
	if e.form == choice {
		e.valueType = p.unify(e.parts)
	}
	for _, arg := range args {
		if strings.HasPrefix(name, "json") && arg.isComputed() {
			p.wrap(arg, "json(", ")") // a number, and not a string
		}
	}
}

// numeric handles a function of numbers that is exact for decimals.
func (p *parser) numeric(e *expr, name string, args []*expr) {
	operands := args[:1]
	if name == "mod" {
		operands = args
	}
	switch t := widest(operands); {
	case t == float:
		e.valueType = float
	case t.isDecimal():
		e.valueType = decimal
		e.computed = true
		for _, operand := range operands {
			p.convert(operand, decimal, true)
		}
		if !p.isMySQL() {
			p.tokens[e.from].source = "waltz_decimal_" + name
		}
	case t.isTime():
		p.refuse(timeArithmetic)
	}
}

// cast reads CAST(value AS type). SQLite knows no such types as date and decimal, and would make a
// float or the year of them.
func (p *parser) cast(e *expr, from, to int) {
	as := p.find(from, to, "as")
	value := p.expression(from, as, p.scope)
	if as+1 >= to {
		return
	}
	if target := &p.tokens[as+1]; p.isMySQL() && as+2 == to && target.is("decimal", "float", "datetime") {
		target.difference = castLosesDigits
	}

	var function string
	arguments := ""
	switch p.tokens[as+1].key {
	case "real", "float", "double":
		e.valueType = float
		return
	case "date":
		e.valueType = date
		function = "waltz_date"
	case "timestamp", "timestamptz", "datetime":
		e.valueType = timestamp
		function = "waltz_time"
	case "decimal", "numeric":
		e.valueType = decimal
		e.computed = true
		function = "waltz_decimal"
		if open := as + 2; p.tokens[open].is("(") {
			function = "waltz_decimal_round"
			if comma := p.find(open+1, to, ","); comma+1 < to {
				arguments = ", " + p.tokens[comma+1].source
			}
		}
	default:
		return
	}
	if p.isMySQL() {
		p.convert(value, e.valueType, true)
		return
	}
	p.tokens[e.from].source = function
	for i := as; i < to; i++ {
		p.tokens[i].source = ""
	}
	p.tokens[as].source = arguments
}
