package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
)

// setOperation plans UNION, INTERSECT, EXCEPT or VALUES, apart from DISTINCT.
func (c *compiler) setOperation(at place, tree *sqltree.Select, env *environment) *query {
	branches := c.branches(tree, env)
	for _, q := range branches {
		if want := len(branches[0].outs); len(q.outs) != want {
			refuse(q.place, "this SELECT has %d columns, and the first one of the %s has %d", len(q.outs), tree.Op, want)
		}
		if tree.Distinct || tree.Op != sqltree.Union || len(tree.OrderBy) > 0 {
			q.order = nil
		}
	}
	c.checkZonesOfColumns(branches...)
	return c.combined(branches, func(branches []*query) *query {
		q := c.union(at, branches)
		if tree.Op == sqltree.Union {
			return q
		}
		return c.compareSides(q, tree)
	})
}

// branches plans the operands of a set operation, and those of a UNION in a UNION.
func (c *compiler) branches(tree *sqltree.Select, env *environment) (all []*query) {
	for _, b := range tree.Union {
		nested := b.Union != nil && b.Op == sqltree.Union && tree.Op == sqltree.Union
		plain := b.With == nil && b.Limit < 0 && b.Offset == 0
		if nested && plain && (tree.Distinct || !b.Distinct && len(b.OrderBy) == 0) {
			all = append(all, c.branches(b, env)...)
		} else {
			all = append(all, c.query(b, env))
		}
	}
	return all
}

// unionStep builds a step with the rows of several blocks. Its key begins with the number of the
// branch.
type unionStep struct {
	*compiler
	step *table
}

func (c *compiler) newUnion(at place, blocks []*block) unionStep {
	t := c.newStep(at, rows, nil)
	for _, b := range blocks {
		t.parts = append(t.parts, &part{b, map[*column]*expr{t.count: integerOf(1)}})
	}
	u := unionStep{c, t}
	t.key = []*column{u.column("branch", integerOf)}
	return u
}

// column adds a column with an expression for each branch.
func (u unionStep) column(name string, of func(branch int) *expr) *column {
	var types []typ
	added := u.step.newColumn(name, nil, column{})
	for i, p := range u.step.parts {
		p.exprs[added] = of(i)
		types = append(types, u.typeOf(p.exprs[added]))
	}
	added.typ = common(types)
	if added.typ.kind == quotient {
		added.typ.kind = decimal
	}
	return added
}

// columnOf adds a column of one branch. It is null in the others.
func (u unionStep) columnOf(branch int, e *expr) *column {
	return u.column(e.column.name, func(i int) *expr {
		if i == branch {
			return e
		}
		return &expr{kind: made, typ: typ{kind: none, null: true}, like: &like{e.item.table, e.column}}
	})
}

// index chooses the columns by which a row is found. keys has the key of each branch.
func (u unionStep) index(keys [][]*expr) {
	u.step.find = u.step.key
	if !u.plain(u.step.key) {
		hash := func(i int) *expr { return u.hash(append([]*expr{integerOf(i)}, keys[i]...)) }
		u.step.find = []*column{u.column("hash", hash)}
	}
}

// union returns a query with the rows of several. The key has the keys of all branches side by
// side. If branches are sorted, the block has their rows in that order, one branch after the other.
func (c *compiler) union(at place, branches []*query) *query {
	branches = slices.Clone(branches)
	for i, q := range branches {
		if !every(q.order, func(k sortKey) bool { return k.column != nil }) {
			q = c.stored(q)
			branches[i] = q
		}
		q.outs = mapped(q.outs, func(e *expr) *expr { return c.attach(q.block, e, false) })
	}
	u := c.newUnion(at, mapped(branches, func(q *query) *block { return q.block }))
	keys := mapped(branches, func(q *query) []*expr { return c.lineage(q.block) })
	for branch, key := range keys {
		for _, e := range key {
			u.step.key = append(u.step.key, u.columnOf(branch, e))
		}
	}
	u.index(keys)
	b, it := over(u.step)
	out := &query{place: at, block: b, names: branches[0].names}
	for n := range out.names {
		out.outs = append(out.outs, it.col(u.column("", func(i int) *expr { return branches[i].outs[n] })))
	}
	for branch, q := range branches {
		for _, k := range q.order {
			b.order = append(b.order, sortKey{it.col(u.columnOf(branch, k.expr)), k.direction})
		}
	}
	if len(b.order) > 0 {
		b.order = slices.Insert(b.order, 0, sortKey{expr: it.col(u.step.key[0])})
	}
	return out
}
