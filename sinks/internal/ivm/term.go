package ivm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/sinks/internal/sqltree"
)

// term is the FROM and WHERE for those rows of a block that come from the changed rows of one item.
//
// Several items can change in one turn, as all tables of the sink do. Then the terms are in an order, and in
// each the earlier items show only their unchanged rows. So no row is counted twice, and every row is made of
// input rows that were there at the same time.
//
// A changed row of a left-joined item also takes the place of a row with nulls, if no unchanged row does. These
// are the displaced rows, which count the other way round.
//
// The join begins at the changed rows and follows indexes, in an order that the database may not change:
// its statistics know nothing of how few the changed rows are.
type term struct {
	*writer
	*block
	driver     *item
	after      bool
	unchanged  []*item
	conditions []*expr
	on         map[*item][]*expr // of the items that are still left-joined
	placed     []*item
	joins      strings.Builder
	filters    []string
}

// term plans the rows that a turn changes through one item. With displaced, the other conditions see nulls for
// that item.
func (w *writer) term(b *block, driver *item, after, displaced bool) *term {
	x := &term{writer: w, block: b, driver: driver, after: after, conditions: slices.Clone(b.where), on: map[*item][]*expr{}}
	for _, it := range w.turnOrder(b) {
		if it == driver {
			break
		}
		if it.table.form == base && driver.table.form == base || it.table.name == driver.table.name {
			x.unchanged = append(x.unchanged, it)
		}
	}
	for _, it := range b.items {
		if it.left && it != driver {
			if x.on[it] = it.on; displaced {
				x.on[it] = rewrite(it.on, x.nulled)
			}
		}
	}
	if displaced {
		x.conditions = rewrite(x.conditions, x.nulled)
	}
	x.conditions = append(x.conditions, driver.on...)
	for again := true; again; {
		again = false
		for _, it := range b.items {
			if on, left := x.on[it]; left && rejectsNull(x.conditions, it) {
				x.conditions, again = append(x.conditions, on...), true
				delete(x.on, it)
			}
		}
	}
	for x.begin(); len(x.placed) < len(b.items); {
		x.join(x.next())
	}
	x.filters = append(x.filters, x.unindexed(x.conditions)...)
	return x
}

// turnOrder returns the items in the order of their terms. An item comes before those that refer to its key. Then
// the terms of those can leave out the rows of a changed parent without reading anything.
func (c *compiler) turnOrder(b *block) []*item {
	rank := func(it *item) int {
		if it.left {
			return itemsMax * itemsMax
		}
		return len(c.determined(b, []*item{it}))
	}
	return slices.SortedStableFunc(slices.Values(b.items), func(a, b *item) int { return cmp.Compare(rank(a), rank(b)) })
}

// rejectsNull reports whether conditions are known to fail if all columns of an item are null.
func rejectsNull(conditions []*expr, it *item) bool {
	return slices.ContainsFunc(conditions, func(e *expr) bool {
		return slices.ContainsFunc(e.sides(), func(s [2]*expr) bool { return s[0].strict(it) })
	})
}

// nulled replaces a column of the driver by a null of its type.
func (x *term) nulled(e *expr) *expr {
	if e.item != x.driver {
		return nil
	}
	t := e.column.typ
	t.null = true
	return compose(t, "CASE WHEN 1 = 0 THEN ? END", e)
}

// name returns the text of a column, and notes that it is read.
func (x *term) name(e *expr) string {
	if e.like != nil {
		return "NULL"
	}
	if t := e.item.table; t.form == base {
		x.reads[t.name] = union(x.reads[t.name], e.column.name)
	}
	return x.col(alias(x.block, e.item), e.column)
}

func (x *term) from() string { return " FROM " + x.joins.String() + where(x.filters...) }

// unindexed returns conditions for which SQLite takes no index. It has no statistics to choose the better one.
func (x *term) unindexed(conditions []*expr) []string {
	all := conditionsSQL(conditions, x.name)
	if x.Dialect == SQLite && len(x.items) > 1 {
		all = mapped(all, func(s string) string { return "+" + s })
	}
	return all
}

