package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// again says how a step is computed from the stored rows of its input. Its part reads that input, and has
// the window functions.
type again struct {
	partition, find []*column // of the input; the step has columns with the same names
	order           []sortKey // of LIMIT, or of the only window function if that is row_number or rank
	limit, offset   int64     // limit is -1 for window functions
	number          *column   // that function
	overlong        *column   // of the input, and the first of order; nil unless [compiler.setApart] has added it
	ties            bool      // it is rank
	filter          []*expr   // over the step's own columns
}

// mirror returns a step with all columns of another one, and the translation of expressions over that one.
func (c *compiler) mirror(at place, input *block, a *again) (*block, func(*expr) *expr) {
	from := input.items[0]
	t := c.newStep(at, rows, input)
	t.again = a
	b, it := over(t)
	own := func(col *column) *column { return c.add(t, from.col(col)) }
	for _, col := range from.table.with(value) {
		own(col)
	}
	t.key, t.find = mapped(from.table.key, own), mapped(from.table.find, own)
	return b, func(e *expr) *expr {
		if e.item == from {
			return it.col(own(e.column))
		}
		return nil
	}
}

// tieBreak returns the columns of the key that an order lacks to be total. With them, the result does not
// depend on where batches end.
func (c *compiler) tieBreak(it *item, order []*expr) []*expr {
	return only(it.cols(it.table.key), func(e *expr) bool { return !slices.ContainsFunc(order, e.same) })
}

// windows plans the window functions of a query, with a step for each PARTITION BY.
func (c *compiler) windows(q *query) *query {
	calls := collect(window, q.exprs()...)
	if len(calls) == 0 {
		return q
	}
	first := calls[0]
	input, from := over(c.store(first.place, q.block))
	a := &again{limit: -1}
	a.partition = c.addAll(from.table, only(first.partition(), func(e *expr) bool { return !e.constant() }))
	if a.find = c.findBy(from.table, a.partition); len(a.partition) == 0 {
		c.warn(first.place, "without PARTITION BY, each batch computes this %s for all rows: add one, or use ORDER BY with LIMIT in a subquery", first.name)
	}
	var here []*expr
	q = q.on(input, func(e *expr) *expr {
		return e.rewrite(func(e *expr) *expr {
			switch {
			case e.kind == sqltree.Column:
				return c.read(from, e)
			case e.kind != window || !slices.EqualFunc(e.partition(), first.partition(), (*expr).same):
				return nil
			}
			call := *e
			n := e.call.arguments + e.call.filters
			call.args = slices.Concat(mapped(e.args[:n], func(e *expr) *expr { return c.lift(from, c.attach(q.block, e, false)) }),
				mapped(e.args[n:], func(e *expr) *expr { return from.col(c.add(from.table, e)) }))
			if c.Dialect == sqldialect.MySQL && slices.ContainsFunc(a.partition, func(col *column) bool { return col.typ.long }) { // it compares only their beginnings
				hashed := *e.call
				hashed.partition++
				call.call, call.args = &hashed, slices.Insert(call.args, n, from.col(a.find[0]))
			}
			here = append(here, &call)
			return &call
		})
	})
	b, translate := c.mirror(first.place, input, a)
	it := b.items[0]
	return c.windows(q.on(b, func(e *expr) *expr {
		return e.rewrite(func(e *expr) *expr {
			if e.kind != window || !slices.ContainsFunc(here, e.same) {
				return translate(e)
			}
			var more []*expr
			if positional(e) {
				more = c.tieBreak(from, e.args[e.call.arguments+e.call.filters:])
			} else if slices.Contains(picks, e.name) {
				c.tieBreak(from, e.args[e.call.arguments+e.call.filters:])
			}
			spelled := e.spelled(more)
			spelled.name, spelled.typ = e.name, c.windowType(e)
			col := c.add(it.table, spelled)
			if (e.name == "row_number" || e.name == "rank") && every(here, e.same) {
				a.ties = e.name == "rank"
				a.number, a.order = col, append(e.order(), ascending(more)...)
			}
			return it.col(col)
		})
	}))
}

// positional reports whether a window function sees tied rows one after the other, so that any order of them
// gives a right result.
func positional(e *expr) bool {
	frame := bare(e.call.frame)
	switch {
	case slices.Contains(positions, e.name):
		return !strings.HasPrefix(frame, "range") && !strings.HasPrefix(frame, "groups")
	case slices.Contains(ranks, e.name), strings.Contains(frame, "exclude"):
		return false
	case strings.HasPrefix(frame, "rows"):
		return true
	}
	return e.name == "first_value" && frame == "" || slices.Contains(picks, e.name) && strings.Count(frame, "unbounded") == 2
}

func (c *compiler) windowType(e *expr) typ {
	if slices.Contains([]string{"row_number", "rank", "dense_rank", "ntile", "count"}, e.name) {
		return typ{kind: integer, null: e.name == "ntile"}
	}
	args := mapped(e.arguments(), c.typeOf)
	switch {
	case len(args) == 3 && slices.Contains(positions, e.name): // the third is the default
		return common([]typ{args[0], args[2], {kind: none, null: true}})
	case e.name == "sum" && !args[0].number():
	case len(args) > 0 && slices.Contains(slices.Concat(positions, picks, []string{"min", "max", "sum"}), e.name):
		args[0].null = true
		args[0].document = picksDocument(e)
		return args[0]
	}
	return c.opaqueType(e.name, args)
}

// limit plans ORDER BY with LIMIT. All rows are stored with an index in that order.
func (c *compiler) limit(q *query, limit, offset int64) *query {
	input, from := over(c.store(q.place, q.block))
	a := &again{limit: limit, offset: offset}
	if limit < 0 {
		a.limit = 1<<63 - 1 - offset
		c.warn(q.place, "without LIMIT, each batch reads all rows to find those after the OFFSET: add a LIMIT")
	}
	order := q.order
	for _, k := range order {
		if prefix := c.prefix(k.expr); prefix != nil && c.Dialect == sqldialect.PostgreSQL {
			a.order = append(a.order, sortKey{c.read(from, prefix), k.direction})
		} else if prefix != nil {
			c.warn(k.place, "MySQL can't sort a long text by an index, so each batch sorts all rows: give the column the type text(N), with N up to %d", shortMax)
		}
		a.order = append(a.order, sortKey{c.read(from, k.expr), k.direction})
	}
	c.setApart(a, from, sorted(order)...)
	q.order = nil
	q = q.on(input, func(e *expr) *expr { return c.lift(from, e) })
	q.order = mapped(order, func(k sortKey) sortKey { return sortKey{c.read(from, k.expr), k.direction} })
	a.order = append(a.order, ascending(c.tieBreak(from, sorted(a.order)))...)
	b, translate := c.mirror(q.place, input, a)
	return q.on(b, func(e *expr) *expr { return e.rewrite(translate) })
}
