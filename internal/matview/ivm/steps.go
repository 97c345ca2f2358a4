package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
)

// stepsMax is the largest number of steps of a view.
const stepsMax = 200

// newStep returns a step for a block. It has only its count.
func (c *compiler) newStep(at place, f form, b *block) *table {
	if len(c.steps) > 8*stepsMax { // some are made only to look at a subquery
		refuse(at, "the view needs more than %d steps: make it simpler", stepsMax)
	}
	t := &table{place: at, form: f, set: f == rows}
	t.count = t.newColumn("waltz_count", nil, column{typ: typ{kind: integer}, role: counter})
	if b != nil {
		t.parts = []*part{{b, map[*column]*expr{t.count: integerOf(1)}}}
	}
	c.steps = append(c.steps, t)
	return t
}

// add returns the column of a step that has an expression over its block. It adds one if there is none.
func (c *compiler) add(t *table, e *expr) *column {
	p := t.parts[0]
	e = c.attach(p.block, e, false)
	for _, have := range t.with(value) {
		if p.exprs[have].same(e) {
			return have
		}
	}
	added := t.newColumn(e.label(), e, column{typ: c.typeOf(e)})
	p.exprs[added] = e
	return added
}

// label returns a name for the column of an expression, or "".
func (e *expr) label() string {
	if e.kind == made {
		return e.name
	}
	return ""
}

func (c *compiler) addAll(t *table, all []*expr) (columns []*column) {
	for _, e := range all {
		columns = union(columns, c.add(t, e))
	}
	return columns
}

// read returns an expression over the block of a step as one over the step, in which it is stored.
func (c *compiler) read(it *item, e *expr) *expr {
	if e.constant() {
		return e
	}
	stored := it.col(c.add(it.table, e))
	stored.place = e.place
	return stored
}

// lift is like read, but stores only the columns of the expression.
func (c *compiler) lift(it *item, e *expr) *expr {
	return e.rewrite(func(e *expr) *expr {
		if e.kind == sqltree.Column || e.kind == timed {
			return c.read(it, e)
		}
		return nil
	})
}

// store returns a step with the rows of a block.
func (c *compiler) store(at place, b *block) *table {
	t := c.newStep(at, rows, b)
	t.key = c.addAll(t, c.lineage(b))
	t.find = c.findBy(t, t.key)
	return t
}

// stored returns a query that reads the result of another one from a step.
func (c *compiler) stored(q *query) *query {
	b, it := over(c.store(q.place, q.block))
	return q.on(b, func(e *expr) *expr { return c.read(it, e) })
}

// phantoms reports whether the changes of a block can have rows that no transaction has made.
func (b *block) phantoms() bool {
	var turns []*table // nil stands for the sink's tables
	for _, it := range b.items {
		switch {
		case it.table.constant():
		case it.left:
			return true
		case it.table.form == base:
			turns = union(turns, nil)
		default:
			turns = union(turns, it.table)
		}
	}
	return len(turns) > 1
}

// later reports whether a condition of a block must wait until phantom rows have cancelled.
func (c *compiler) later(b *block, condition *expr) bool {
	single := func(e *expr) bool {
		items := itemsOf(e)
		return !c.risky(e) || len(items) == 0 || len(items) == 1 && !items[0].left
	}
	indexed := condition.sides() != nil || condition.inequalities() != nil && c.tame(condition)
	return b.phantoms() && !single(condition) && (!indexed || !every(condition.args, single))
}

// streamed returns a stream with the changes of a block, as a function that makes a reader: a block over the
// stream, and the translation of expressions for it.
func (c *compiler) streamed(at place, b *block) func() (*block, func(*expr) *expr) {
	later := only(b.where, func(e *expr) bool { return c.later(b, e) })
	b.where = only(b.where, func(e *expr) bool { return !slices.Contains(later, e) })
	t := c.newStep(at, stream, b)
	return func() (*block, func(*expr) *expr) {
		reader, it := over(t)
		lift := func(e *expr) *expr { return c.lift(it, e) }
		reader.where = mapped(later, lift)
		return reader, lift
	}
}

