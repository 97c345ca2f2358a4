package model

import (
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// TimerColumn is a column whose values are timers. Null and the zero time stand for no timer.
type TimerColumn struct {
	Table  *Table
	column int
}

// AddTimerColumn checks a column, and gives it an index in the database. Call it before the program
// is shared.
func (p *Program) AddTimerColumn(t *Table, name string) (*TimerColumn, error) {
	if err := p.CheckTable(t); err != nil {
		return nil, err
	}
	c := &TimerColumn{Table: t, column: t.Rows.Column(name)}
	if c.column < 0 {
		return nil, fmt.Errorf("the table %s has no column %q: it has %s", t.Name, name, t.Rows)
	}
	if kind := c.kind(); kind != schema.Timestamp && kind != schema.Date {
		return nil, fmt.Errorf("the column %s has the type %s: want a time.Time or a *time.Time", c, kind)
	}
	columns := xslices.Map(c.Sorted(sqldialect.MySQL).Columns, func(column sqltable.Column) string { return column.Name })
	widest := t.In(sqldialect.MySQL)
	widest.Indexes = [][]string{columns}
	if len(widest.Refusals()) > 0 { // the key leaves no room
		columns = columns[:1]
	}
	if !slices.ContainsFunc(p.SQLIndexes(t), func(other []string) bool { return slices.Equal(other, columns) }) {
		if p.TimerIndexes == nil {
			p.TimerIndexes = map[*Table][][]string{}
		}
		p.TimerIndexes[t] = append(p.TimerIndexes[t], columns)
	}
	return c, nil
}

// Writers returns the headers of the kinds that may change a table.
func (p *Program) Writers(t *Table) (all []waltz.Header) {
	for _, k := range p.Kinds {
		if slices.Contains(k.Subjects, &t.Subject) {
			all = append(all, k.Header)
		}
	}
	return all
}

// String returns the name of the table and that of the column, such as plans.renews_at.
func (c *TimerColumn) String() string {
	return c.Table.Name + "." + c.Table.Rows.Columns[c.column].Name
}

func (c *TimerColumn) kind() schema.Kind { return c.Table.Rows.Columns[c.column].Type.Kind }

// Sorted describes the timers in their order: this column, and then those of the key.
func (c *TimerColumn) Sorted(d sqldialect.Dialect) *sqltable.Table {
	rows := c.Table.Rows
	columns := slices.Concat(rows.Columns[c.column:c.column+1], rows.Columns[:rows.Keys])
	return &sqltable.Table{Dialect: d, Name: c.Table.Name, Columns: columns}
}

// Of returns the timer of a row, or the zero time. The row may be missing.
func (c *TimerColumn) Of(key string, row rowtype.Row) time.Time {
	if row == rowtype.Missing {
		return time.Time{}
	}
	return c.time(c.Table.Rows.Cells(nil, key, row)[c.column])
}

const daySeconds = 24 * 60 * 60

func (c *TimerColumn) time(v schema.Value) time.Time {
	switch {
	case v.Null:
		return time.Time{}
	case c.kind() == schema.Date:
		return time.Unix(v.Int*daySeconds, 0).UTC()
	}
	return time.UnixMicro(v.Int).UTC()
}

// Cells returns the cells of [TimerColumn.Sorted] for a timer. For the zero time, they stand for all
// rows that have it.
func (c *TimerColumn) Cells(at time.Time, key string) []schema.Value {
	cells := []schema.Value{{Int: at.UnixMicro()}}
	if c.kind() == schema.Date {
		cells[0].Int = at.Unix() / daySeconds
	}
	if at.IsZero() {
		return cells
	}
	return c.Table.Rows.Cells(cells, key, rowtype.Missing)
}

// OfCells is the reverse of Cells.
func (c *TimerColumn) OfCells(cells []schema.Value) (at time.Time, key string) {
	key, _ = c.Table.Rows.OfCells(cells[1:])
	return c.time(cells[0]), key
}
