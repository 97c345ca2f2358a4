package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// correlation links a subquery, or the right side of LATERAL, with the query around it.
//
// The subquery is planned with a parameter for each value that it reads from there. No step can
// have one. So before a block becomes a step, it is decorrelated: the step gets the rows for all
// values of the parameters, and keys that tell them apart. The block that reads the step then
// equates these keys with the parameters. In the end, the parameters are replaced by their
// arguments.
type correlation struct {
	block *block  // that evaluates the subquery; nil while only its names are collected
	args  []*expr // over that block, by the number of the parameter

	scope *scope      // has the arguments; nil if they are known by their names
	names [][2]string // tables and columns of the first arguments
	reads int         // how many columns were resolved there

	guarded bool   // a copy of some outer tables always takes their conditions
	guard   *guard // has more of them; may be nil
}

// inside returns the environment of a query that can read the one around it.
func (env *environment) inside(o *correlation) *environment {
	inner := *env
	inner.around = o
	inner.tree = nil
	inner.derived = false
	return &inner
}

// resolveOuter returns what a column of the query around means, or nil.
func (c *compiler) resolveOuter(e *sqltree.Expr, o *correlation) *expr {
	name := [2]string{e.Table, e.Name}
	if o.scope == nil {
		if i := slices.Index(o.names, name); i >= 0 {
			return c.parameter(o, o.args[i])
		}
		return nil
	}
	arg := c.resolve(e, o.scope)
	switch {
	case arg == nil:
		return nil
	case o.block != nil:
		return c.parameter(o, arg)
	case !slices.Contains(o.names, name):
		o.names = append(o.names, name)
		o.args = append(o.args, arg)
	}
	return compose(c.typeOf(arg), "NULL")
}

// parameter returns what stands for a value of the query around.
func (c *compiler) parameter(o *correlation, arg *expr) *expr {
	if arg.constant() {
		return arg
	}
	number := slices.IndexFunc(o.args, arg.same)
	if number < 0 {
		number = len(o.args)
		o.args = append(o.args, arg)
	}
	return &expr{place: arg.place, kind: parameter, outer: o, number: number, typ: c.typeOf(arg), traits: c.traitsIn([]*expr{arg})}
}

// given returns an expression with the arguments instead of the parameters.
func (o *correlation) given(e *expr) *expr {
	return e.rewrite(func(e *expr) *expr {
		if e.outer == o {
			return o.args[e.number]
		}
		return nil
	})
}

// adopt prepares a query to be appended to the outer block: it reads that block's columns.
func (o *correlation) adopt(q *query) {
	q.change(o.given)
	q.outs = mapped(q.outs, o.given)
	q.block.order = nil
	q.order = nil
	if len(o.block.items) > 0 {
		q.items = q.withoutUnit()
	}
}

// change replaces the conditions of a block.
func (b *block) change(with func(*expr) *expr) {
	b.where = mapped(b.where, with)
	for _, it := range b.items {
		it.on = mapped(it.on, with)
	}
}

// withoutUnit returns the items of a block, but not the one row that stands for a missing FROM.
func (b *block) withoutUnit() []*item {
	return only(b.items, func(it *item) bool {
		t := it.table
		return it.left || t.form != rows || len(t.columns) > 1 || len(t.parts[0].items) > 0 || len(t.parts[0].where) > 0
	})
}

func (b *block) joinConditions() []*expr { return b.conditions()[len(b.where):] }

func correlated(e *expr) bool { return e.contains(parameter) }

func uncorrelated(e *expr) bool { return !correlated(e) }

// pair is a value of a subquery that must equal one of the query around it, which has only
// parameters.
type pair struct {
	inner, outer *expr
	nullSafe     bool
}

func inners(pairs []pair) []*expr { return mapped(pairs, func(p pair) *expr { return p.inner }) }

// matching returns the conditions that some keys equal the outer values of as many pairs.
func (c *compiler) matching(keys []*expr, pairs []pair) []*expr {
	all := make([]*expr, len(pairs))
	for i, p := range pairs {
		all[i] = equal(keys[i], p.outer)
		if p.nullSafe {
			all[i] = compose(typ{kind: boolean}, "? "+nullSafe[c.Dialect]+" ?", keys[i], p.outer)
		}
	}
	return all
}

// groupable reports whether the inner values that equal one outer value are exactly one group of
// GROUP BY. That fails if the comparison converts them: '7' and '007' both equal 7.
func (c *compiler) groupable(inner, outer *expr) bool {
	a := c.typeOf(inner)
	b := c.typeOf(outer)
	if a.folded != b.folded && !inner.constant() && !outer.constant() && b.kind != none {
		refuse(inner.place, "only one side of this comparison ignores case or accents, which a subquery can't keep: write it as a join, or "+sqltree.Unmaterialize)
	}
	switch {
	case alike(a, b), inner.constant(), b.kind == none, inner.name == conversion, outer.name == conversion:
		return true
	case c.Dialect == sqldialect.SQLite: // it compares numbers exactly
		return a.number() && b.number() || a.kind == integer
	case a.number(): // they may be rounded to floats
		return a.kind == float || c.Dialect == sqldialect.PostgreSQL && b.kind == text
	case c.Dialect == sqldialect.MySQL:
		return a.kind == moment && b.kind == text
	}
	return b.kind != float && (a.kind != text || b.kind != text)
}

