package ivm

import (
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
)

// liveness has the columns that are read.
type liveness map[*column]bool

func (live liveness) add(columns ...*column) {
	for _, col := range columns {
		live[col] = true
	}
}

func (live liveness) read(all ...*expr) {
	rewrite(all, func(e *expr) *expr {
		if e.like != nil {
			live.add(e.like.column)
		}
		if e.kind == sqltree.Column {
			live.add(e.column)
		}
		return nil
	})
}

// prune removes the columns of steps that nobody reads, so that a change of only those goes no
// further. results are what the view's readers get. Each step comes after those that it reads.
func (c *compiler) prune(steps []*table, results []*expr) {
	live := liveness{}
	live.read(results...)
	readers := readersOf(steps)
	needed := steps[len(steps)-1:]
	for _, t := range slices.Backward(steps) {
		if !slices.Contains(needed, t) { // it served an aggregate that is gone
			continue
		}
		if t.constant() || c.borrowed(t, readers[t]) {
			live.add(t.columns...)
		}
		counted := live[t.count]
		live.add(t.count)
		live.add(t.identity()...)
		if t.form == groups {
			live.add(t.with(value)...)
		}
		if t.again != nil {
			live.keepMirror(t)
		}
		t.keep(live)
		needed = union(slices.Clip(needed), t.inputs()...)
		if t.form == groups && !t.global && !counted && len(t.with(counter, lookedUp)) == 1 {
			t.set = true
		}
		for _, p := range slices.Concat(t.parts, t.extra) {
			live.read(slices.Concat(p.conditions(), t.exprsOf(p))...)
		}
		for _, col := range t.with(lookedUp) {
			l := col.lookup
			live.read(l.value)
			live.add(slices.Concat(l.group, l.find, []*column{l.prefix, l.overlong})...)
		}
	}
}

// keepMirror adds the columns that a step needs to be computed again. It keeps its copy of each
// column that its input has.
func (live liveness) keepMirror(t *table) {
	a := t.again
	p := t.parts[0]
	live.read(a.filter...)
	if !live[a.number] && a.limit < 0 {
		a.number = nil
		a.order = nil
	}
	live.read(sorted(a.order)...)
	live.add(slices.Concat(a.partition, a.find, p.items[0].table.identity())...)
	for _, col := range t.columns {
		if live[col] {
			live.read(p.exprs[col])
		}
	}
	for _, col := range t.columns {
		if source := p.exprs[col].column; source != nil && live[source] {
			live.add(col)
		}
	}
}

// keep removes the columns of a step that are not in live, and the work that only those columns need.
func (t *table) keep(live liveness) {
	t.columns = only(t.columns, func(col *column) bool { return live[col] })
	for _, p := range slices.Concat(t.parts, t.extra) {
		maps.DeleteFunc(p.exprs, func(col *column, _ *expr) bool { return !live[col] })
	}
	for _, p := range t.extra {
		p.items[0].table.flips = len(p.exprs) > len(t.with(value))
	}
	t.extra = only(t.extra, func(p *part) bool { return p.items[0].table.flips })
	if a := t.again; a != nil && a.limit < 0 && len(t.windows()) == 0 {
		p := t.parts[0]
		t.again = nil
		for _, e := range a.filter {
			p.require(substitute(e, func(col *column) *expr { return p.exprs[col] }))
		}
	}
}

// windows returns the columns of a step that have window functions.
func (t *table) windows() []*column {
	return only(t.with(value), func(col *column) bool { return t.parts[0].exprs[col].kind != sqltree.Column })
}

// narrow shields joins from changes of a group that they don't read. Every new row changes the count
// of its group, and the join would then read all partners of that group. A copy without the counters
// changes only if a value such as the maximum does.
func (c *compiler) narrow(t *table) {
	for _, p := range t.parts {
		for _, it := range p.items {
			g := it.table
			if g.form != groups || g.set || g.constant() || len(c.fanOut(p.block, it)) == 0 {
				continue
			}
			own := only(*reader{t, p, it}.conditions(), func(e *expr) bool { return slices.Equal(itemsOf(e), []*item{it}) })
			others := only(p.conditions(), func(e *expr) bool { return !slices.Contains(own, e) })
			if !readsCounter(it, slices.Concat(others, t.exprsOf(p))) {
				c.copyItem(t, p, it, nil)
			}
		}
	}
}

// readsCounter reports whether expressions read a value of an item that each row of a group changes.
func readsCounter(it *item, all []*expr) bool {
	return slices.ContainsFunc(collect(sqltree.Column, all...), func(e *expr) bool {
		return e.item == it && e.column.role == counter && !e.column.distinct
	})
}

// fanOut returns the items of which one row of an item can join any number of rows.
func (c *compiler) fanOut(b *block, it *item) []*item {
	single := c.determined(b, union(only(b.items, func(other *item) bool { return other.table.few() }), it))
	return only(b.items, func(other *item) bool { return !slices.Contains(single, other) })
}