// begin writes the changed rows of the driver.
func (x *term) begin() {
	t, own := x.driver.table, alias(x.block, x.driver)
	x.placed = []*item{x.driver}
	switch t.form {
	case stream:
		x.joins.WriteString("(" + x.changed(t) + ") AS " + own)
	case base:
		x.reads[t.name] = union(x.reads[t.name], t.key[0].name)
		var keys []string
		for i, c := range t.key[:t.named] {
			keys = append(keys, fmt.Sprintf("%s = k.k%d", x.col(own, c), i+1))
		}
		x.joins.WriteString(hole(Keys, t.name) + " AS k" + x.probe(t, own, "PRIMARY", false, keys, nil))
	default:
		var also []string
		if t.set {
			also = []string{x.flips(t, x.col("k", t.count), own)}
		}
		x.joins.WriteString("(" + x.changed(t) + ") AS k" + x.probe(t, own, x.index(t, ordered(t.find)), false, x.match(own, "k", t.with(value)), also))
	}
}

// flips returns the condition that a change makes a row go, or has made it come.
func (x *term) flips(t *table, change, row string) string {
	return change + map[bool]string{false: " = -", true: " = "}[x.after] + x.col(row, t.count)
}

// probe returns a join that looks up the rows of a table by some conditions, for each row so far.
func (w *writer) probe(t *table, alias, index string, left bool, lookups, also []string) string {
	table := w.quote(t.name) + " AS " + alias + w.hint(index)
	if w.Dialect == PostgreSQL && len(lookups) > 0 { // it does not look into a subquery with OFFSET
		table, lookups = fmt.Sprintf("LATERAL (SELECT * FROM %s%s OFFSET 0) AS %s", table, where(lookups...), alias), nil
	}
	join := [3]string{SQLite: " CROSS JOIN ", PostgreSQL: " JOIN ", MySQL: " STRAIGHT_JOIN "}[w.Dialect]
	if left {
		join = " LEFT JOIN "
	}
	return join + table + " ON " + allOf(slices.Concat(lookups, also))
}

// conditionsOf returns those that can find the rows of an item.
func (x *term) conditionsOf(it *item) []*expr {
	if on, left := x.on[it]; left {
		return on
	}
	return x.conditions
}

// next chooses the item to join: one with at most one row before one with an index before any other.
func (x *term) next() *item {
	var best *item
	bestRank := 0
	for _, it := range x.items {
		on, left := x.on[it]
		if slices.Contains(x.placed, it) || !within(itemsOf(on...), append(slices.Clone(x.placed), it)) {
			continue
		}
		rank := 0
		switch columns, _, _ := equalities(it, x.conditionsOf(it), x.placed); {
		case within(it.table.key, columns):
			rank = 6
		case len(x.lookups(it, x.conditionsOf(it), x.placed).columns) > 0:
			rank = 4
		case it.table.few():
			rank = 2
		}
		if left { // it removes no rows
			rank--
		}
		if best == nil || rank > bestRank {
			best, bestRank = it, rank
		}
	}
	return best
}

// few reports whether the number of rows in a table does not grow with the data.
func (t *table) few() bool {
	return t.constant() || len(t.key) == 0 || t.again != nil && t.again.limit >= 0
}

// access is how the rows of an item are found.
type access struct {
	columns      []*column
	values, used []*expr
}

// lookups chooses the equalities that an index serves: those of the key if they cover it, and else those with
// other items.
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
		a = access{append(a.columns, c), append(a.values, values[i]), append(a.used, used[i])}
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
		case x.Dialect == SQLite && c.computed: // its index is of no use for a comparison with affinity
			other = "+" + other
		case x.Dialect == PostgreSQL && c.typ.long && c.typ.kind == text && !keyed:
			columns[i].hashed, conditions = true, append(conditions, fmt.Sprintf("hashtext(%s) = hashtext(%s)", own, other))
		}
		conditions = append(conditions, own+" = "+other)
	}
	changed, read := x.driver.table.describe(), t.describe()
	switch {
	case t.few():
		return conditions, x.index(t, columns)
	case len(a.columns) == 0:
		x.warn(it.place, "no equality leads from %s to %s, so each change there reads all rows here: join them with = too, for example by a day or a customer", changed, read)
	case x.converted(a.columns[0].typ, x.typeOf(a.values[0])):
		x.warn(a.used[0].place, "the two sides have different types, so each change in %s reads all rows of %s: cast one to the type of the other", changed, read)
	default:
		return conditions, x.index(t, columns)
	}
	x.costs = union(x.costs, fmt.Sprintf("all rows of %s, for each change in %s", read, changed))
	return conditions, x.index(t, columns)
}

// describe names a table for people.
func (t *table) describe() string {
	if t.label != "" {
		return t.label
	}
	var labels []string
	for _, input := range t.inputs() {
		labels = union(labels, strings.TrimPrefix(input.describe(), "the subquery over "))
	}
	return "the subquery over " + strings.Join(labels, " and ")
}

