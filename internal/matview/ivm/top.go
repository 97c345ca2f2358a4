package ivm

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// mysqlTopMax is the largest number of first rows that MySQL reads from an index. MariaDB has no
// LATERAL, so each row needs a subquery of its own.
const mysqlTopMax = 32

// top returns how many rows of each partition can pass the filter, or 0 if that is not known. With
// rank, the rows that tie with the last one pass, too.
func (a *again) top() int64 {
	for _, e := range a.filter {
		limits := mapped(only(e.inequalities(), func(q inequality) bool { return !q.lower() }), func(q inequality) []*expr { return []*expr{q.left, q.right} })
		for _, s := range e.sides() {
			limits = append(limits, s[:])
		}
		if e.is("in") && bare(e.text[1]) == "in" {
			limits = append(limits, e.args)
		}
		for _, l := range limits {
			if n := largest(l[1:]); a.number != nil && l[0].column == a.number && n > 0 {
				return n
			}
		}
	}
	return 0
}

// largest returns the largest of some integers, or 0 if there is anything else among them.
func largest(all []*expr) (n int64) {
	for _, e := range all {
		if e.kind != sqltree.Constant {
			return 0
		}
		own, err := strconv.ParseInt(e.text[0], 10, 64)
		if err != nil {
			return 0
		}
		n = max(n, own)
	}
	return n
}

// withinPartition returns the order without what is the same in all rows of a partition.
func (a *again) withinPartition() []sortKey {
	return only(a.order, func(k sortKey) bool { return k.column != nil && !slices.Contains(a.partition, k.column) })
}

// sortByPrefix lets PostgreSQL find the first rows of a partition whose order begins with a long text.
func (c *compiler) sortByPrefix(t *table) {
	a := t.again
	if a == nil || c.Dialect != sqldialect.PostgreSQL || a.top() == 0 || len(a.withinPartition()) == 0 {
		return
	}
	first := a.withinPartition()[0]
	e := first.item.table.parts[0].exprs[first.column]
	if prefix := c.prefix(e); prefix != nil {
		a.order = slices.Insert(a.order, 0, sortKey{c.read(first.item, prefix), first.direction})
		c.setApart(a, first.item, e)
	}
}

// indexedOrder returns the beginning of the order that an index can have.
func (w *writer) indexedOrder(a *again) []sortKey {
	order := a.withinPartition()
	long := slices.IndexFunc(order, func(k sortKey) bool { return k.column.typ.wide() })
	if w.Dialect != sqldialect.PostgreSQL || long < 0 {
		return order
	}
	return order[:long]
}

// sortedIndex returns the index of the input that has the rows of each partition in their order.
func (w *writer) sortedIndex(t *table) string {
	columns := ordered(t.again.find)
	for _, k := range w.indexedOrder(t.again) {
		if !slices.ContainsFunc(columns, func(have indexed) bool { return have.column == k.column }) {
			columns = append(columns, indexed{column: k.column, direction: k.direction})
		}
	}
	return w.index(t.parts[0].items[0].table, columns)
}

// fetchFirst returns the end of a PostgreSQL query for at least the first n rows f. Where the index
// lacks a part of the order, it takes the rows that tie. Otherwise the planner might sort all rows.
func (w *writer) fetchFirst(a *again, n int64) string {
	order := w.indexedOrder(a)
	ties := a.ties || len(order) < len(a.withinPartition())
	clause := orderBy(order, func(e *expr) string { return w.col("f", e.column) })
	switch {
	case !ties:
		return fmt.Sprintf("%s LIMIT %d", clause, n)
	case len(order) == 0:
		return ""
	}
	return fmt.Sprintf("%s FETCH FIRST %d ROWS WITH TIES", clause, n)
}

