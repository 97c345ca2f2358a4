package sinks

import (
	"fmt"
	"slices"
	"strings"
)

// sqlValue is a column or an expression. Its kind is int, text, date, decimal, float or rank. A float is any
// number that may be rounded. A rank is never computed with, because MySQL's has no sign.
type sqlValue struct{ sql, kind string }

// sqlScope has the columns that an expression can read. One of them is an int.
type sqlScope []sqlValue

func (s sqlScope) of(kind string) sqlScope {
	return slices.DeleteFunc(slices.Clone(s), func(v sqlValue) bool { return v.kind != kind })
}

func (s sqlScope) texts() (all []string) {
	for _, v := range s {
		all = append(all, v.sql)
	}
	return all
}

func (d *queryDrawer) on(database string) bool { return strings.HasPrefix(d.db, database) }

func (d *queryDrawer) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d *queryDrawer) pick(all ...string) string { return oneOf(d.drawer, all...) }

// exact reports whether a kind may decide about equality and order.
func (d *queryDrawer) exact(kind string) bool {
	return kind != "float" && (kind != "decimal" || !d.on("sqlite"))
}

// exactKind draws an exact kind that all scopes have.
func (d *queryDrawer) exactKind(scopes ...sqlScope) string {
	for {
		kind := oneOf(d.drawer, scopes[0]...).kind
		if d.exact(kind) && !slices.ContainsFunc(scopes, func(s sqlScope) bool { return len(s.of(kind)) == 0 }) {
			return kind
		}
	}
}

func (d *queryDrawer) constant(kind string) string {
	switch kind {
	case "int":
		return d.pick("0", "1", "1", "2", "3", "-1")
	case "rank":
		return d.pick("1", "2", "3")
	case "text":
		backslash := `'b\'`
		if d.on("mysql") {
			backslash = `'b\\'`
		}
		return d.pick("'a'", "'a'", "'A'", "'a '", "'b'", "''", "'O''Neil'", "'?'", "'$1'", backslash)
	case "date":
		day := d.pick("'2024-02-29'", "'2026-01-01'")
		if d.on("sqlite") {
			return day
		}
		return "DATE " + day
	}
	return d.pick("0.10", "1.00", "2.50")
}

// expression draws one that never fails. It always reads a column: so it is no ordinal, and a text has the
// collation of the tables.
func (d *queryDrawer) expression(s sqlScope, kind string, depth int) string {
	if depth <= 0 || kind == "rank" || d.oneIn(2) {
		return oneOf(d.drawer, s.of(kind)...).sql
	}
	a, b := d.expression(s, kind, depth-1), d.constant(kind)
	if d.oneIn(2) {
		b = d.expression(s, kind, depth-1)
	}
	switch way := d.IntN(7); {
	case way == 0:
		return fmt.Sprintf("CASE WHEN %s THEN %s%s END", d.condition(s, depth-1), a, d.pick("", " ELSE "+b, " ELSE "+b))
	case way == 1 && d.exact(kind) && a != b:
		return fmt.Sprintf("nullif(%s, %s)", a, b)
	case way <= 2 || kind == "date":
		return fmt.Sprintf("coalesce(%s, %s)", a, b)
	case kind == "text":
		joined := "(%s || '?')"
		if d.on("mysql") {
			joined = "concat(%s, '?')"
		}
		return fmt.Sprintf(d.pick("lower(%s)", "upper(%s)", "trim(%s)", "substr(%s, 1, 1)", "replace(%s, 'a', 'b')", joined), a)
	case kind == "int" && way == 3 && len(s.of("text")) > 0:
		return "length(" + d.expression(s, "text", depth-1) + ")"
	case way == 4 && kind == "int":
		return fmt.Sprintf(d.pick("(%s %% 2)", "(%s %% 3)", "abs(%s)", "(-%s)"), a)
	case way == 5:
		return fmt.Sprintf("(%s * %s)", a, d.constant("int"))
	}
	return fmt.Sprintf("(%s %s %s)", a, d.pick("+", "-"), b)
}