// join writes the join with an item.
func (x *term) join(it *item) {
	_, left := x.on[it]
	a := x.lookups(it, x.conditionsOf(it), x.placed)
	rest := only(x.conditionsOf(it), func(e *expr) bool { return !slices.Contains(a.used, e) })
	lookups, index := x.found(it, a, x.name)
	var also []string
	if slices.Contains(x.unchanged, it) {
		also = []string{x.isUnchanged(it, alias(x.block, it))}
		if early := x.referred(it, a); early != nil && !left {
			x.filters, also = append(x.filters, x.outside(it.table, early)), nil
		}
	}
	if left {
		also = append(also, x.unindexed(rest)...)
	} else {
		x.conditions = rest
	}
	x.joins.WriteString(x.probe(it.table, alias(x.block, it), index, left, lookups, also))
	x.placed = append(x.placed, it)
}

// referred returns the columns of other items that have the key of an item's row, or nil. So it need not be
// read to see whether it has changed.
func (x *term) referred(it *item, a access) (key []string) {
	t, driver := it.table, x.driver.table
	if t.form != base || len(a.columns) < t.named || !slices.Equal(a.columns[:t.named], t.key[:t.named]) {
		return nil
	}
	for i, v := range a.values[:t.named] {
		if k := t.key[i].typ.kind; v.kind != sqltree.Column || v.item.table.form != base || v.column.typ.kind != k || k != integer && k != text {
			return nil
		}
		if n := slices.Index(driver.key[:driver.named], v.column); n >= 0 && v.item == x.driver {
			key = append(key, fmt.Sprint("k.k", n+1))
		} else {
			key = append(key, x.name(v))
		}
	}
	return key
}

// outside returns the condition that a key is not among those that the batch changes in a table.
func (x *term) outside(t *table, key []string) string {
	return fmt.Sprintf("CASE WHEN (%s) IN %s THEN 0 ELSE 1 END = 1", commas(key), hole(List, t.name))
}

// isUnchanged returns the condition that this turn leaves the row of an item alone.
func (x *term) isUnchanged(it *item, row string) string {
	t := it.table
	if t.form == base {
		return x.outside(t, x.cols(row, t.key[:t.named]))
	}
	changed := x.differs(t, "c")
	if t.set {
		changed = x.flips(t, "sum("+x.col("c", t.count)+")", row)
	}
	return fmt.Sprintf("CASE WHEN (SELECT %s FROM %s AS c%s%s) THEN 0 ELSE 1 END = 1",
		changed, x.quote(t.changes()), x.hint(x.changesIndex(t, t.find)), x.ofBatch("c", x.match("c", row, t.with(value))...))
}

// displaced returns the FROM and WHERE for the rows with nulls whose place the driver's rows take, and the text
// of columns there.
func (x *term) displaced(exprs []*expr) (from string, name func(*expr) string) {
	r := x.driver
	others := only(x.items, func(it *item) bool { return it != r })
	needed := slices.Concat(exprs, only(collect(sqltree.Column, r.on...), func(e *expr) bool { return e.item != r }))
	single := x.unique(r, r.on, others)
	for _, it := range others {
		if !single {
			needed = append(needed, it.cols(it.table.key)...)
		}
	}
	columns := collect(sqltree.Column, needed...)
	name = func(e *expr) string {
		if e.like != nil {
			return "NULL"
		}
		return fmt.Sprint("n.c", slices.IndexFunc(columns, e.same))
	}
	selected := []string{"1 AS one"}
	for i, e := range columns {
		selected = append(selected, fmt.Sprint(e.rewrite(x.nulled).sql(x.name), " AS c", i))
	}
	if single {
		return fmt.Sprintf(" FROM (SELECT %s%s) AS n", commas(selected), x.from()), name
	}
	partner := func(e *expr) string {
		if e.item == r {
			return x.col("r", e.column)
		}
		return name(e)
	}
	a := x.lookups(r, r.on, others)
	conditions, index := x.found(r, a, partner)
	conditions = append(conditions, conditionsSQL(only(r.on, func(e *expr) bool { return !slices.Contains(a.used, e) }), partner)...)
	return fmt.Sprintf(" FROM (SELECT DISTINCT %s%s) AS n WHERE (SELECT 1 FROM %s AS r%s%s LIMIT 1) IS NULL",
		commas(selected), x.from(), x.quote(r.table.name), x.hint(index), where(append(conditions, x.isUnchanged(r, "r"))...)), name
}