// firstOfAll returns a FROM that has the rows t1 which a LIMIT needs.
func (w *writer) firstOfAll(t *table) string {
	a := t.again
	if remedy := w.unsortable(a); remedy != "" {
		w.warn(t.place, "each batch sorts all rows for this LIMIT: %s", remedy)
	}
	all := w.everything(t.parts[0].block) + w.hint(w.sortedIndex(t))
	if len(w.indexedOrder(a)) == len(a.withinPartition()) {
		return all
	}
	input := t.parts[0].items[0].table
	return fmt.Sprintf(" FROM (%s) AS t1", w.candidates(a, input, min(a.limit, math.MaxInt64-a.offset)+a.offset))
}

// wholePartitions returns why a batch must read all rows of the partitions that it changes, as the end
// of a warning. It returns "" if the first rows are enough.
func (w *writer) wholePartitions(t *table) string {
	a := t.again
	order := a.withinPartition()
	switch top := a.top(); {
	case top == 0:
		return "choose a PARTITION BY with few rows in each, or keep only the first rows with row_number() <= N"
	case a.ties && (w.Dialect != sqldialect.PostgreSQL || len(order) == 0):
		return "write row_number, whose first rows are read from an index"
	case w.Dialect == sqldialect.MySQL && top > mysqlTopMax:
		return fmt.Sprintf("MySQL reads only up to %d first rows from an index", mysqlTopMax)
	case w.Dialect == sqldialect.MySQL && slices.ContainsFunc(order, func(k sortKey) bool { return k.column.typ.long }):
		return fmt.Sprintf("MySQL can't sort a long text by an index, so give the column the type text(N), with N up to %d", shortMax)
	}
	return w.unsortable(a)
}

// unsortable returns why no index has the beginning of an order, as the end of a warning, or "".
func (w *writer) unsortable(a *again) string {
	switch order := a.withinPartition(); {
	case w.Dialect == sqldialect.SQLite || len(order) == 0:
	case order[0].column.typ.kind == blob && order[0].column.typ.wide():
		return "no index sorts bytes or JSON, so sort by a number, a time or a text"
	case len(w.indexedOrder(a)) == 0:
		return "the first value of ORDER BY may be too long for an index, so cast it to a number, a time or a text"
	}
	return ""
}

// firstRows returns the FROM for the first rows t1 of some partitions. changed is the FROM that gives
// those as k.
func (w *writer) firstRows(t *table, changed string, partition []*column) string {
	a := t.again
	input := t.parts[0].items[0].table
	match := w.matchBy(a.find, "f", "k", partition)
	all := fmt.Sprintf(" FROM %s AS f%s%s", w.quote(input.name), w.hint(w.sortedIndex(t)), where(match...))
	if w.Dialect == sqldialect.PostgreSQL {
		return fmt.Sprintf("%s JOIN LATERAL (%s) AS t1 ON 1 = 1", changed, w.candidates(a, input, a.top(), match...))
	}
	order := a.withinPartition()
	if w.Dialect == sqldialect.MySQL { // it does not see that the partition's columns are constant, and would sort
		order = slices.Concat(ascending(t.parts[0].items[0].cols(a.find)), order)
	}
	inOrder := all + orderBy(order, func(e *expr) string { return w.col("f", e.column) })
	if w.Dialect == sqldialect.SQLite {
		return changed + w.probe(input, "t1", "", false, []string{fmt.Sprintf("t1._rowid_ IN (SELECT f._rowid_%s LIMIT %d)", inOrder, a.top())}, nil)
	}
	key := []*column{{name: "waltz_id"}}
	if w.primary(input) {
		key = input.key
	}
	var places []string
	for n := range a.top() {
		places = append(places, fmt.Sprintf("SELECT %d AS n", n))
	}
	nth := mapped(key, func(col *column) string {
		choice := "CASE places.n"
		for n := range a.top() {
			choice += fmt.Sprintf(" WHEN %d THEN (SELECT %s%s LIMIT 1 OFFSET %[1]d)", n, w.col("f", col), inOrder)
		}
		return choice + " END AS " + w.col("", col)
	})
	return fmt.Sprintf(" FROM (SELECT %s%s CROSS JOIN (%s) AS places%s) AS k", commas(nth), changed, strings.Join(places, " UNION ALL "), unlimited) +
		w.probe(input, "t1", "PRIMARY", false, w.match("t1", "k", key), nil)
}
