package project

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// LoadRows reads the rows with some keys. Missing ones are not in the result.
func LoadRows(ctx context.Context, v model.View, t *model.Table, keys []string) (map[string]rowtype.Row, error) {
	cells := make([]schema.Value, 0, len(keys)*t.Rows.Keys)
	wanted := make([][]schema.Value, len(keys))
	for i, key := range keys {
		cells = t.Rows.Cells(cells, key, rowtype.Missing)
		wanted[i] = cells[i*t.Rows.Keys:]
	}
	rows := make(map[string]rowtype.Row, len(keys))
	err := t.In(v.Dialect).Load(ctx, v.Conn(), wanted, func(cells []schema.Value) error {
		key, row := t.Rows.OfCells(cells)
		rows[key] = row
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the table %s: %w", t.Name, err)
	}
	if v.Loaded != nil {
		v.Loaded(t, keys, rows)
	}
	return rows, nil
}

// rowChanges are the changed rows of one table, as cells.
type rowChanges struct{ deletes, inserts, upserts [][]schema.Value }

func (c *rowChanges) write(ctx context.Context, tx model.View, t *model.Table) (err error) {
	table := t.In(tx.Dialect)
	conn := tx.Conn()
	if len(c.deletes) > 0 {
		err = table.Delete(ctx, conn, c.deletes)
	}
	if err == nil && len(c.inserts) > 0 {
		err = table.Insert(ctx, conn, c.inserts)
	}
	if err == nil && len(c.upserts) > 0 {
		err = table.Put(ctx, conn, c.upserts)
	}
	return err
}
