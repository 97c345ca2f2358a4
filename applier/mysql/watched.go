package mysql

import (
	"context"
	"database/sql/driver"

	"github.com/waltz-log/waltz/internal/sql/grace"
)

// watching executes queries whose context also ends the closing of their rows. The driver stops
// watching the context there, and then reads all remaining rows, however long that takes.
type watching struct{ link *link }

// QueryContext implements driver.QueryerContext.
func (w watching) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := w.link.driverConn.QueryContext(w.link.late(ctx), query, args)
	if err != nil {
		return nil, err
	}
	return watchedRows{rows.(driverRows), ctx, w.link}, nil
}

// driverRows has the methods of the driver's rows that database/sql uses.
type driverRows interface {
	driver.RowsNextResultSet
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

type watchedRows struct {
	driverRows
	ctx  context.Context
	link *link
}

// Close implements driver.Rows.
func (r watchedRows) Close() error {
	stop := grace.AfterFunc(r.ctx, r.link.interrupt)
	err := r.driverRows.Close()
	if !stop() {
		_ = r.link.Close() // so that the pool drops it
		return r.ctx.Err()
	}
	return err
}
