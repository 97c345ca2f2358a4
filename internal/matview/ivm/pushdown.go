package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// reader is an occurrence of a table in a part of a step.
type reader struct {
	step *table
	part *part
	item *item
}

// readersOf returns the readers of each table that some steps read.
func readersOf(steps []*table) map[*table][]reader {
	all := map[*table][]reader{}
	for _, t := range steps {
		for _, p := range slices.Concat(t.parts, t.extra) {
			for _, it := range p.items {
				all[it.table] = append(all[it.table], reader{t, p, it})
			}
		}
	}
	return all
}

// conditions returns the list whose conditions choose the rows of the reader's item.
func (r reader) conditions() *[]*expr {
	if r.item.left {
		return &r.item.on
	}
	return &r.part.where
}

// pushDown moves conditions into the steps whose rows they choose. Then those steps neither compute
// nor store the other rows. Each step comes after those that it reads.
func (c *compiler) pushDown(steps []*table) {
	readers := readersOf(steps)
	for _, t := range slices.Backward(steps) {
		if len(readers[t]) > 0 && !t.constant() && (t.again != nil || !c.borrowed(t, readers[t])) {
			c.takeConditions(t, readers[t])
		}
		if t.again != nil {
			c.filterPartitions(t, readers)
		}
		for _, p := range t.parts {
			c.innerJoins(p.block)
			for _, it := range p.items {
				if it.left && !it.expands() {
					it.on = c.factored(it.on)
				}
			}
		}
	}
}

// borrowed reports whether a step is the result of another materialized view. That view keeps it
// anyway, and a smaller copy would only add work.
func (c *compiler) borrowed(t *table, readers []reader) bool {
	return slices.ContainsFunc(c.Views, func(v Definition) bool { return v.Materialized && v.Name == t.view }) &&
		t.view != c.viewName && slices.ContainsFunc(readers, func(r reader) bool { return r.step.view != t.view })
}

// takeConditions moves those conditions into a step that all its readers have.
func (c *compiler) takeConditions(t *table, readers []reader) {
	_, self := over(t)
	overStep := func(e *expr) *expr { return substitute(e, self.col) }
	for _, e := range c.offered(readers[0]) {
		e = overStep(e)
		same := func(other *expr) bool { return e.same(overStep(other)) }
		common := every(readers, func(r reader) bool { return slices.ContainsFunc(c.offered(r), same) })
		// A condition on the key stays, too: it can be what makes a join unique.
		if !common || !c.restrict(t, e) || t.again == nil && within(columnsOf(e), t.key) {
			continue
		}
		for _, r := range readers {
			moved := only(c.offered(r), same)
			*r.conditions() = only(*r.conditions(), func(e *expr) bool { return !slices.Contains(moved, e) })
		}
	}
}

// offered returns the conditions of a reader that its table could evaluate for all its rows. One that
// can fail is among them only if no join and no other condition guards it.
func (c *compiler) offered(r reader) []*expr {
	unguarded := len(r.part.items) == 1 && len(r.part.where) == 1
	return only(*r.conditions(), func(e *expr) bool {
		return slices.Equal(itemsOf(e), []*item{r.item}) && !e.contains(timed) && (unguarded || !c.risky(e))
	})
}

// restrict adds a condition over the columns of a step to its definition, where that is safe. It
// reports whether all rows of the step now meet the condition.
func (c *compiler) restrict(t *table, e *expr) bool {
	if t.again != nil {
		t.again.filter = append(t.again.filter, e)
		return true
	}
	columns := columnsOf(e)
	if !within(columns, t.with(value)) || !every(columns, func(col *column) bool { return c.transparent(t, col, c.risky(e)) }) {
		return false
	}
	all := true
	for _, p := range t.parts {
		unguarded := len(p.items) == 1 && len(p.where) == 0
		if !every(columns, func(col *column) bool {
			x := p.exprs[col]
			return c.typeOf(x).kind != none && !x.contains(timed) && (unguarded || !c.risky(x))
		}) || c.risky(e) && !unguarded {
			all = false
			continue
		}
		p.require(substitute(e, func(col *column) *expr { return p.exprs[col] }))
	}
	if all {
		for helper, group := range t.helpers() {
			p := helper.parts[0]
			p.require(substitute(e, func(col *column) *expr { return p.exprs[group[slices.Index(t.with(value), col)]] }))
		}
	}
	return all
}

// require adds a condition to a part. Its block may be that of other parts, too.
func (p *part) require(e *expr) {
	b := *p.block
	b.where = slices.Concat(b.where, []*expr{e})
	p.block = &b
}

// helpers returns the steps from which a step of groups gets aggregates, each with its columns for the
// values of a group.
func (t *table) helpers() map[*table][]*column {
	all := map[*table][]*column{}
	for _, col := range t.with(lookedUp) {
		all[col.lookup.item.table] = col.lookup.group
	}
	for _, p := range t.extra {
		all[p.items[0].table] = mapped(t.with(value), func(col *column) *column { return p.exprs[col].column })
	}
	return all
}

