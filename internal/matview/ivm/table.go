package ivm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// form says where the rows of a table come from.
type form int

const (
	base   form = iota // the sink's rules write them
	series             // generate_series
	rows               // a step with the rows of its parts
	groups             // a step with a row for each group of its part
	stream             // a step that has only the changes of its part
)

// table is a table of the sink, or a step. A step gets its name when it is complete. Until then, columns
// can be added.
type table struct {
	place
	form        form
	name, label string
	columns     []*column
	key         []*column // unique, but they may be null
	find        []*column // an index on these finds a key; they are never null
	indexes     [][]*column

	named int // base: a batch names rows by so many columns of the key

	parts  []*part // define the rows
	extra  []*part // groups: further changes, for the distinct counters
	count  *column // how often the row is there
	set    bool    // readers see no counter, so a row changes only by coming and going
	global bool    // groups: its one row is there even without input
	inline bool    // its changes are computed from a stream whenever they are needed
	flips  bool    // inline: it notes which of its rows appear and disappear, and its reader takes those as a stream
	again  *again  // rows: it is kept by computing partitions again
	flags  []*flag // rows: its comparisons with the clock
}

// role says how a change of a step is merged.
type role int

const (
	value    role = iota // it tells rows apart
	counter              // it is added
	lookedUp             // it is read from another step again
)

type column struct {
	name     string
	typ      typ
	role     role
	computed bool               // no column of the sink has its type
	asText   bool               // see [table.storeAsText]
	declared schema.Kind        // in a table of the sink
	native   *schema.NativeType // likewise; nil for other kinds
	rounded  *expr              // as in its expression
	total    bool               // see [Column.Total]; also in the steps that pass it on

	sum, distinct bool    // counter: it sums or counts the values of its expression
	lookup        *lookup // lookedUp
}

// item is one occurrence of a table in FROM.
type item struct {
	place
	table *table
	left  bool // it is left-joined to the items before it
	on    []*expr
}

// block is FROM and WHERE.
type block struct {
	items    []*item
	where    []*expr
	attached [][2]*expr // subqueries that are among the items, and their values
	order    []sortKey  // in which a sorted subquery or view in FROM gives the rows
}

// part is a SELECT for some columns of a step.
type part struct {
	*block
	exprs map[*column]*expr
}

// over returns a block that reads a table, and its item.
func over(t *table) (*block, *item) {
	it := &item{place: t.place, table: t}
	return &block{items: []*item{it}}, it
}

func (it *item) col(c *column) *expr {
	return &expr{place: it.place, kind: sqltree.Column, item: it, column: c, rounded: c.rounded}
}

func (it *item) cols(all []*column) []*expr { return mapped(all, it.col) }

// conditions returns those of WHERE and of all left joins.
func (b *block) conditions() []*expr {
	all := slices.Clone(b.where)
	for _, it := range b.items {
		all = append(all, it.on...)
	}
	return all
}

// equalities returns, for columns of an item, what some conditions equate them with. The other sides read
// only the known items.
func equalities(it *item, conditions []*expr, known []*item) (columns []*column, values, used []*expr) {
	for _, condition := range conditions {
		for _, s := range condition.sides() {
			if s[0].item != it {
				continue
			}
			reads := itemsOf(s[1])
			if !slices.Contains(columns, s[0].column) && !slices.Contains(reads, it) && within(reads, known) {
				columns, values, used = append(columns, s[0].column), append(values, s[1]), append(used, condition)
			}
		}
	}
	return columns, values, used
}

// unique reports whether at most one row of an item meets some conditions, given the rows of known items.
func (c *compiler) unique(it *item, conditions []*expr, known []*item) bool {
	columns, values, _ := equalities(it, conditions, known)
	return every(it.table.key, func(k *column) bool {
		i := slices.Index(columns, k)
		return i >= 0 && alike(k.typ, c.typeOf(values[i]))
	})
}

// determined returns the items of which each row of some items joins at most one row, and those items.
func (c *compiler) determined(b *block, known []*item) []*item {
	known = slices.Clone(known)
	for before := -1; before < len(known); {
		before = len(known)
		for _, it := range b.items {
			if slices.Contains(known, it) {
				continue
			}
			if it.left && within(itemsOf(it.on...), append(known, it)) && c.unique(it, it.on, known) || !it.left && c.unique(it, b.where, known) {
				known = union(known, it)
			}
		}
	}
	return known
}

// needed returns items whose rows determine those of all others.
func (c *compiler) needed(b *block) []*item {
	needed := b.items
	for _, it := range slices.Backward(b.items) {
		others := only(needed, func(other *item) bool { return other != it })
		if len(c.determined(b, others)) == len(b.items) {
			needed = others
		}
	}
	return needed
}

// lineage returns a unique key for the rows of a block.
func (c *compiler) lineage(b *block) (key []*expr) {
	for _, it := range c.needed(b) {
		key = append(key, it.cols(it.table.key)...)
	}
	return key
}

// constant reports whether the rows of a table never change.
func (t *table) constant() bool {
	return t.form != base && len(t.flags) == 0 && every(t.inputs(), (*table).constant)
}

// inputs returns the tables that a step reads.
func (t *table) inputs() (all []*table) {
	for _, p := range slices.Concat(t.parts, t.extra) {
		for _, it := range p.items {
			all = union(all, it.table)
		}
	}
	for _, c := range t.columns {
		if c.lookup != nil {
			all = union(all, c.lookup.item.table)
		}
	}
	return all
}

// baseTables returns the names of the sink's tables from which the rows of a step come.
func (t *table) baseTables() (names []string) {
	for _, step := range inOrder(t, nil) {
		for _, input := range step.inputs() {
			if input.form == base {
				names = union(names, input.name)
			}
		}
	}
	return names
}

// with returns the columns that have a role.
func (t *table) with(roles ...role) []*column {
	return only(t.columns, func(c *column) bool { return slices.Contains(roles, c.role) })
}

// newColumn adds a column. It gets the name of e, if that is a column.
func (t *table) newColumn(name string, e *expr, c column) *column {
	if e != nil && e.kind == sqltree.Column {
		name = e.column.name
	}
	c.computed = e == nil || c.role != value || e.kind != sqltree.Cast && (e.kind != sqltree.Column || e.column.computed)
	c.name = cmp.Or(name, "value")
	for n := 2; slices.ContainsFunc(t.columns, func(other *column) bool { return other.name == c.name }); n++ {
		c.name = fmt.Sprintf("%.50s_%d", cmp.Or(name, "value"), n)
	}
	if e != nil {
		c.rounded = e.rounded
		c.total = t.form != groups && e.kind == sqltree.Column && e.column.total
	}
	if c.typ.kind == quotient {
		c.typ.kind = decimal
	}
	t.columns = append(t.columns, &c)
	return &c
}
