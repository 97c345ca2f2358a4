package sqltable

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Limit is something in a table that its database refuses, or does not do exactly.
type Limit struct {
	Text    string
	Refused bool
}

// Refusals returns the reasons why the database would refuse the table.
func (t *Table) Refusals() []string {
	var all []Limit
	for i := range t.Columns {
		all = append(all, t.ColumnLimits(i)...)
	}
	var refusals []string
	for _, l := range append(all, t.SizeLimits(false)...) {
		if l.Refused {
			refusals = append(refusals, l.Text)
		}
	}
	return refusals
}

// SizeLimits returns what the database can't do for the key, the indexes and a whole row. With partition,
// the key has one more column, of type int32.
func (t *Table) SizeLimits(partition bool) []Limit {
	l := limits{Table: t}
	l.index("the key", t.names()[:t.Keys], partition)
	for i, columns := range t.Indexes {
		l.index(fmt.Sprint("index ", i+1), columns, false)
	}
	if t.Dialect == sqldialect.MySQL {
		l.row()
	}
	return l.all
}

type limits struct {
	*Table
	all []Limit
}

func (l *limits) refuse(format string, args ...any) {
	l.all = append(l.all, Limit{fmt.Sprintf(format, args...), true})
}

func (l *limits) warn(format string, args ...any) {
	l.all = append(l.all, Limit{fmt.Sprintf(format, args...), false})
}

// FloatDigits is the number of decimal digits that a floating-point number keeps.
const FloatDigits = 15

// ColumnLimits returns what the database can't do for a column.
func (t *Table) ColumnLimits(column int) []Limit {
	l := limits{Table: t}
	l.column(&t.Columns[column], t.Limited(column))
	return l.all
}

func (l *limits) column(c *Column, t schema.Type) {
	switch {
	case l.Dialect == sqldialect.PostgreSQL && slices.Contains([]string{"tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"}, c.Name):
		l.refuse("PostgreSQL has a column %s in every table: choose another name", c.Name)
	case l.Dialect != sqldialect.MySQL:
	case t.Kind == schema.Decimal && t.Scale > 30:
		l.warn("MySQL refuses column %s, because it has more than 30 digits after the point; MariaDB takes it", c.Name)
	case t.Kind == schema.JSON:
		l.warn("MySQL keeps only about %d digits of a number with a point or an exponent, or of an integer beyond 64 bits, in the json column %s; MariaDB keeps all, and so does a text", FloatDigits, c.Name)
	case t.Length != c.Type.Length:
		l.warn("column %s takes at most %d characters on MySQL, as it has a key, an index or a default: write %s(N) to choose the limit", c.Name, KeyLength, t.Kind)
	}
	if l.Dialect == sqldialect.MySQL && len([]rune(c.Comment)) > 1024 {
		l.refuse("MySQL takes at most 1024 characters as the comment of column %s", c.Name)
	}
}

// keyBytesMax is the size of the largest key or index in MySQL.
const keyBytesMax = 3072

// index checks a key or an index. With partition, it also has the column of the partition.
func (l *limits) index(what string, columns []string, partition bool) {
	size, count := 0, len(columns)
	if partition {
		size, count = 4, count+1
	}
	for n, name := range columns {
		i := slices.IndexFunc(l.Columns, func(c Column) bool { return c.Name == name })
		if i < 0 {
			l.refuse("%s has column %s, which the table does not have", what, name)
			continue
		}
		t := l.Limited(i)
		size += mysqlBytes(t)
		if l.Dialect == sqldialect.MySQL && t.Kind == schema.JSON {
			l.refuse("MySQL can't have the json column %s in %s: make it a text(N)", name, what)
		}
		if l.Dialect == sqldialect.MySQL && slices.Contains(columns[:n], name) {
			l.refuse("%s has column %s twice", what, name)
		}
	}
	switch {
	case l.Dialect == sqldialect.MySQL && size > keyBytesMax && what == "the key":
		l.refuse("%s needs %d bytes, and MySQL allows %d: a text takes 4 for each character, so write text(N) with a smaller N", what, size, keyBytesMax)
	case l.Dialect == sqldialect.MySQL && size > keyBytesMax: // MariaDB shortens an index of one column
		l.all = append(l.all, Limit{fmt.Sprintf("%s needs %d bytes, and MySQL allows %d: write text(N) with a smaller N", what, size, keyBytesMax), count > 1})
	case l.Dialect != sqldialect.SQLite && count > 32:
		l.refuse("%s has %d columns, and %s allows fewer", what, count, l.Dialect)
	case l.Dialect == sqldialect.MySQL && count > 16:
		l.warn("MySQL refuses %s, because it has more than 16 columns; MariaDB takes 32", what)
	}
}

// The sizes of a row in MySQL, in bytes.
const rowMax, pageMax, short, pointer = 65535, 8126, 255, 20

// FitsRow reports whether MariaDB, with its default settings, has room for some nullable columns. Unlike
// [Table.SizeLimits], it counts the row's overhead.
func FitsRow(types []schema.Type) bool {
	const header, longText = 18, 12
	all := (len(types) + 6) / 8
	inPage := all + header
	for _, t := range types {
		size := mysqlBytes(t)
		switch {
		case size == 0, size > short:
			all += max(size+2, longText)
			inPage += pointer + 1
			continue
		case t.Length > 0, t.Kind == schema.UUID:
			size++
		}
		all += size
		inPage += size
	}
	return all <= rowMax && inPage < pageMax
}

// row checks the size of a row in MySQL. All columns with a length count for one limit. Only the short
// ones count for that of InnoDB, which keeps the others outside the row.
func (l *limits) row() {
	all, inPage := 0, 0
	for i := range l.Columns {
		size := mysqlBytes(l.Limited(i))
		if all += size; size > short {
			size = pointer
		}
		inPage += size
	}
	if all > rowMax || inPage > pageMax {
		l.refuse("the columns are too large for a row of MySQL: write text or bytes without a length for those that are in no key or index")
	}
}

// mysqlBytes returns how many bytes a value takes at most in a row or a key.
func mysqlBytes(t schema.Type) int {
	switch t.Kind {
	case schema.Text:
		return 4 * t.Length
	case schema.Bytes:
		return t.Length
	case schema.Decimal:
		return (t.Digits*4 + 8) / 9
	}
	return map[schema.Kind]int{schema.Int64: 8, schema.Int32: 4, schema.Bool: 1, schema.Date: 3, schema.Timestamp: 8, schema.UUID: 4 * 36, schema.Float64: 8}[t.Kind]
}
