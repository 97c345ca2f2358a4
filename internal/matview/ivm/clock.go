package ivm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// The present time is the one row of [Catalog.ClockTable]. A view may only compare it with values of
// rows. This file finds those comparisons, and flags.go keeps their results.
const (
	// clock is a function such as now(). It counts as a constant until it meets a comparison.
	clock sqltree.Kind = -100 - iota
	// timed compares its one argument with a bound that reads only the clock. Its name is the operator,
	// a space, and the SQL of the bound.
	timed
)

const onlyCompared = "the present time changes every row of this expression: only compare it with " +
	"<, <=, >, >=, = or BETWEEN, with the columns on one side and the time on the other, as in at > %s"

// refuseClock refuses an expression of the kind clock or timed, which no statement may evaluate.
func (e *expr) refuseClock() {
	if e.kind == timed {
		refuse(e.place, "a comparison with the present time can't be kept here: move it into the WHERE of a subquery in FROM")
	}
	refuse(e.place, onlyCompared, e.name)
}

// bindClock returns what an expression becomes if it reads the clock, and otherwise nil.
func (c *compiler) bindClock(e *expr) *expr {
	switch {
	case e.kind == sqltree.Function:
		if present := c.present(e); present != nil {
			return present
		}
	case e.kind == sqltree.Operator && e.contains(clock):
		if compared := c.comparison(e); compared != nil {
			return compared
		}
	case e.kind == sqltree.Case && e.contains(timed):
		c.checkClock(e)
		return c.guardedCase(e)
	}
	c.checkClock(e)
	return nil
}

// clockAt returns the present time, in a template whose ? stands for the value in the clock's table.
func (c *compiler) clockAt(at place, k kind, template string) *expr {
	now := (&writer{compiler: c}).quote
	read := fmt.Sprintf("(SELECT c.%s FROM %s AS c WHERE c.id = 1)", now("now"), now(c.ClockTable()))
	example := [3]string{
		sqldialect.SQLite:     "date('now', '-30 days')",
		sqldialect.PostgreSQL: "now() - interval '30 days'",
		sqldialect.MySQL:      "now() - INTERVAL 30 DAY",
	}[c.Dialect]
	text := []string{strings.ReplaceAll(template, "?", read)}
	return &expr{place: at, kind: clock, name: example, typ: typ{kind: k}, text: text, braced: true}
}

// present returns a function that gives the present time as an expression over the clock, and nil
// for any other function.
func (c *compiler) present(e *expr) *expr {
	switch c.Dialect {
	case sqldialect.PostgreSQL:
		return c.presentOfPostgreSQL(e)
	case sqldialect.MySQL:
		return c.presentOfMySQL(e)
	}
	return c.presentOfSQLite(e)
}

func (c *compiler) presentOfPostgreSQL(e *expr) *expr {
	target := map[string]string{
		"now": "timestamptz", "transaction_timestamp": "timestamptz", "statement_timestamp": "timestamptz",
		"current_timestamp": "timestamptz", "localtimestamp": "timestamp",
		"current_date": "date", "current_time": "timetz", "localtime": "time",
	}[e.name]
	if target == "" || len(e.args) > 0 {
		return nil
	}
	if digits := digitsOf(e); digits != "" {
		target += "(" + digits + ")"
	}
	return c.clockAt(e.place, moment, "CAST(? AS "+target+")")
}

// digitsOf returns the 3 of now(3) or current_timestamp(3), or "".
func digitsOf(call *expr) string {
	_, digits, _ := strings.Cut(call.sql(func(*expr) string { return "?" }), "(")
	return bare(digits)
}

