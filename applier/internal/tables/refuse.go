package tables

import (
	"cmp"
	"context"
	"database/sql"
	"log/slog"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// RefuseNew returns a problem of the database if the view is new there. If any version of the view has
// a high-water mark, or may have one, RefuseNew only warns, so that the view keeps starting.
func RefuseNew(ctx context.Context, db *sql.DB, d sqldialect.Dialect, o applier.Options, problem error) error {
	if isNew(ctx, db, d, o.Name) {
		return problem
	}
	Warn(o, "the view starts, but its database is not safe for it", "problem", problem)
	return nil
}

// isNew reports whether a view has certainly applied no transaction. Waltz's tables need not exist yet.
func isNew(ctx context.Context, db *sql.DB, d sqldialect.Dialect, name string) bool {
	const countMarks = "SELECT count(*) FROM waltz_high_water_marks WHERE name = ? AND high_water_mark >= 0"
	var marks int
	if err := db.QueryRowContext(ctx, d.Placeholders(countMarks), name).Scan(&marks); err == nil {
		return marks == 0
	}

	exists, err := sqlcatalog.On(sqltable.Standard(db), d).Exists(ctx, "waltz_high_water_marks")
	return err == nil && !exists
}

// Warn logs a warning about a view.
func Warn(o applier.Options, message string, args ...any) {
	cmp.Or(o.Logger, slog.Default()).With("view", o.Name).Warn(message, args...)
}
