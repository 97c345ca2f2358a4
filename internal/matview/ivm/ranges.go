package ivm

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// inequality is a comparison with <, <=, > or >=.
type inequality struct {
	left     *expr
	operator string
	right    *expr
}

var (
	mirroredOperator = map[string]string{"<": ">", "<=": ">=", ">": "<", ">=": "<="}
	negatedOperator  = map[string]string{"<": ">=", "<=": ">", ">": "<=", ">=": "<"}
)

func (q inequality) expr() *expr {
	args := []*expr{braced(q.left), braced(q.right)}
	return &expr{place: q.left.place, kind: sqltree.Operator, name: q.operator, text: []string{"", " " + q.operator + " ", ""}, args: args}
}

// lower reports whether the right side is a lower bound of the left one.
func (q inequality) lower() bool { return q.operator[0] == '>' }

// inequalities returns what a comparison or a BETWEEN says, each with its sides in both orders.
func (e *expr) inequalities() (all []inequality) {
	switch {
	case e.kind != sqltree.Operator || slices.ContainsFunc(e.args, func(arg *expr) bool { return arg.name == "row" }):
	case mirroredOperator[e.name] != "" && len(e.args) == 2:
		all = []inequality{{e.args[0], e.name, e.args[1]}}
	case e.name == "between" && len(e.args) == 3 && bare(e.text[1]) == "between":
		all = []inequality{{e.args[0], ">=", e.args[1]}, {e.args[0], "<=", e.args[2]}}
	}
	return append(all, mapped(all, func(q inequality) inequality { return inequality{q.right, mirroredOperator[q.operator], q.left} })...)
}

// tame reports whether an expression fails at most by an overflow. Such a one may be evaluated before
// the joins and conditions that stand before it, to find rows by an index.
func (c *compiler) tame(e *expr) bool {
	return !e.has(func(part *expr) bool {
		own := *part
		own.args = mapped(part.args, func(arg *expr) *expr {
			if arg.constant() {
				return arg
			}
			return &expr{kind: sqltree.Column, item: &item{}, column: &column{typ: c.typeOf(arg)}}
		})
		return part.kind == timed || c.risky(&own) && (!part.arithmetic() || part.divides())
	})
}

// nullWithout is like strict, but also knows how a step of groups gives its sums and averages.
func (e *expr) nullWithout(it *item) bool {
	some := slices.ContainsFunc(e.args, func(arg *expr) bool { return arg.nullWithout(it) })
	switch template := strings.Join(e.text, "?"); {
	case e.kind != made:
		return e.strict(it) || e.arithmetic() && some
	case template == sumOrNull, strings.HasSuffix(template, perCount):
		return some
	}
	return false
}

// rangeOf chooses a column of an item that some conditions compare with known items. It returns its
// bounds. A lower bound is better than an upper one, because most changes are about recent rows.
func (c *compiler) rangeOf(it *item, conditions []*expr, known []*item, equal []*column) (best []inequality) {
	var all []inequality
	for _, e := range conditions {
		for _, q := range e.inequalities() {
			q = c.isolated(q)
			reads := itemsOf(q.right)
			if q.left.item == it && !slices.Contains(equal, q.left.column) && len(reads) > 0 && within(reads, known) &&
				!slices.Contains(reads, it) && c.tame(q.right) && c.ranged(q.left.column.typ, c.typeOf(q.right), equal) {
				all = append(all, q)
			}
		}
	}
	for _, q := range all {
		bounds := only(all, func(other inequality) bool { return other.left.column == q.left.column })
		if best == nil || !closed(best) && (closed(bounds) || q.lower() && !best[0].lower()) {
			best = bounds
		}
	}
	return best
}

// closed reports whether bounds have a lower and an upper one.
func closed(bounds []inequality) bool {
	return slices.ContainsFunc(bounds, inequality.lower) && !every(bounds, inequality.lower)
}

// ranged reports whether an index on a column can find the values beyond a bound. The
// index begins with the columns of some equalities.
func (c *compiler) ranged(t, bound typ, equal []*column) bool {
	fits := !t.wide() && every(equal, func(col *column) bool { return col.typ.small() })
	return t.small() || t.kind == float || t.kind == text && fits && !c.converted(t, bound)
}

// fixedInterval matches an interval that always has the same length, as bare gives it.
var fixedInterval = regexp.MustCompile(`^(interval)?'?(-?[0-9.]+'?(second|minute|hour|day|week)s?)+'?(::interval)?$`)

// isolated returns "a > b - 1" for "a + 1 > b", where that is exact and can't overflow.
func (c *compiler) isolated(q inequality) inequality {
	sum := q.left
	if !sum.is("+") && !sum.is("-") || len(sum.args) != 2 || sum.args[0].kind != sqltree.Column || !sum.args[1].constant() {
		return q
	}
	step := sum.args[1]
	inverse := map[string]string{"+": "-", "-": "+"}[sum.name]
	column := c.typeOf(sum.args[0])
	bound := c.typeOf(q.right)
	exact := func(t typ) bool { return t.kind == integer || t.kind == decimal && c.Dialect != sqldialect.SQLite }
	switch {
	case exact(column) && exact(bound) && exact(c.typeOf(step)):
		template := "? + 0.0 " + inverse + " ?" // as a decimal
		bound.kind = decimal
		if c.Dialect == sqldialect.SQLite {
			template = "? " + inverse + " ?"
		}
		return inequality{sum.args[0], q.operator, compose(bound, template, q.right, step)}
	case c.Dialect == sqldialect.PostgreSQL && column.kind == moment && bound.kind == moment && fixedInterval.MatchString(bare(step.sql(nil))):
		return inequality{sum.args[0], q.operator, compose(bound, "? "+inverse+" ?", q.right, step)}
	}
	return q
}

