package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// declared returns what is selected to give a column its type.
func (w *writer) declared(t *table, c *column) string {
	switch name, k := w.col("x", c), c.typ.kind; {
	case w.keepsIntegers(t, c):
		return "+" + name + " AS " + w.col("", c)
	case w.Dialect == sqldialect.SQLite && len(t.parts) > 1 && (k == decimal || k == float): // the affinity of a UNION would make 3 of 3.0
		return "CAST(" + name + " AS REAL) AS " + w.col("", c)
	case w.Dialect == sqldialect.SQLite && len(t.parts) > 1 && k == unknown:
		return "+" + name + " AS " + w.col("", c)
	case w.mayBeTime(c): // without null, the default would be a date of zeros; NULLIF would make a text of it
		return "CASE WHEN " + name + " IS NOT NULL THEN " + name + " END AS " + w.col("", c)
	default:
		return name
	}
}

// keepsIntegers reports whether a column of a UNION has both integers and reals in SQLite. It converts
// the integers only if the first branch with an affinity has reals.
func (w *writer) keepsIntegers(t *table, c *column) bool {
	if w.Dialect != sqldialect.SQLite || t.form == groups || len(t.parts) < 2 || c.typ.kind != decimal && c.typ.kind != float {
		return false
	}
	whole := func(e *expr) bool {
		t := w.typeOf(e)
		return t.kind == integer || t.mixed
	}
	branches := t.sources(c)
	first := find(branches, func(e *expr) bool { return w.affinityOf(e, map[*column]affinity{}) > stray })
	return slices.ContainsFunc(branches, whole) && (first == nil || whole(first))
}

// mayBeTime reports whether MySQL may choose a date or a time as the type of a computed column.
func (w *writer) mayBeTime(c *column) bool {
	return w.Dialect == sqldialect.MySQL && c.computed && (c.typ.kind == moment || c.typ.kind == unknown)
}
