package ivm

import (
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// The result of a comparison can depend on whether an operand is a column or an expression. Steps make
// columns of expressions, so their comparisons must say what the SELECT leaves to the database.

// keepComparisons rewrites the expressions of a step with [compiler.compared].
func (c *compiler) keepComparisons(t *table) {
	t.changeAll(c.compared)
	for _, p := range t.parts {
		for _, col := range t.with(value) {
			if col.typ.collation == ofTables { // another branch of a UNION has it
				p.exprs[col] = c.asInTables(p.exprs[col])
			}
		}
	}
}

// compared returns an expression over steps that compares its values as the SELECT does.
func (c *compiler) compared(e *expr) *expr {
	switch c.Dialect {
	case sqldialect.SQLite:
		return c.withAffinities(e)
	case sqldialect.MySQL:
		return c.collated(e)
	}
	return c.padded(e)
}

// padded returns a join of a varchar with a char(N) as one of two char(N), which is how PostgreSQL
// compares them. Their hashes are then equal, too.
func (c *compiler) padded(e *expr) *expr {
	if !e.joins() {
		return e
	}
	for _, side := range e.sides() {
		declared := side[0].kind == sqltree.Cast || side[0].column != nil && !side[0].column.computed
		if declared && c.typeOf(side[0]).textType == "varchar" && c.typeOf(side[1]).textType == "bpchar" {
			return equal(castTo("bpchar", "", side[0]), side[1])
		}
	}
	return e
}

// castTo returns a cast to a type. size is "" or such as "(6)".
func castTo(name, size string, e *expr) *expr {
	return &expr{place: e.place, kind: sqltree.Cast, name: name, text: []string{"CAST(", " AS " + name + size + ")"}, args: []*expr{e}}
}
