package viewfit

import (
	"context"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Row returns as much of an applier's row as [applier.Fits] needs.
func Row(m *viewstate.StampedMark) driver.Row {
	row := driver.Row{HighWaterMark: m.HighWaterMark, Stamp: waltz.Stamp(max(m.Stamp, 0)), Damaged: m.Stamp < 0, Code: m.Code}
	row.Identity = driver.Identity{Name: m.Name, Version: m.Version, LogID: m.LogID}
	row.Number = int64(m.Number)
	row.Partition = m.Partition
	row.HolesAhead = m.Open // at most: a mark does not tell its letters apart
	return row
}

// Rows reads the [Row] of each partition that a view has.
func Rows(ctx context.Context, state viewstate.Store, v viewstate.View) (rows []driver.Row, _ error) {
	marks, err := state.StampedMarks(ctx, v)
	for _, m := range marks {
		if m != nil {
			rows = append(rows, Row(m))
		}
	}
	return rows, err
}
