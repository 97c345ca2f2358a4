package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// On PostgreSQL, the portable texts of the sink's tables have the collation C. Native ones have any
// collation, and a text that comes from neither, as one out of JSON, has the database's default. If
// a collation is linguistic, the order of two prefixes says nothing about that of the texts: case
// counts only if all letters are equal. So an index sorts only the texts that are no longer than
// their prefix, and a batch reads the others.

// overlong returns an expression that is 1 if one of some texts can't be sorted by its prefix, and
// else 0. It returns nil if that never happens.
func (c *compiler) overlong(texts ...*expr) *expr {
	seen := map[*column]bool{}
	texts = only(texts, func(e *expr) bool {
		return c.Dialect == sqldialect.PostgreSQL && c.prefix(e) != nil && !e.constant() && !c.sortsBytewise(e, seen)
	})
	if len(texts) == 0 {
		return nil
	}
	tests := slices.Repeat([]string{fmt.Sprintf("length(?) > %d", prefixLength)}, len(texts))
	e := compose(typ{kind: integer}, "CASE WHEN "+strings.Join(tests, " OR ")+" THEN 1 ELSE 0 END", texts...)
	e.name = "overlong"
	return e
}

// sortsBytewise reports whether an expression is known to have the collation of the sink's tables.
// That prevails over the default one. seen has the answers for columns.
func (c *compiler) sortsBytewise(e *expr, seen map[*column]bool) bool {
	follow := func(source *expr) bool { return c.sortsBytewise(source, seen) }
	texts := only(e.args, func(arg *expr) bool { return c.typeOf(arg).kind == text })
	switch {
	case c.typeOf(e).kind != text:
		return false
	case e.kind == sqltree.Column:
		if _, known := seen[e.column]; !known {
			seen[e.column] = e.column.declared == schema.Text || slices.ContainsFunc(e.item.table.sources(e.column), follow)
		}
		return seen[e.column]
	case e.kind == sqltree.Case:
		return slices.ContainsFunc(e.results(), follow)
	case e.kind == made: // it may pass on any one of them
		return len(texts) > 0 && every(texts, follow)
	}
	return e.kind != sqltree.Subquery && slices.ContainsFunc(texts, follow)
}

// setApart makes the index of an order begin with whether one of some texts over the input's block
// is overlong.
func (c *compiler) setApart(a *again, input *item, texts ...*expr) {
	overlong := c.overlong(texts...)
	if overlong == nil {
		return
	}
	first := sortKey{expr: c.read(input, overlong)}
	a.overlong = first.column
	a.order = slices.Insert(a.order, 0, first)
}

// resultOrder returns the order of a LIMIT, without the keys that are right only for its index.
func (a *again) resultOrder() []sortKey {
	if a.overlong == nil {
		return a.order
	}
	return only(a.order[1:], func(k sortKey) bool {
		return k.column == nil || k.item.table.parts[0].exprs[k.column].name != "prefix"
	})
}

// candidates returns a PostgreSQL query for at least the first n rows f that meet some conditions.
func (w *writer) candidates(a *again, input *table, n int64, conditions ...string) string {
	query := func(more ...string) string {
		return fmt.Sprintf("SELECT * FROM %s AS f%s", w.quote(input.name), where(slices.Concat(conditions, more)...))
	}
	if a.overlong == nil {
		return query() + w.fetchFirst(a, n)
	}
	overlong := w.col("f", a.overlong)
	return fmt.Sprintf("(%s%s) UNION ALL %s", query(overlong+" = 0"), w.fetchFirst(a, n), query(overlong+" = 1"))
}
