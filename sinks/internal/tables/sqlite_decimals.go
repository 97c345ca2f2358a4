package tables

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// SQLite keeps decimals as text, and can only calculate with them as floats. That is exact for short
// numbers: with at most 14 digits, the error of a sum is less than a tenth of the last one, and printf
// rounds it away. So an upsert changes only rows with short numbers. The others are read and merged
// here, which takes about twice as long.
const (
	shortDigits = 14
	shortLimit  = 1e14
)

// textChange returns the new value of a decimal in an upsert, and the condition that its old one is short.
func textChange(c *rules.Column, old, added string) (value, short string) {
	switch c.Role {
	case rules.RoleAdd:
		value = fmt.Sprintf("printf('%%.%df', %s + %s)", c.Type.Scale, old, added)
	case rules.RoleMin:
		value = fmt.Sprintf("CASE WHEN %s IS NULL OR %s + 0 < %[1]s + 0 THEN %[2]s ELSE %[1]s END", old, added)
	default:
		value = fmt.Sprintf("CASE WHEN %s IS NULL OR %s + 0 > %[1]s + 0 THEN %[2]s ELSE %[1]s END", old, added)
	}
	return value, fmt.Sprintf("coalesce(length(%s), 0) <= %d", old, shortDigits) // that is quicker than to read the number once more
}

// mergesText reports whether an upsert has to calculate with a column that has numbers as texts.
func mergesText(d sqldialect.Dialect, c *rules.Column) bool {
	return d.KeepsText(&c.Type) && (c.Role == rules.RoleAdd || c.Role == rules.RoleMin || c.Role == rules.RoleMax)
}

// long reports whether a row has a decimal with which SQLite can't calculate exactly.
func long(v *rules.View, r Row) bool {
	for i := range v.Columns {
		if c, n := &v.Columns[i], r.Cells[i]; r.has(i) && mergesText(sqldialect.SQLite, c) &&
			(n.Text != "" || n.Int >= shortLimit || n.Int <= -shortLimit || c.Type.Scale > shortDigits) {
			return true
		}
	}
	return false
}

// upsertByReading does what an upsert does, with rows that it reads first.
func (w *sqliteWriter) upsertByReading(ctx context.Context, v *rules.View, rows []Row) error {
	rule := v.Rules[slices.IndexFunc(v.Rules, func(r *rules.Rule) bool {
		c := rules.Change{Rule: r}
		return c.Op() == rules.Upsert && !c.NeedsRow()
	})]
	changes := xslices.Map(rows, func(r Row) rules.Change { return rules.Change{View: v, Rule: rule, Cells: r.Cells, Has: r.Has} })
	f, err := (&folder{Layout: w.Layout, view: v, readUpserts: true}).fold(changes, make([]*entry, len(changes)), loaderOf(ctx, w))
	if err != nil {
		return err
	}
	return w.write(ctx, &f)
}
