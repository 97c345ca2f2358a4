package tables

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// asNumber returns the expression by which a column is compared and sorted.
func asNumber(d sqldialect.Dialect, c *rules.Column, prefix string) string {
	return plain.AsNumber(d, prefix+d.Quote(c.Name), &c.Type)
}

// columnType returns the type of a column in the database.
func (l Layout) columnType(v *rules.View, column int) string {
	return l.Dialect.TypeOf(l.described(v).Limited(column))
}

// typeStatements returns some statements of the native types that tables have, each once.
func typeStatements(views []*rules.View, of func(*schema.NativeType) []string) []string {
	var all []string
	for _, v := range views {
		for i := range v.Columns {
			if n := v.Columns[i].Type.Native; n != nil {
				all = append(all, of(n)...)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// looseKey reports whether keys with different texts can name one row, as 1.0 and 1.00 do. While a mirror is
// copied, a change can meet a row whose key has a later text. It does not matter which of them stays, because
// the change of the key follows, and replaces the row.
func looseKey(v *rules.View) bool {
	return slices.ContainsFunc(v.Columns[:v.Keys], func(c rules.Column) bool { return c.Type.Loose() })
}

// described returns a table as package sqltable knows it, without the column of the partition.
func (l Layout) described(v *rules.View) *sqltable.Table { return describe(l.Dialect, l.Table(v), v) }

func describe(d sqldialect.Dialect, name string, v *rules.View) *sqltable.Table {
	t := &sqltable.Table{Dialect: d, Name: name, Columns: make([]sqltable.Column, len(v.Columns)), Keys: v.Keys, Indexes: v.Indexes}
	for i := range v.Columns {
		c := &v.Columns[i]
		t.Columns[i] = sqltable.Column{Name: c.Name, Type: c.Type, Default: c.Default, Comment: c.Comment}
	}
	return t
}

// accepts reports whether a table that the user has created may have this type for a column. It may
// be the one that an earlier release asked for.
func (l Layout) accepts(v *rules.View, column int, found string) bool {
	c, stated := &v.Columns[column], l.described(v)
	if c.Stated.Kind != 0 {
		stated.Columns[column].Type = c.Stated
	}
	wanted := []string{l.columnType(v, column), l.Dialect.TypeOf(stated.Limited(column))}
	if l.Dialect == sqldialect.SQLite && c.Type.Kind == schema.Decimal && c.Type.Scale == 0 {
		wanted = append(wanted, "INTEGER")
	}
	return slices.ContainsFunc(wanted, func(want string) bool { return plainType(l.Dialect, want) == plainType(l.Dialect, found) })
}

// read returns the SELECT that gives the rows of a table as readers see them.
func (l Layout) read(v *rules.View) string {
	if l.Dialect != sqldialect.SQLite {
		return l.exact(v)
	}
	columns := l.Dialect.QuoteAll(v.Names())
	for i := range v.Columns {
		if c := &v.Columns[i]; l.Dialect.KeepsText(&c.Type) {
			columns[i] = asNumber(l.Dialect, c, "") + " AS " + columns[i]
		}
	}
	return plain.TableSelect{Outputs: columns, Table: l.Dialect.Quote(l.Table(v))}.String()
}

// exact is like read, but leaves the decimals of SQLite as the texts that they are.
func (l Layout) exact(v *rules.View) string {
	d := l.Dialect
	if l.Spread(v) != rules.Split {
		return plain.TableSelect{Outputs: d.QuoteAll(v.Names()), Table: d.Quote(l.Table(v))}.String()
	}
	columns := d.QuoteAll(v.KeyNames())
	for _, c := range v.Columns[v.Keys:] {
		columns = append(columns, fmt.Sprintf("%s AS %s", merged(d, c), d.Quote(c.Name)))
	}
	return plain.TableSelect{Outputs: columns, Table: d.Quote(l.Table(v)), GroupBy: d.List(v.KeyNames()...)}.String()
}

// merged returns the expression that merges the values of all partitions.
func merged(d sqldialect.Dialect, c rules.Column) string {
	name := d.Quote(c.Name)
	switch c.Role {
	case rules.RoleMin:
		return "MIN(" + name + ")"
	case rules.RoleMax:
		return "MAX(" + name + ")"
	}
	sum := "SUM(" + name + ")"
	whole := c.Type.Kind == schema.Int64 || c.Type.Kind == schema.Int32
	switch {
	case whole && d == sqldialect.PostgreSQL: // the sum of bigint is numeric
		return sum + "::bigint"
	case whole && d == sqldialect.MySQL: // it is decimal here; CAST would hide an overflow
		return sum + " DIV 1"
	}
	return sum
}