func (c *compiler) presentOfMySQL(e *expr) *expr {
	target := ""
	switch e.name {
	case "now", "current_timestamp", "localtime", "localtimestamp", "utc_timestamp":
		target = "DATETIME"
	case "curtime", "current_time", "utc_time":
		target = "TIME"
	case "curdate", "current_date", "utc_date":
		return c.clockAt(e.place, moment, "DATE(?)")
	case "unix_timestamp":
		if len(e.args) == 0 {
			return c.clockAt(e.place, integer, "TIMESTAMPDIFF(SECOND, '1970-01-01', ?)")
		}
	}
	if target == "" {
		return nil
	}
	written := "0"
	if e.constant() && !e.contains(clock) {
		written += digitsOf(e)
	}
	digits, err := strconv.Atoi(written)
	if err != nil || digits > 6 || !e.constant() {
		refuse(e.place, "the argument of %s must be a number of digits, from 0 to 6", e.name)
	}
	unit := "1" + strings.Repeat("0", 6-digits) // now() cuts digits off, and MySQL's CAST would round
	return c.clockAt(e.place, moment, fmt.Sprintf("CAST(? - INTERVAL (MICROSECOND(?) %% %s) MICROSECOND AS %s(%d))", unit, target, digits))
}

func (c *compiler) presentOfSQLite(e *expr) *expr {
	function := map[string]string{"current_timestamp": "datetime", "current_date": "date", "current_time": "time"}[e.name]
	if function != "" {
		return c.clockAt(e.place, text, function+"(?)")
	}
	times := timeArguments[e.name]
	if times == nil {
		return nil
	}
	out := *e
	out.args = slices.Clone(e.args)
	if len(e.args) == times[0] { // without a time, it is the present
		out.args = append(out.args, c.clockAt(e.place, text, "?"))
		out.text = []string{e.name + "(", ")"}
		if len(e.args) > 0 {
			out.text = slices.Insert(out.text, 1, ", ")
		}
	}
	for _, i := range times {
		if i < len(e.args) && e.args[i].kind == sqltree.Constant && strings.EqualFold(e.args[i].text[0], "'now'") {
			out.args[i] = c.clockAt(e.args[i].place, text, "?")
		}
	}
	if slices.Equal(out.args, e.args) {
		return nil
	}
	c.checkClock(&out)
	return &out
}

// comparison returns a comparison that reads the clock as conditions of the kind timed, and nil for
// another operator.
func (c *compiler) comparison(e *expr) *expr {
	if slices.ContainsFunc(e.args, func(arg *expr) bool { return arg.name == "row" }) {
		return nil
	}
	c.checkClock(e)
	if e.is("between") && len(e.args) == 3 {
		return c.between(e)
	}
	if len(e.args) != 2 {
		return nil
	}
	left := e.args[0]
	right := e.args[1]
	switch e.name {
	case "<", "<=", ">", ">=":
		return c.compare(e.place, left, e.name, right)
	case "=", "==":
		return joinedBy("and", c.compare(e.place, left, ">=", right), c.compare(e.place, left, "<=", right))
	case "<>", "!=":
		return joinedBy("or", c.compare(e.place, left, "<", right), c.compare(e.place, left, ">", right))
	}
	return nil
}

func (c *compiler) between(e *expr) *expr {
	inside := func(low, high *expr) *expr {
		return joinedBy("and", c.compare(e.place, e.args[0], ">=", low), c.compare(e.place, e.args[0], "<=", high))
	}
	words := strings.Fields(strings.ToLower(strings.NewReplacer("(", " ", ")", " ").Replace(e.text[1])))
	out := inside(e.args[1], e.args[2])
	if slices.Contains(words, "symmetric") {
		out = joinedBy("or", out, inside(e.args[2], e.args[1]))
	}
	if slices.Contains(words, "not") {
		return &expr{place: e.place, kind: sqltree.Operator, name: "not", text: []string{"NOT ", ""}, args: []*expr{out}, braced: true}
	}
	return out
}

// joinedBy returns an operator with two operands.
func joinedBy(operator string, a, b *expr) *expr {
	text := []string{"", " " + strings.ToUpper(operator) + " ", ""}
	return &expr{place: a.place, kind: sqltree.Operator, name: operator, text: text, args: []*expr{braced(a), braced(b)}, braced: true}
}