// settle completes a step, to which nothing is added any more.
func (c *compiler) settle(t *table) {
	c.keepComparisons(t)
	for _, p := range t.parts {
		c.indexable(t, p)
		if t.form == stream || !p.phantoms() || !slices.ContainsFunc(t.exprsOf(p), c.risky) && !slices.ContainsFunc(p.where, func(e *expr) bool { return c.later(p.block, e) }) {
			continue
		}
		var lift func(*expr) *expr
		p.block, lift = c.streamed(t.place, p.block)()
		t.change(p, lift)
	}
}

// exprsOf returns the expressions of a part.
func (t *table) exprsOf(p *part) []*expr {
	return only(mapped(t.columns, func(col *column) *expr { return p.exprs[col] }), func(e *expr) bool { return e != nil })
}

// change replaces the expressions of a part.
func (t *table) change(p *part, with func(*expr) *expr) {
	for _, col := range t.columns {
		if e := p.exprs[col]; e != nil {
			p.exprs[col] = with(e)
		}
	}
}

// changeAll replaces the expressions, conditions and lookups of a step.
func (t *table) changeAll(with func(*expr) *expr) {
	for _, p := range t.parts {
		p.where = mapped(p.where, with)
		for _, it := range p.items {
			it.on = mapped(it.on, with)
		}
		t.change(p, with)
	}
	if t.again != nil {
		t.again.filter = mapped(t.again.filter, with)
	}
	for _, col := range t.with(lookedUp) {
		col.lookup.value = with(col.lookup.value)
	}
}

// indexable makes sure that an index can serve the joins of a part. If an item is joined only by an
// expression, it is replaced by a step that has that expression as a column.
func (c *compiler) indexable(t *table, p *part) {
	for _, it := range p.items {
		var wanted []*expr
		for _, condition := range p.conditions() {
			for _, s := range condition.sides() {
				others := itemsOf(s[1])
				if s[0].kind == sqltree.Column || !slices.Equal(itemsOf(s[0]), []*item{it}) || slices.Contains(others, it) ||
					every(others, func(other *item) bool { return other.table.constant() }) {
					continue
				}
				_, values, _ := equalities(it, p.conditions(), others)
				if len(itemsOf(values...)) == 0 && (!it.left || s[0].strict(it) || slices.Contains(it.on, condition)) {
					wanted = append(wanted, s[0])
				}
			}
		}
		if len(wanted) > 0 {
			c.copyItem(t, p, it, wanted)
		}
	}
}

// copyItem replaces the table of an item by a copy that also has some expressions as columns.
func (c *compiler) copyItem(t *table, p *part, it *item, wanted []*expr) {
	b, original := over(it.table)
	moved := func(e *expr) *expr {
		return e.rewrite(func(e *expr) *expr {
			if e.item == it {
				return original.col(e.column)
			}
			return nil
		})
	}
	conditions := &p.where
	if it.left {
		conditions = &it.on
	}
	own := func(e *expr) bool { return slices.Equal(itemsOf(e), []*item{it}) } // these may guard the expressions
	b.where = mapped(only(*conditions, own), moved)
	*conditions = only(*conditions, func(e *expr) bool { return !own(e) })
	it.table = c.store(it.place, b)
	replace := func(whole bool) func(*expr) *expr {
		return func(e *expr) *expr {
			if e.item == it || slices.ContainsFunc(wanted, e.same) && (whole || e.strict(it)) {
				return it.col(c.add(it.table, moved(e)))
			}
			return nil
		}
	}
	for _, other := range p.items {
		other.on = rewrite(other.on, replace(other == it || !it.left))
	}
	p.where = rewrite(p.where, replace(!it.left))
	t.change(p, func(e *expr) *expr { return e.rewrite(replace(false)) })
}