// transparent reports whether a condition gives the same result for a column as for the expressions
// that fill it. Storing a value can change its type, its collation or its affinity. With computes, the
// condition does more than to compare, so even the size of an integer counts.
func (c *compiler) transparent(t *table, col *column, computes bool) bool {
	all := mapped(t.parts, func(p *part) *expr { return p.exprs[col] })
	if len(all) == 1 {
		k := c.typeOf(all[0]).kind
		return all[0].kind == sqltree.Column || c.Dialect == sqldialect.PostgreSQL || k == integer || c.Dialect == sqldialect.MySQL && (k == decimal || k == moment)
	}
	all = only(all, func(e *expr) bool { return c.typeOf(e).kind != none })
	if len(all) == 0 {
		return false
	}
	first := origin(all[0])
	copied := func(e *expr) bool {
		o := origin(e)
		return o != nil && first != nil && sameType(o, first) && o.typ.scale == first.typ.scale && o.typ.kind == col.typ.kind
	}
	whole := func(e *expr) bool { return c.Dialect != sqldialect.SQLite && !computes && c.typeOf(e).kind == integer }
	word := func(e *expr) bool {
		return c.Dialect == sqldialect.PostgreSQL && col.typ.kind == text && (origin(e) != nil && origin(e).usualText() || e.kind == sqltree.Constant)
	}
	return every(all, copied) || every(all, whole) || every(all, word)
}

// origin returns the column of the sink of which an expression is a copy, or nil.
func origin(e *expr) *column {
	for e.kind == sqltree.Column {
		t := e.item.table
		if t.form == base {
			return e.column
		}
		if len(t.parts) != 1 || e.column.role != value {
			return nil
		}
		e = t.parts[0].exprs[e.column]
	}
	return nil
}

// filterPartitions gives the input of window functions the conditions that choose whole partitions.
func (c *compiler) filterPartitions(t *table, readers map[*table][]reader) {
	p := t.parts[0]
	input := p.items[0].table
	if t.again.limit >= 0 || len(readers[input]) != 1 {
		return
	}
	for _, e := range t.again.filter {
		chooses := every(columnsOf(e), func(col *column) bool { return slices.Contains(t.again.partition, p.exprs[col].column) })
		if chooses && (len(t.again.filter) == 1 || !c.risky(e)) {
			c.restrict(input, substitute(e, func(col *column) *expr { return p.exprs[col] }))
		}
	}
}

// innerJoins makes an inner join of each left join with a step whose rows with nulls WHERE removes.
// Then those conditions can move into the step, or choose an index.
func (c *compiler) innerJoins(b *block) {
	for _, it := range slices.Backward(b.items) {
		reads := only(b.where, func(e *expr) bool { return slices.Contains(itemsOf(e), it) })
		// A condition that can fail must not meet rows of the step that have no partner.
		if it.left && it.table.form != base && !it.expands() && rejectsNull(reads, it) && every(reads, c.tame) {
			b.where = slices.Concat(it.on, b.where)
			it.on = nil
			it.left = false
		}
	}
}

// factored returns conditions in which an equality that joins, and that all branches of an OR have,
// stands outside of the OR. What else the branches have in common moves with it.
func (c *compiler) factored(conditions []*expr) (all []*expr) {
	for _, e := range conditions {
		branches := mapped(disjuncts(e), conjuncts)
		common := only(branches[0], func(x *expr) bool {
			return !c.risky(x) && every(branches, func(b []*expr) bool { return slices.ContainsFunc(b, x.equivalent) })
		})
		if len(branches) == 1 || !slices.ContainsFunc(common, (*expr).joins) {
			all = append(all, e)
			continue
		}
		all = append(all, common...)
		for i, b := range branches {
			branches[i] = only(b, func(x *expr) bool { return !slices.ContainsFunc(common, x.equivalent) })
		}
		if every(branches, func(b []*expr) bool { return len(b) > 0 }) {
			all = append(all, connected("or", mapped(branches, func(b []*expr) *expr { return connected("and", b) })))
		}
	}
	return all
}

// disjuncts returns the conditions that are joined by OR.
func disjuncts(e *expr) []*expr {
	if !e.is("or") {
		return []*expr{e}
	}
	return slices.Concat(mapped(e.args, disjuncts)...)
}

// connected returns conditions that are joined by "and" or "or".
func connected(operator string, all []*expr) *expr {
	if len(all) == 1 {
		return all[0]
	}
	word := map[string]string{"and": " AND ", "or": " OR "}[operator]
	text := slices.Concat([]string{""}, slices.Repeat([]string{word}, len(all)-1), []string{""})
	return &expr{place: all[0].place, kind: sqltree.Operator, name: operator, text: text, args: mapped(all, braced)}
}

// equivalent is like same, but the sides of an equality may have changed places.
func (e *expr) equivalent(other *expr) bool {
	return e.same(other) || e.sides() != nil && other.sides() != nil && e.args[0].same(other.args[1]) && e.args[1].same(other.args[0])
}

// joins reports whether a condition equates two tables, or a subquery with the query around it.
func (e *expr) joins() bool {
	return e.sides() != nil && (len(itemsOf(e)) > 1 || e.contains(parameter))
}

// columnsOf returns the columns that some expressions read.
func columnsOf(all ...*expr) (columns []*column) {
	for _, e := range collect(sqltree.Column, all...) {
		columns = union(columns, e.column)
	}
	return columns
}

// substitute replaces all columns of an expression.
func substitute(e *expr, with func(*column) *expr) *expr {
	return e.rewrite(func(e *expr) *expr {
		if e.kind != sqltree.Column {
			return nil
		}
		return with(e.column)
	})
}