// compare returns a comparison with <, <=, > or >=. It is timed if one side reads the clock and no row.
func (c *compiler) compare(at place, value *expr, operator string, bound *expr) *expr {
	switch {
	case value.contains(clock) == bound.contains(clock):
		return joinedBy(operator, value, bound)
	case value.contains(clock):
		return c.compare(at, bound, strings.NewReplacer("<", ">", ">", "<").Replace(operator), value)
	case !bound.constant():
		collect(clock, bound)[0].refuseClock()
	}
	value = c.sortable(value, c.typeOf(bound))
	sql := bound.rewrite(func(e *expr) *expr {
		if e.kind != clock {
			return nil
		}
		return &expr{kind: made, text: e.text}
	}).sql(nil)
	name := operator + " (" + sql + ")"
	t := typ{kind: c.truth(), null: true}
	return &expr{place: at, kind: timed, name: name, typ: t, text: []string{"", " " + name}, args: []*expr{braced(value)}, braced: true}
}

// sortable returns a value in the form in which an index finds it by a bound of some type.
func (c *compiler) sortable(value *expr, bound typ) *expr {
	if c.Dialect == sqldialect.PostgreSQL && bound.kind == unknown { // as that of extract
		bound.kind = decimal
	}
	mayBeTime := bound.kind == moment || bound.kind == unknown
	switch t := c.typeOf(value); {
	case value.constant():
	case t.kind == quotient:
		refuse(value.place, "MySQL rounds this quotient when it is stored: write DIV, or multiply the other side of the comparison")
	case c.Dialect == sqldialect.PostgreSQL && t.kind == text && t.long:
		refuse(value.place, "this value may be too long for the index that a comparison with the present time needs: cast it to a date, a time or a number")
	case c.Dialect == sqldialect.PostgreSQL && c.converted(t, bound):
		return castTo(map[kind]string{decimal: "numeric", float: "float8"}[bound.kind], "", value)
	case c.Dialect == sqldialect.MySQL && t.dated && mayBeTime:
		return castTo("datetime", "(6)", value)
	case c.converted(t, bound), c.Dialect == sqldialect.MySQL && t.kind == text && mayBeTime:
		c.warn(value.place, "the two sides have different types, so each tick of the clock reads all rows: cast this one to the type of the other")
	}
	return value
}

// guardedCase returns a CASE whose comparisons with the clock repeat the conditions before them, if
// their values can fail. A step computes those values outside of the CASE.
func (c *compiler) guardedCase(e *expr) *expr {
	out := *e
	out.args = slices.Clone(e.args)
	for i, arg := range e.args {
		out.args[i] = arg.rewrite(func(part *expr) *expr {
			if part.kind != timed || c.Dialect == sqldialect.SQLite || !c.risky(part) {
				return nil
			}
			guarded := *part
			guarded.args = []*expr{braced(c.reached(e, i, part.args[0]))}
			return &guarded
		})
	}
	return &out
}

// reached returns a value where a CASE evaluates one of its arguments, and otherwise null. It takes no
// notice of conditions that read the clock.
func (c *compiler) reached(e *expr, position int, value *expr) *expr {
	template := "CASE"
	var args []*expr
	t := c.typeOf(value)
	t.null = true
	for i, arg := range e.args[:position] {
		switch keyword := bare(e.text[i]); {
		case arg.contains(timed) && keyword == "case":
			return value
		case keyword == "case":
			template += " ?"
			args = append(args, arg)
		case !strings.HasSuffix(keyword, "when") || arg.contains(timed):
		case i+1 == position:
			return compose(t, template+" WHEN ? THEN ? END", append(args, arg, value)...)
		default:
			template += " WHEN ? THEN NULL"
			args = append(args, arg)
		}
	}
	if !strings.Contains(template, "WHEN") {
		return value
	}
	return compose(t, template+" ELSE ? END", append(args, value)...)
}
