package ivm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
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
	band       *band
	selects    []*expr // in no order
	unchanged  []*item
	conditions []*expr
	on         map[*item][]*expr // of the items that are still left-joined
	placed     []*item
	joins      strings.Builder
	filters    []string
	references []string // from the driver's key to other tables. Keys that refer to a changed row are left out: see [Keys]
	ranges     bool     // an index finds the rows of an item by a range
	netted     bool     // the changes of a stream are summed first, so that phantom rows cancel
	byValue    bool     // the driver gives only its distinct join values, and of those only the ones that no unchanged row has
}

// term plans the rows that a turn changes through one item. With displaced, the other conditions see nulls for
// that item. band may be nil.
func (w *writer) term(p *part, driver *item, after, displaced bool, band *band) *term {
	b := p.block
	x := &term{writer: w, block: b, driver: driver, after: after, band: band, conditions: slices.Clone(b.where), on: map[*item][]*expr{}}
	x.selects = slices.Collect(maps.Values(p.exprs))
	x.netted = slices.ContainsFunc(slices.Concat(b.where, x.selects), w.risky)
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
	own := x.begin(displaced)
	x.conditions = append(x.conditions, only(driver.on, func(e *expr) bool { return !slices.Contains(own, e) })...)
	for again := true; again; {
		again = false
		for _, it := range b.items {
			if on, left := x.on[it]; left && rejectsNull(x.conditions, it) {
				x.conditions, again = append(x.conditions, on...), true
				delete(x.on, it)
			}
		}
	}
	for len(x.placed) < len(b.items) {
		x.join(x.next())
	}
	x.filters = append(x.filters, x.unindexed(x.conditions)...)
	return x
}

// turnOrder returns the items in the order of their terms. An item comes before those that refer to its key. Then
// the terms of those can leave out the rows of a changed parent without reading anything.
func (w *writer) turnOrder(b *block) []*item {
	rank := func(it *item) int {
		if it.left {
			return itemsMax * itemsMax
		}
		return len(w.parents(b, it))
	}
	return slices.SortedStableFunc(slices.Values(b.items), func(a, b *item) int { return cmp.Compare(rank(a), rank(b)) })
}

