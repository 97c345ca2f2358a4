package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// A step's definition is the SELECT for all its rows. It fills the step, gives its columns their types, and
// is what verify compares it with. The database plans it as it likes.

// aliases names the items of a block t1, t2, …
func (w *writer) aliases(b *block) func(*expr) string {
	return func(e *expr) string {
		if e.like != nil { // PostgreSQL would take a plain NULL for a text
			return fmt.Sprintf("(SELECT %s FROM %s AS x WHERE 1 = 0)", w.col("x", e.like.column), w.source(e.like.table))
		}
		return w.col(alias(b, e.item), e.column)
	}
}

func alias(b *block, it *item) string { return fmt.Sprint("t", slices.Index(b.items, it)+1) }

// source returns what stands for a table in FROM.
func (w *writer) source(t *table) string {
	switch t.form {
	case stream:
		return "(" + w.definition(t) + ")"
	case series:
		return fmt.Sprintf("(SELECT x AS %s FROM %s AS x)", w.col("", t.key[0]), t.name)
	}
	return w.quote(t.name)
}

func conditionsSQL(all []*expr, name func(*expr) string) []string {
	return mapped(all, func(e *expr) string { return "(" + e.sql(name) + ")" })
}

// everything returns FROM and WHERE for all rows of a block.
func (w *writer) everything(b *block) string {
	var from strings.Builder
	for i, it := range b.items {
		if it.expands() {
			from.WriteString(w.expansion(it, alias(b, it), w.aliases(b)))
			continue
		}
		table := w.source(it.table) + " AS " + alias(b, it)
		switch {
		case i == 0:
			from.WriteString(" FROM " + table)
		case it.left:
			from.WriteString(" LEFT JOIN " + table + " ON " + allOf(conditionsSQL(it.on, w.aliases(b))))
		default:
			from.WriteString(" JOIN " + table + " ON 1 = 1")
		}
	}
	if len(b.items) == 0 {
		from.WriteString(" FROM (SELECT 1 AS one) AS t1")
	}
	return from.String() + where(conditionsSQL(b.where, w.aliases(b))...)
}

// selected returns the expressions of a part for some columns, with their names.
func (w *writer) selected(p *part, columns []*column, name func(*expr) string) []string {
	return mapped(columns, func(c *column) string {
		if p.exprs[c] == nil { // a counter to which this part adds nothing
			return "NULL AS " + w.col("", c)
		}
		return p.exprs[c].sql(name) + " AS " + w.col("", c)
	})
}

// allParts returns the query for some columns of the rows of all parts.
func (w *writer) allParts(t *table, columns []*column) string {
	return strings.Join(mapped(t.parts, func(p *part) string {
		return "SELECT " + commas(w.selected(p, columns, w.aliases(p.block))) + w.everything(p.block)
	}), " UNION ALL ")
}

func (w *writer) definition(t *table) string {
	p := t.parts[0]
	switch {
	case t.again != nil:
		return w.computed(t, w.everything(p.block))
	case t.form != groups:
		return w.allParts(t, t.columns)
	}
	stored := t.with(value, counter)
	query := fmt.Sprintf("SELECT %s FROM (%s) AS x", commas(mapped(stored, func(c *column) string {
		name := w.col("x", c)
		if c.distinct {
			name = "DISTINCT " + name
		}
		switch {
		case c.sum:
			name = "COALESCE(sum(" + name + "), 0)"
		case c.role == counter:
			name = "count(" + name + ")"
		}
		return name + " AS " + w.col("", c)
	})), w.allParts(t, stored)) + w.groupBy("x", t)
	if len(t.key) == 0 && !t.global {
		query += " HAVING count(*) > 0"
	}
	if len(stored) == len(t.columns) {
		return query
	}
	return fmt.Sprintf("SELECT %s FROM (%s) AS d", commas(w.completed(t, false)), query)
}

func (w *writer) groupBy(alias string, t *table) string {
	return clause("GROUP BY", ", ", w.cols(alias, t.with(value)))
}