// equated returns the pairs of a block that reads parameters only in equalities of its WHERE.
func (c *compiler) equated(b *block) (pairs []pair, ok bool) {
	conditions := only(b.where, correlated)
	for _, condition := range conditions {
		for _, side := range condition.sides() {
			if uncorrelated(side[0]) && !side[1].contains(sqltree.Column) && c.groupable(side[0], side[1]) {
				pairs = append(pairs, pair{inner: side[0], outer: side[1]})
			}
		}
	}
	return pairs, len(pairs) == len(conditions) && every(b.joinConditions(), uncorrelated)
}

// decorrelate takes the parameters out of a block. It also returns a function that takes them out
// of some expressions over the block.
func (c *compiler) decorrelate(b *block, exprs []*expr) (pairs []pair, inside func(*expr) *expr) {
	pairs, ok := c.equated(b)
	if !ok || !every(exprs, uncorrelated) {
		return c.joinOuter(b, exprs)
	}
	b.where = only(b.where, uncorrelated)
	return pairs, func(e *expr) *expr { return e }
}

// joinOuter is like decorrelate, for any use of parameters. The block joins a copy of the outer
// tables and reads that instead. The pairs are the key of the copy.
func (c *compiler) joinOuter(b *block, exprs []*expr) (pairs []pair, inside func(*expr) *expr) {
	parameters := collect(parameter, slices.Concat(b.conditions(), exprs)...)
	if len(parameters) == 0 {
		return nil, func(e *expr) *expr { return e }
	}
	o := parameters[0].outer
	if other := find(parameters, func(e *expr) bool { return e.outer != o }); other != nil {
		other.refuseParameter()
	}
	outer := o.domain(mapped(parameters, o.given), o.guarded || !every(exprs, uncorrelated))
	copies := mapped(outer.items, func(it *item) *item { return &item{place: it.place, table: it.table, left: it.left} })
	copied := func(e *expr) *expr {
		if i := slices.Index(outer.items, e.item); i >= 0 {
			return copies[i].col(e.column)
		}
		return nil
	}
	for i, it := range outer.items {
		copies[i].on = rewrite(it.on, copied)
	}
	replace := func(e *expr) *expr {
		if e.kind == parameter && slices.ContainsFunc(parameters, e.same) {
			return o.given(e).rewrite(copied)
		}
		return nil
	}
	first := len(copies) > 0 && !every(b.joinConditions(), uncorrelated) // a left join reads only items before it
	b.change(func(e *expr) *expr { return e.rewrite(replace) })
	b.where = append(b.where, rewrite(outer.where, copied)...)
	if first {
		b.items = append(copies, b.withoutUnit()...)
	} else {
		b.items = append(b.items, copies...)
	}
	for _, it := range c.needed(outer) {
		for _, key := range it.cols(it.table.identity()) {
			pairs = append(pairs, pair{copied(key), c.parameter(o, key), c.typeOf(key).null})
		}
	}
	// The arguments can be parameters themselves, of a query further out.
	more, further := c.decorrelate(b, rewrite(exprs, replace))
	for _, p := range more {
		p.outer = c.parameter(o, p.outer)
		pairs = append(pairs, p)
	}
	return pairs, func(e *expr) *expr {
		return e.rewrite(func(e *expr) *expr {
			if inner := replace(e); inner != nil {
				return further(inner)
			}
			return nil
		})
	}
}

// domain returns a part of the outer block that has all values of some arguments. With guarded, it
// has only the rows that meet that block's conditions, because an expression may fail for the
// others.
func (o *correlation) domain(args []*expr, guarded bool) *block {
	items := itemsOf(args...)
	if len(items) == 0 {
		return &block{}
	}
	b := &block{items: items}
	whole := len(items) > 1 || items[0].left
	if whole {
		b.items = o.block.items
	}
	readable := func(e *expr) bool { return uncorrelated(e) && within(itemsOf(e), b.items) }
	if whole || guarded {
		b.where = only(o.block.where, readable)
	}
	if guarded && o.guard != nil {
		o.guard.used = true
		b.where = append(b.where, only(o.guard.conditions, readable)...)
	}
	return b
}

// refuseParameter refuses a parameter that no rule could take out.
func (e *expr) refuseParameter() {
	refuse(e.place, "a subquery can't read this value of the query around it inside an outer join, or in a query of WITH "+
		"that another subquery reads: move the condition to the subquery's own WHERE")
}
