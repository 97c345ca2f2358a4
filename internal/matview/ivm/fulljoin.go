package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// side is one side of a join.
type side struct {
	*block
	fields []field
}

// fullJoin plans a FULL JOIN as a union: the LEFT JOIN, and those rows of the RIGHT JOIN that have
// no left side. Both branches read the same two tables, so that a chain of joins grows only with
// its length.
func (c *compiler) fullJoin(f *sqltree.From, env *environment, left, right side) (*block, []field) {
	at := place{env.view, f.At}
	checkJoined(at, joinedTables(f))
	left.block = c.nullable(at, left.block, left.fields)
	right.block = c.nullable(at, right.block, right.fields)
	c.checkFullJoin(f, env, left, right)
	var branches []side
	var keys [][]*expr
	for _, join := range []sqltree.Join{sqltree.Left, sqltree.Right} {
		half := *f
		half.Join = join
		l := left.copied()
		r := right.copied()
		first := l.items[0]
		second := r.items[0]
		b, fields := c.joinSides(&half, env, l.block, l.fields, r.block, r.fields)
		if join == sqltree.Right {
			b.where = append(b.where, compose(typ{kind: c.truth()}, "? IS NULL", first.marker()))
		}
		branches = append(branches, side{b, fields})
		keys = append(keys, slices.Concat(first.cols(first.table.key), second.cols(second.table.key)))
	}
	u := c.newUnion(at, []*block{branches[0].block, branches[1].block})
	for n := range keys[0] {
		u.step.key = append(u.step.key, u.shared(keys[0][n], keys[1][n]))
	}
	u.index(keys)
	b, it := over(u.step)
	fields := branches[0].fields
	for n := range fields { // a column of USING comes from the side that each branch preserves
		fields[n].expr = it.col(u.shared(fields[n].expr, branches[1].fields[n].expr))
	}
	return b, fields
}

// joinedTables counts the tables of a join. A FULL JOIN makes them one item, but has all their
// keys.
func joinedTables(f *sqltree.From) int {
	if f.Join == 0 {
		return 1
	}
	return joinedTables(f.Left) + joinedTables(f.Right)
}

// copied returns a side with one item as another reader of that item's table.
func (s side) copied() side {
	b, it := over(s.items[0].table)
	it.place = s.items[0].place
	moved := func(e *expr) *expr {
		if e.item != s.items[0] {
			return nil
		}
		other := *e
		other.item = it
		return &other
	}
	b.where = rewrite(s.where, moved)
	fields := slices.Clone(s.fields)
	for i, f := range fields {
		fields[i].expr = f.expr.rewrite(moved)
	}
	return side{b, fields}
}

// marker returns a column that is null only if an outer join has found no row of the item.
func (it *item) marker() *expr {
	if it.table.form == base {
		return it.col(it.table.key[0])
	}
	return it.col(it.table.count)
}

// shared returns the column that has an expression in each branch. It adds one if there is none.
func (u unionStep) shared(exprs ...*expr) *column {
	have := find(u.step.with(value)[1:], func(col *column) bool {
		return slices.EqualFunc(u.step.parts, exprs, func(p *part, e *expr) bool { return p.exprs[col].same(e) })
	})
	if have != nil {
		return have
	}
	name := ""
	if exprs[0].column != nil {
		name = exprs[0].column.name
	}
	added := u.column(name, func(i int) *expr { return exprs[i] })
	added.computed = !every(exprs, func(e *expr) bool { return e.column != nil && e.column == exprs[0].column && !e.column.computed })
	return added
}

// checkFullJoin refuses a condition for which PostgreSQL can't run the SELECT itself.
func (c *compiler) checkFullJoin(f *sqltree.From, env *environment, left, right side) {
	if c.Dialect != sqldialect.PostgreSQL || f.On == nil {
		return
	}
	on := c.scalar(f.On, &scope{environment: env, fields: slices.Concat(left.fields, right.fields)}, "ON")
	joins := func(e *expr) bool {
		if !e.is("=") || len(e.args) != 2 {
			return false
		}
		a := itemsOf(e.args[0])
		b := itemsOf(e.args[1])
		return len(a) == 1 && len(b) == 1 && a[0] != b[0]
	}
	if !on.constant() && !slices.ContainsFunc(conjuncts(on), joins) {
		refuse(on.place, "PostgreSQL runs a FULL JOIN only with an equality between its sides: add one with AND, "+
			"or write a LEFT JOIN and add the other side's rows with UNION ALL and NOT EXISTS")
	}
}
