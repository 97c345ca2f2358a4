package mysql

import (
	"context"
	"database/sql/driver"
	"strings"

	"github.com/waltz-log/waltz/applier/mysql/internal/multi"
)

// single executes a text as one statement, even if the connection accepts several.
type single struct {
	link    *link
	queryer driver.QueryerContext
}

// ExecContext implements driver.ExecerContext.
func (s single) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if s.mustPrepare(ctx, query, args) {
		return nil, driver.ErrSkip
	}
	return s.link.driverConn.ExecContext(ctx, query, args)
}

// QueryContext implements driver.QueryerContext.
func (s single) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if s.mustPrepare(ctx, query, args) {
		return nil, driver.ErrSkip
	}
	return s.queryer.QueryContext(ctx, query, args)
}

// mustPrepare reports whether a text is safe only as a prepared statement. That is the last resort, because
// parameters have other types than literals. If the server takes a text for one statement, and each question
// mark for a placeholder, the driver can't put a value anywhere else.
func (s single) mustPrepare(ctx context.Context, query string, args []driver.NamedValue) bool {
	if !s.link.multi || !multi.MayBeSeveral(query, args) {
		return false
	}

	parsed, err := s.link.driverConn.PrepareContext(ctx, query)
	if err != nil { // database/sql gets this error, too
		return true
	}
	agreed := parsed.NumInput() == len(args) && (len(args) == 0 || strings.Count(query, "?") == len(args))
	return parsed.Close() != nil || !agreed
}