// condition draws one that most rows meet, so that something is left after several.
func (d *queryDrawer) condition(s sqlScope, depth int) string {
	kind := d.exactKind(s)
	a := d.expression(s, kind, depth)
	switch way := d.IntN(10); {
	case way < 2 && depth > 0:
		return fmt.Sprintf(d.pick("(%s OR %s)", "(%s OR %s)", "(%s AND %s)", "(%s OR NOT (%s))"), d.condition(s, depth-1), d.condition(s, depth-1))
	case way == 2:
		return a + " IS NOT NULL"
	case way == 3:
		return fmt.Sprintf("(%s IS NULL OR %s)", a, d.condition(s, 0))
	case way == 4:
		return fmt.Sprintf("%s %s (%s, %s)", a, d.pick("IN", "NOT IN"), d.constant(kind), d.constant(kind))
	case way == 5:
		if b := d.expression(s, kind, depth); a != b {
			return fmt.Sprintf("%s %s %s", a, d.pick("<=", ">=", "<>"), b)
		}
	}
	return fmt.Sprintf("%s %s %s", a, d.pick("<=", ">=", ">=", ">", "<>", "<>"), d.constant(kind))
}

// relating draws a comparison of two scopes.
func (d *queryDrawer) relating(a, b sqlScope, operator string) string {
	kind, depth := d.exactKind(a, b), oneOf(d.drawer, 0, 0, 1)
	sides := []string{d.expression(a, kind, depth), d.expression(b, kind, depth)}
	first := d.IntN(2)
	return sides[first] + " " + operator + " " + sides[1-first]
}

// aggregate draws one whose result has a kind of the scope.
func (d *queryDrawer) aggregate(s sqlScope, kind string) string {
	function, distinct, argument := d.pick("min", "max"), "", d.expression(s, kind, 1)
	switch way := d.IntN(10); {
	case kind == "int" && way < 2:
		function, argument = "count", "*"
	case kind == "int" && way < 5:
		function, distinct, argument = "count", d.pick("", "DISTINCT "), d.expression(s, d.exactKind(s), 1)
	case kind == "float" && way < 4:
		function = "avg"
	case (kind == "int" || kind == "decimal" || kind == "float") && way < 8:
		if function = "sum"; d.oneIn(4) && d.exact(kind) {
			distinct = "DISTINCT "
		}
	}
	if !d.oneIn(5) {
		return function + "(" + distinct + argument + ")"
	}
	if d.on("mysql") { // it has no FILTER
		if argument == "*" {
			argument = "1"
		}
		return fmt.Sprintf("%s(%sCASE WHEN %s THEN %s END)", function, distinct, d.condition(s, 0), argument)
	}
	return fmt.Sprintf("%s(%s%s) FILTER (WHERE %s)", function, distinct, argument, d.condition(s, 0))
}

// order returns the terms of an ORDER BY that has all of the expressions.
func (d *queryDrawer) order(all []string) string {
	var terms []string
	for _, i := range d.Perm(len(all)) {
		term, nulls := all[i]+d.pick("", " DESC"), d.pick("", "", " NULLS FIRST", " NULLS LAST")
		if !d.on("mysql") {
			term += nulls
		}
		terms = append(terms, term)
	}
	return strings.Join(terms, ", ")
}

// window draws a window function over the exact outputs of a SELECT. If it may tell peers apart, its order has
// all outputs, so peers are equal rows. That leaves no doubt only as long as a SELECT has one such function.
func (d *queryDrawer) window(outputs sqlScope, apart bool) sqlValue {
	all, number := outputs.texts(), oneOf(d.drawer, outputs.of("int")...).sql
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	keys := 1 + d.IntN(1+len(all)/4)
	partition, rest := "PARTITION BY "+strings.Join(all[:keys], ", "), all[min(keys, len(all)-1):]
	if !apart {
		ordered := partition + " ORDER BY " + d.order(rest[:1])
		return oneOf(d.drawer,
			sqlValue{"rank() OVER (" + ordered + ")", "rank"},
			sqlValue{"dense_rank() OVER (" + ordered + ")", "rank"},
			sqlValue{"sum(" + number + ") OVER (" + d.pick(partition, ordered) + ")", "int"},
			sqlValue{d.pick("count(*)", "max("+number+")") + " OVER (" + partition + ")", "int"})
	}
	ordered, other := partition+" ORDER BY "+d.order(rest), oneOf(d.drawer, outputs...)
	frame := d.pick("UNBOUNDED PRECEDING", "2 PRECEDING", "BETWEEN 1 PRECEDING AND 1 FOLLOWING", "BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING")
	return oneOf(d.drawer,
		sqlValue{"row_number() OVER (" + ordered + ")", "rank"},
		sqlValue{d.pick("lag", "lag", "lead") + "(" + other.sql + d.pick("", ", 2") + ") OVER (" + ordered + ")", other.kind},
		sqlValue{"sum(" + number + ") OVER (" + ordered + " ROWS " + frame + ")", "int"})
}