// rejectsNull reports whether conditions are known to fail if all columns of an item are null.
func rejectsNull(conditions []*expr, it *item) bool {
	return slices.ContainsFunc(conditions, func(e *expr) bool {
		return slices.ContainsFunc(e.sides(), func(s [2]*expr) bool { return s[0].nullWithout(it) }) ||
			slices.ContainsFunc(e.inequalities(), func(q inequality) bool { return q.left.nullWithout(it) })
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

func (x *term) from() string {
	joins, t := x.joins.String(), x.driver.table
	joins = strings.Replace(joins, hole(Keys, t.name), hole(Keys, strings.Join(append([]string{t.name}, x.references...), " ")), 1)
	return " FROM " + joins + where(x.filters...)
}

// unindexed returns conditions for which SQLite takes no index. It has no statistics to choose the better one.
// MySQL would prefer a range of constants to one that it has to work out for each row.
func (x *term) unindexed(conditions []*expr) []string {
	all := conditionsSQL(conditions, x.name)
	if x.Dialect == sqldialect.SQLite && len(x.items) > 1 {
		all = mapped(all, func(s string) string { return "+" + s })
	}
	if x.Dialect == sqldialect.MySQL && x.ranges {
		all = mapped(all, func(s string) string { return "COALESCE(" + s + ", 0)" })
	}
	return all
}

// begin writes the changed rows of the driver. It returns the join conditions that it has already applied.
func (x *term) begin(displaced bool) (own []*expr) {
	r, name := x.driver, alias(x.block, x.driver)
	x.placed = []*item{r}
	others := only(x.items, func(it *item) bool { return it != r })
	own = only(r.on, func(e *expr) bool { return within(itemsOf(e), x.placed) })
	a := x.lookups(r, r.on, others)
	x.byValue = displaced && len(a.columns) > 0 && !x.unique(r, r.on, others) && every(r.on, func(e *expr) bool {
		i := slices.Index(a.used, e)
		return i >= 0 && alike(a.columns[i].typ, x.typeOf(a.values[i])) || slices.Contains(own, e) || !slices.Contains(itemsOf(e), r)
	})
	if x.band != nil {
		x.beginBand()
		return nil
	}
	if !x.byValue {
		x.joins.WriteString(x.changedRows())
		return nil
	}
	// Most join values also occur in an unchanged row, and so displace nothing. They are dropped before the join.
	used := collect(sqltree.Column, slices.Concat(x.block.conditions(), x.selects)...)
	columns := mapped(only(r.table.columns, func(c *column) bool { return slices.ContainsFunc(used, r.col(c).same) }), func(c *column) string {
		if slices.Contains(a.columns, c) {
			return x.col(name, c)
		}
		return "CASE WHEN 1 = 0 THEN " + x.col(name, c) + " END AS " + x.col("", c)
	})
	on := ""
	if slices.ContainsFunc(used, func(e *expr) bool { return e.item == r && e.column.typ.json != "" }) { // not even its nulls can be compared
		on = "ON (" + commas(x.cols(name, a.columns)) + ") "
	}
	fmt.Fprintf(&x.joins, "(SELECT DISTINCT %s FROM %s%s) AS %s", on+commas(columns), x.changedRows(), where(x.unindexed(own)...), name)
	same := &item{place: r.place, table: r.table}
	partner := append(rewrite(own, func(e *expr) *expr {
		if e.item == r {
			return same.col(e.column)
		}
		return nil
	}), mapped(a.columns, func(c *column) *expr { return equal(same.col(c), r.col(c)) })...)
	x.filters = append(x.filters, x.noPartner(same, partner, x.placed, x.name))
	return own
}

// changedRows returns the FROM for the rows of the driver that this turn changes.
func (x *term) changedRows() string {
	t, own := x.driver.table, alias(x.block, x.driver)
	switch {
	case t.form == stream && x.netted:
		return "(" + x.changed(t) + ") AS " + own
	case t.weighted():
		return fmt.Sprintf("(SELECT * FROM %s AS c%s) AS %s", x.quote(t.changes()), x.ofBatch("c"), own)
	case t.form != base:
		var also []string
		if t.set {
			also = []string{x.flips(t, x.col("k", t.count), own)}
		}
		return "(" + x.changed(t) + ") AS k" + x.probe(t, own, x.index(t, ordered(t.find)), false, x.matchBy(t.find, own, "k", t.with(value)), also)
	}
	x.reads[t.name] = union(x.reads[t.name], t.key[0].name)
	isArray := t.key[0].native != nil && t.key[0].native.Array          // there are no arrays of arrays
	if x.Dialect == sqldialect.PostgreSQL && t.named == 1 && !isArray { // one scan of the index is quicker than one for each key
		return fmt.Sprintf("(SELECT * FROM %s WHERE %s = ANY (ARRAY(SELECT k1 FROM %s AS k)) OFFSET 0) AS %s", x.quote(t.name), x.col("", t.key[0]), hole(Keys, t.name), own)
	}
	var keys []string
	for i, c := range t.key[:t.named] {
		keys = append(keys, fmt.Sprintf("%s = k.k%d", x.col(own, c), i+1))
	}
	return hole(Keys, t.name) + " AS k" + x.probe(t, own, "PRIMARY", false, keys, nil)
}

// flips returns the condition that a change makes a row go, or has made it come.
func (x *term) flips(t *table, change, row string) string {
	return change + map[bool]string{false: " = -", true: " = "}[x.after] + x.col(row, t.count)
}

// leaveOutChanged drops the rows that refer to a changed row of an item, without reading that. It reports whether it
// could. If the driver's key refers to it, the database does not even get those keys.
func (x *term) leaveOutChanged(it *item, a access) bool {
	t, driver := it.table, x.driver.table
	if t.form != base || len(a.columns) < t.named || !slices.Equal(a.columns[:t.named], t.key[:t.named]) {
		return false
	}
	reference, inKey := t.name, !x.byValue
	for i, v := range a.values[:t.named] {
		if k := t.key[i].typ.kind; v.kind != sqltree.Column || v.item.table.form != base || v.column.typ.kind != k || k != integer && k != text {
			return false
		}
		n := slices.Index(driver.key[:driver.named], v.column)
		reference, inKey = fmt.Sprint(reference, ":", n), inKey && n >= 0 && v.item == x.driver && sameType(v.column, t.key[i]) && !v.column.typ.varied
	}
	if inKey {
		x.references = append(x.references, reference)
	} else {
		x.filters = append(x.filters, x.outside(t, mapped(a.values[:t.named], x.name)))
	}
	return true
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
		changed, x.quote(t.changes()), x.hint(x.changesIndex(t, t.find)), x.ofBatch("c", x.matchBy(t.find, "c", row, t.with(value))...))
}

// displaced returns the FROM and WHERE for the rows with nulls whose place the driver's rows take, and the text
// of columns there.
func (x *term) displaced(exprs []*expr) (from string, name func(*expr) string) {
	r := x.driver
	others := only(x.items, func(it *item) bool { return it != r })
	needed := slices.Concat(exprs, only(collect(sqltree.Column, r.on...), func(e *expr) bool { return e.item != r }))
	single := x.byValue || x.unique(r, r.on, others)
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
	compared := []string{"1"} // by position; the keys determine a json
	for i, e := range columns {
		selected = append(selected, fmt.Sprint(e.rewrite(x.nulled).sql(x.name), " AS c", i))
		if e.column.typ.json == "" {
			compared = append(compared, fmt.Sprint(len(selected)))
		}
	}
	if single {
		return fmt.Sprintf(" FROM (SELECT %s%s) AS n", commas(selected), x.from()), name
	}
	if len(compared) < len(selected) {
		selected[0] = "ON (" + commas(compared) + ") " + selected[0]
	}
	return fmt.Sprintf(" FROM (SELECT DISTINCT %s%s) AS n WHERE %s", commas(selected), x.from(), x.noPartner(r, r.on, others, name)), name
}

// noPartner returns the condition that no unchanged row of an item meets some conditions. name gives the columns of
// the known items.
func (x *term) noPartner(r *item, on []*expr, known []*item, name func(*expr) string) string {
	partner := func(e *expr) string {
		if e.item == r {
			return x.col("r", e.column)
		}
		return name(e)
	}
	a := x.lookups(r, on, known)
	if x.Dialect == sqldialect.MySQL { // a subquery gets no range from the query around it
		a.bounds = nil
	}
	conditions, index := x.found(r, a, partner)
	rest := conditionsSQL(only(on, func(e *expr) bool { return !slices.Contains(a.used, e) }), partner)
	conditions = append(conditions, mapped(rest, x.hidden)...)
	return fmt.Sprintf("(SELECT 1 FROM %s AS r%s%s LIMIT 1) IS NULL", x.quote(r.table.name), x.hint(index), where(append(conditions, x.isUnchanged(r, "r"))...))
}