// rangeColumn returns the column of an index for some bounds. PostgreSQL converts an integer to
// compare it with a fraction, so the index has the converted value.
func (c *compiler) rangeColumn(bounds []inequality) indexed {
	col := indexed{column: bounds[0].left.column}
	if bound := c.typeOf(bounds[0].right); c.Dialect == sqldialect.PostgreSQL && c.converted(col.typ, bound) {
		col.cast = map[kind]string{decimal: "numeric", float: "float8"}[bound.kind]
	}
	return col
}

// movingBound returns the one comparison through which the values of a step's rows reach a part, as in
// "total > average". Its left side is a column of another item. When such a value moves, only the rows
// between the old and the new bound enter or leave.
func (w *writer) movingBound(t *table, p *part, it *item) *inequality {
	g := it.table
	if it.left || g.form != rows && g.form != groups || g.weighted() || g.form == groups && g.set ||
		slices.ContainsFunc(p.items, func(other *item) bool { return other != it && other.table.name == g.name }) {
		return nil
	}
	moves := func(e *expr) bool {
		return e.has(func(e *expr) bool { return e.item == it && !slices.Contains(g.identity(), e.column) })
	}
	moving := only(p.conditions(), moves)
	if len(moving) != 1 || !slices.Contains(p.where, moving[0]) || len(moving[0].args) != 2 || slices.ContainsFunc(t.exprsOf(p), moves) {
		return nil
	}
	for _, q := range moving[0].inequalities() {
		left := w.typeOf(q.left)
		comparable := left.number() && w.typeOf(q.right).number() || left.kind == moment
		if comparable && slices.Contains(w.fanOut(p.block, it), q.left.item) && slices.Equal(itemsOf(q.right), []*item{it}) &&
			w.tame(q.right) && every(columnsOf(q.right), func(col *column) bool { return w.reversible(g, col) }) {
			return &q
		}
	}
	return nil
}

// reversible reports whether the value of a column before its change can be had afterwards, digit for
// digit. PostgreSQL's sum keeps the largest number of digits that it ever had.
func (c *compiler) reversible(t *table, col *column) bool {
	if col.role != counter || col.typ.kind == integer || c.Dialect != sqldialect.PostgreSQL {
		return col.role != lookedUp
	}
	return !t.parts[0].exprs[col].has(func(e *expr) bool {
		return origin(e) == nil && e.kind != sqltree.Constant && !e.is("+") && !e.is("-") && !e.is("*")
	})
}

// band limits a term to the rows that a moving bound passes. Each changed row of the driver has a
// counterpart: the same row at the other end of the turn. It is missing if the row comes or goes.
type band struct {
	inequality
	closed bool // the term has the driver's rows whose counterpart has a bound; otherwise the rest
}

// bands returns the terms that the changes of an item need. Without a moving bound, that is one.
func (w *writer) bands(t *table, p *part, it *item) []*band {
	if q := w.movingBound(t, p, it); q != nil {
		return []*band{{*q, true}, {*q, false}}
	}
	return []*band{nil}
}

// beginBand writes the changed rows of the driver with the values of their counterparts, and adds the
// conditions of the band.
func (x *term) beginBand() {
	r := x.driver
	name := alias(x.block, r)
	found := &column{name: "waltz_found", typ: typ{kind: integer, null: true}}
	selected := append(x.cols(name, r.table.columns), x.counterpart(nil)+" AS "+x.col("", found))
	others := map[*column]*column{}
	for i, col := range columnsOf(x.band.right) {
		others[col] = &column{name: fmt.Sprint("waltz_other_", i), typ: col.typ}
		selected = append(selected, x.counterpart(col)+" AS "+x.col("", others[col]))
	}
	fence := [3]string{sqldialect.PostgreSQL: " OFFSET 0", sqldialect.MySQL: unlimited}[x.Dialect]
	fmt.Fprintf(&x.joins, "(SELECT %s FROM %s%s) AS %s", commas(selected), x.changedRows(), fence, name)
	other := substitute(x.band.right, func(col *column) *expr { return r.col(others[col]) })
	template := "? IS NULL OR ? IS NULL"
	if x.band.closed {
		template = "? IS NOT NULL AND ? IS NOT NULL"
		x.conditions = append(x.conditions, inequality{x.band.left, negatedOperator[x.band.operator], other}.expr())
	}
	x.conditions = append(x.conditions, compose(typ{kind: boolean}, template, r.col(found), other))
}

// counterpart returns a value of the counterpart of the driver's row. For a nil column, it is 1 if
// there is a counterpart and otherwise null.
func (x *term) counterpart(col *column) string {
	t := x.driver.table
	row := alias(x.block, x.driver)
	if t.form == rows {
		selected := "1"
		if col != nil {
			selected = x.col("c", col)
		}
		return fmt.Sprintf("(SELECT %s FROM %s AS c%s%s%s HAVING sum(%s) %s 0)", selected, x.quote(t.changes()), x.hint(x.changesIndex(t, t.find)),
			x.ofBatch("c", x.matchBy(t.find, "c", row, t.identity())...), x.groupBy("c", t), x.col("c", t.count), map[bool]string{false: ">", true: "<"}[x.after])
	}
	moved := func(col *column) string {
		return x.col(row, col) + map[bool]string{false: " + ", true: " - "}[x.after] + x.col("k", col)
	}
	switch {
	case col == nil && t.global:
		return "1"
	case col == nil:
		return "CASE WHEN " + moved(t.count) + " > 0 THEN 1 END"
	case col.role == counter:
		return moved(col)
	}
	return x.col(row, col)
}
