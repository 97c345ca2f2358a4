package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// probe returns a join that looks up the rows of a table by some conditions, for each row so far.
func (w *writer) probe(t *table, alias, index string, left bool, lookups, also []string) string {
	table := w.quote(t.name) + " AS " + alias + w.hint(index)
	if w.Dialect == sqldialect.PostgreSQL && len(lookups) > 0 { // it does not look into a subquery with OFFSET
		table, lookups = fmt.Sprintf("LATERAL (SELECT * FROM %s%s OFFSET 0) AS %s", table, where(lookups...), alias), nil
	}
	join := [3]string{sqldialect.SQLite: " CROSS JOIN ", sqldialect.PostgreSQL: " JOIN ", sqldialect.MySQL: " STRAIGHT_JOIN "}[w.Dialect]
	if left {
		join = " LEFT JOIN "
	}
	return join + table + " ON " + allOf(slices.Concat(lookups, also))
}

// conditionsOf returns the conditions that can find the rows of an item.
func (x *term) conditionsOf(it *item) []*expr {
	if on, left := x.on[it]; left {
		return on
	}
	return x.conditions
}

// few reports whether the number of rows in a table does not grow with the data.
func (t *table) few() bool {
	return t.constant() || len(t.key) == 0 || t.again != nil && t.again.limit >= 0
}

// presence reports whether a step says only whether a subquery has any row, as for the nulls of NOT IN.
func (t *table) presence() bool { return t.form == groups && t.set && len(t.key) == 0 }

// access is how the rows of an item are found.
type access struct {
	columns      []*column
	values, used []*expr
	bounds       []inequality // of one further column
}

// lookups chooses the equalities that an index serves: those of the key if they cover it, and else those with
// other items. Unless they find a single row, a range may follow.
func (w *writer) lookups(it *item, conditions []*expr, known []*item) (a access) {
	columns, values, used := equalities(it, conditions, known)
	t := it.table
	wanted := only(columns, func(c *column) bool { return !values[slices.Index(columns, c)].constant() })
	if len(t.find) > 0 && within(t.find, columns) {
		wanted = t.find
	} else if n := len(wanted); n <= len(t.find) && within(wanted, t.find[:n]) {
		wanted = t.find[:n]
	}
	for _, c := range wanted[:min(len(wanted), 2*plainMax)] {
		i := slices.Index(columns, c)
		a = access{columns: append(a.columns, c), values: append(a.values, values[i]), used: append(a.used, used[i])}
	}
	if !within(t.key, columns) && !t.few() && len(a.columns) < plainMax {
		a.bounds = w.rangeOf(it, conditions, known, columns)
	}
	return a
}

// found returns the conditions of an access and its index. name gives the text of a column.
func (x *term) found(it *item, a access, name func(*expr) string) (conditions []string, index string) {
	t, columns := it.table, ordered(a.columns)
	keyed := len(a.columns) <= len(t.find) && slices.Equal(a.columns, t.find[:len(a.columns)])
	for i, c := range a.columns {
		own, other := name(it.col(c)), "("+a.values[i].sql(name)+")"
		switch {
		case x.Dialect == sqldialect.SQLite && c.computed: // its index is of no use for a comparison with affinity
			other = "+" + other
		case x.indexedHash(c.typ) != "" && !keyed:
			hash := x.indexedHash(c.typ)
			columns[i].hashed = true
			if !x.typeOf(a.values[i]).folded { // else it equals texts with other hashes
				conditions = append(conditions, fmt.Sprintf(hash+" = "+hash, own, other))
			}
			conditions = append(conditions, x.hidden(own+" = "+other))
			continue
		case x.Dialect == sqldialect.MySQL && a.bounds != nil: // with =, it would not use the range
			conditions = append(conditions, own+" >= "+other, own+" <= "+other)
			continue
		}
		conditions = append(conditions, own+" = "+other)
	}
	if a.bounds != nil {
		x.ranges = true
		columns = append(columns, x.rangeColumn(a.bounds))
		conditions = append(conditions, mapped(a.bounds, func(q inequality) string { return q.expr().sql(name) })...)
	}
	x.checkScan(it, a)
	x.checkHistory(it, a)
	return conditions, x.index(t, columns)
}

// checkScan warns if no index can serve an access, so that it reads a whole table.
func (x *term) checkScan(it *item, a access) {
	changed, read := x.driver.table.describe(), it.table.describe()
	switch {
	case it.table.few(), len(a.columns) == 0 && (closed(a.bounds) || x.band != nil && a.bounds != nil):
		return
	case len(a.columns) == 0 && x.driver.table.presence():
		if !x.warned(x.driver.place) {
			x.warn(x.driver.place, "a batch reads all rows of %s when this subquery gets its first row or null, or loses its last: "+
				"join the two with =, for example NOT EXISTS (SELECT … WHERE a = b) instead of NOT IN", read)
		}
		changed += " that adds its first row or removes its last"
	case len(a.columns) == 0:
		x.warn(it.place, "no equality leads from %s to %s, so each change there reads all rows here: join them with = too, for example by a day or a customer", changed, read)
	case x.converted(a.columns[0].typ, x.typeOf(a.values[0])):
		x.warn(a.used[0].place, "the two sides have different types, so each change in %s reads all rows of %s: cast one to the type of the other", changed, read)
	default:
		return
	}
	x.costs = union(x.costs, fmt.Sprintf("all rows of %s, for each change in %s", read, changed))
}

// checkHistory warns of a table that is joined to its own earlier or later rows, as by NOT EXISTS for
// the latest row. Each new row then has more partners than the one before.
func (x *term) checkHistory(it *item, a access) {
	if len(a.columns) == 0 || a.bounds == nil || closed(a.bounds) || it.table.form != base {
		return
	}
	before := x.items[:slices.Index(x.items, it)] // one warning serves both directions
	itself := func(other *item) bool { return other.table.name == it.table.name && slices.Contains(before, other) }
	if slices.ContainsFunc(itemsOf(a.bounds[0].right), itself) {
		x.warn(a.bounds[0].left.place, "this joins each changed row of %s with all earlier or later rows of its group: "+
			"limit the range on both sides, or find the latest row with row_number() = 1", it.table.describe())
	}
}

// describe names a table for people.
func (t *table) describe() string {
	if t.label != "" {
		return t.label
	}
	return "the subquery over " + strings.Join(t.inputLabels(), " and ")
}

// inputLabels returns the labels of the nearest tables below a step that have a label.
func (t *table) inputLabels() (labels []string) {
	for _, input := range t.inputs() {
		if input.label != "" {
			labels = union(labels, input.label)
		} else {
			labels = union(labels, input.inputLabels()...)
		}
	}
	return labels
}

// join writes the join with an item.
func (x *term) join(it *item) {
	if it.expands() {
		x.joins.WriteString(x.expansion(it, alias(x.block, it), x.name))
		x.placed = append(x.placed, it)
		return
	}
	_, left := x.on[it]
	a := x.lookups(it, x.conditionsOf(it), x.placed)
	rest := only(x.conditionsOf(it), func(e *expr) bool { return !slices.Contains(a.used, e) })
	lookups, index := x.found(it, a, x.name)
	var also []string
	if slices.Contains(x.unchanged, it) && (left || !x.leaveOutChanged(it, a)) {
		also = []string{x.isUnchanged(it, alias(x.block, it))}
	}
	if left {
		also = append(also, x.unindexed(rest)...)
	} else {
		x.conditions = rest
	}
	x.joins.WriteString(x.probe(it.table, alias(x.block, it), index, left, lookups, also))
	x.placed = append(x.placed, it)
}