// completed returns all columns of a step, for a row d that lacks those which are looked up. Without hinted, the
// indexes need not exist yet.
func (w *writer) completed(t *table, hinted bool) []string {
	return mapped(t.columns, func(c *column) string {
		if c.role == lookedUp {
			return w.lookUp(t, c.lookup, hinted) + " AS " + w.col("", c)
		}
		return w.col("d", c)
	})
}

// lookUp returns the subquery for a value of the group d.
func (w *writer) lookUp(t *table, l *lookup, hinted bool) string {
	from := l.item.table
	indexed := l.find
	if l.value.column != nil {
		indexed = from.find
	}
	index := w.index(from, ordered(indexed))
	if !hinted {
		index = ""
	}
	rows := func(alias string, more ...string) string {
		match := w.matchWith(alias, l.group, "d", t.with(value))
		if hinted {
			match = w.offerOnly(indexed, l.group, match)
		}
		return fmt.Sprintf(" FROM %s AS %s%s", w.quote(from.name), alias, w.hint(index)) + where(append(match, more...)...)
	}
	if l.value.column == nil {
		w.costs = union(w.costs, "all rows of the changed groups")
		name := func(e *expr) string { return w.col("v", e.column) }
		if !w.Uncorrected && w.Dialect == sqldialect.MySQL && slices.Contains(documentLists, l.value.function()) {
			return documentList(l.value, rows("v"), name)
		}
		return "(SELECT " + l.value.sql(name) + rows("v") + ")"
	}
	first := func(alias string, c *column, more ...string) string {
		order := []*column{c}
		if w.Dialect == sqldialect.MySQL { // it does not see that the group's columns are constant, and would sort
			order = union(slices.Clone(l.find), c)
		}
		direction := map[string]string{"max": " DESC"}[l.extreme]
		return fmt.Sprintf("(SELECT %s%s ORDER BY %s LIMIT 1)", w.col(alias, c), rows(alias, more...), strings.Join(w.cols(alias, order), direction+", ")+direction)
	}
	if l.prefix == nil {
		return first("v", l.value.column)
	}
	if l.single && w.Dialect == sqldialect.PostgreSQL { // not all its types have a min
		return fmt.Sprintf("(SELECT %s%s ORDER BY %s LIMIT 1)", w.col("v", l.value.column), rows("v"), w.col("v", l.prefix))
	}
	among := func(conditions ...string) string {
		return fmt.Sprintf("(SELECT %s(%s)%s)", l.extreme, w.col("v", l.value.column), rows("v", conditions...))
	}
	if l.overlong == nil {
		return among(w.col("v", l.prefix) + " = " + first("p", l.prefix))
	}
	short := first("p", l.prefix, w.col("p", l.overlong)+" = 0")
	choose := map[string]string{"min": "LEAST", "max": "GREATEST"}[l.extreme]
	return fmt.Sprintf("%s(%s, %s)", choose, among(w.col("v", l.overlong)+" = 1"), among(w.col("v", l.overlong)+" = 0", w.col("v", l.prefix)+" = "+short))
}

// computed returns the rows of a step that is computed again, for some FROM of its input.
func (w *writer) computed(t *table, from string) string {
	p, a := t.parts[0], t.again
	name := w.aliases(p.block)
	query := "SELECT " + commas(w.selected(p, t.columns, name)) + from
	if a.limit >= 0 {
		query += orderBy(a.resultOrder(), name) + fmt.Sprintf(" LIMIT %d OFFSET %d", a.limit, a.offset)
	}
	return fmt.Sprintf("SELECT %s FROM (%s) AS x", commas(w.cols("x", t.columns)), query) +
		where(conditionsSQL(a.filter, func(e *expr) string { return w.col("x", e.column) })...)
}

func orderBy(keys []sortKey, name func(*expr) string) string {
	keys = only(keys, func(k sortKey) bool { return !k.constant() })
	return clause("ORDER BY", ", ", mapped(keys, func(k sortKey) string { return k.sql(name) + k.direction }))
}
