package servicedb

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// Cross lets the rows of one view cross all lost transactions that they need, and returns those.
func (l *Letters) Cross(ctx context.Context, log *waltz.Client, rows []driver.Row, by string) (waltz.Holes, error) {
	if worst := viewfit.Worst(viewfit.Check(ctx, log, rows)); worst.Verdict != viewfit.Trimmed && worst.Err != nil {
		return nil, worst.Err
	}
	err := viewdb.With(l.Address(rows[0].Ref), func(db viewdb.DB) error {
		captured, err := db.Catalog().Exists(ctx, viewstate.CaptureTable(rows[0].Name))
		if captured {
			return errors.New("a captured sink crosses no hole: it copies its tables from the source again")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	retention, err := log.Retention(ctx)
	if err != nil {
		return nil, err
	}
	crossed := waltz.Holes{}
	for _, r := range rows {
		row := &l.rows[r.Number]
		for _, h := range viewfit.Needs(r, retention.Lost()) {
			if err := row.place.Cross(ctx, row.stored, h, by); err != nil {
				return nil, fmt.Errorf("let view %s cross %s: %w", r.Name, h, err)
			}
			crossed = append(crossed, h)
		}
	}
	return crossed, nil
}
