package history

import (
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowkey"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// FindRow returns the row that a person has named, with one text for each column of the key.
func FindRow(p *model.Program, table string, key []string) (u model.Use, err error) {
	t := xslices.Find(p.Tables, func(t *model.Table) bool { return t.Name == table })
	if t == nil {
		names := xslices.Join(p.Tables, ", ", func(t *model.Table) string { return t.Name })
		return u, usage.Errorf("the service declares no table %.100q, and tables of own SQL have no history: it has [%s]", table, names)
	}

	columns := t.Rows.Columns[:t.Rows.Keys]
	if len(key) != len(columns) {
		names := xslices.Join(columns, " ", func(c sqltable.Column) string { return c.Name })
		return u, usage.Errorf("the table %s wants one argument for each column of its key: %s", table, names)
	}

	cells := make([]schema.Value, len(key))
	for i := range columns {
		if cells[i], err = schema.ParseValue(key[i], &columns[i].Type); err != nil {
			return u, usage.Errorf("the key's column %s: %w", columns[i].Name, err)
		}
	}
	if u, err = t.Use(rowkey.Text(columns, cells)); err != nil {
		return u, usage.Errorf("the key: %w", err)
	}
	return u, nil
}
