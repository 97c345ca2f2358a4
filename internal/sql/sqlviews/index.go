package sqlviews

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Concurrently returns the form of a CREATE INDEX that does not lock writers out.
func Concurrently(create string) string {
	return strings.Replace(create, "INDEX", "INDEX CONCURRENTLY", 1)
}

// DropIndex returns the statement that removes what a failed build has left.
func DropIndex(name string) string {
	return "DROP INDEX CONCURRENTLY IF EXISTS " + sqldialect.PostgreSQL.Quote(name)
}

// Untimed returns the statements that lift the limits on the time of a transaction and of its statements.
func Untimed(d sqldialect.Dialect) []string {
	return map[sqldialect.Dialect][]string{
		sqldialect.PostgreSQL: {"SELECT set_config(name, '0', true) FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout')"},
		// These last until the connection is closed.
		sqldialect.MySQL: {"SET SESSION sql_big_selects = 1 /*M! , max_statement_time = 0 */ /*!80000 , max_execution_time = 0 */"},
	}[d]
}

// EnsureIndex builds an index within a transaction, unless it exists. Writers may have to wait, so it is for tables
// that nobody reads yet. Unlike a concurrent build, it needs no end of old snapshots, and can lift the time limits.
func EnsureIndex(ctx context.Context, tx sqltable.Conn, d sqldialect.Dialect, table, name, create string) error {
	state, err := sqlcatalog.On(tx, d).Index(ctx, table, name)
	if err != nil || state == sqlcatalog.IndexValid {
		return err
	}

	statements := Untimed(d)
	if state == sqlcatalog.IndexInvalid {
		statements = append(statements, "DROP INDEX "+d.Quote(name))
	}
	return executeIn(ctx, tx, append(statements, create))
}

// queryCanceled is the code for a statement that has reached statement_timeout.
const queryCanceled = "57014"

// TimedOut reports whether PostgreSQL has ended a statement at statement_timeout, lock_timeout or transaction_timeout.
func TimedOut(err error) bool {
	return slices.Contains([]string{queryCanceled, "55P03", "25P04"}, sqltable.SQLState(err))
}

// removeWaitMax is how long [RemoveIndex] waits for the transactions that use a table. Nobody queues behind it.
const removeWaitMax = 5 * time.Second

// RemoveIndex drops an index of a table that others use. If the error is an [ErrInUse], a later call may succeed.
// On PostgreSQL it locks nobody out, and checks the guards in a transaction before.
func RemoveIndex(ctx context.Context, db *sql.DB, d sqldialect.Dialect, table, name string, guards ...Guard) error {
	switch drop := "DROP INDEX " + d.Quote(name); d {
	case sqldialect.SQLite:
		return Briefly(ctx, db, d, []string{drop}, guards...)
	case sqldialect.MySQL:
		return Briefly(ctx, db, d, []string{drop + " ON " + d.Quote(table)}, guards...)
	}
	if err := Require(ctx, sqltable.Standard(db), guards...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, removeWaitMax, ErrInUse)
	defer cancel()
	err := execQualified(ctx, db, DropIndex(name), " EXISTS ", table)
	if TimedOut(err) || err != nil && errors.Is(context.Cause(ctx), ErrInUse) {
		return fmt.Errorf("drop an index of table %s: %w", table, ErrInUse)
	}
	return err
}

// BuildIndex builds an index on PostgreSQL while others write its table, unless a valid index exists.
// create is an ordinary CREATE INDEX. If the error is an [ErrInUse], a later call may succeed.
func BuildIndex(ctx context.Context, h sqltable.Handle, table, name, create string) error {
	catalog := sqlcatalog.On(sqltable.Standard(h), sqldialect.PostgreSQL)
	// The server continues the statement of a process that was killed, and would take a second one
	// for a deadlock. So this looks for the build before it looks at the result.
	phase, err := catalog.IndexBuild(ctx, table)
	if err != nil {
		return err
	}
	if phase != "" {
		return fmt.Errorf("%w: another session is building an index", ErrInUse)
	}
	state, err := catalog.Index(ctx, table, name)
	if err != nil || state == sqlcatalog.IndexValid {
		return err
	}
	if state == sqlcatalog.IndexInvalid {
		if err := execQualified(ctx, h, DropIndex(name), " EXISTS ", table); err != nil {
			return err
		}
	}
	err = execQualified(ctx, h, Concurrently(create), `" ON `, table)
	if err == nil {
		return nil
	}
	if state, _ := catalog.Index(ctx, table, name); state == sqlcatalog.IndexValid {
		return nil // somebody else was faster
	}
	if sqltable.SQLState(err) == queryCanceled {
		if heldUp, _ := catalog.IndexHeldUp(ctx, name); heldUp { // otherwise, err says enough
			return fmt.Errorf("%w: %w", ErrInUse, err)
		}
	}
	return err
}

// execQualified executes a statement that can't be in a transaction. Behind a pooler only transactions have a
// search path, so the name after a keyword gets the schema of a table.
func execQualified(ctx context.Context, h sqltable.Handle, statement, keyword, table string) error {
	const query = `SELECT coalesce((SELECT nspname FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE pg_class.oid = to_regclass($1)), current_schema())`
	quote := sqldialect.PostgreSQL.Quote

	var schema string
	if err := sqltable.Each(ctx, sqltable.Standard(h), query, []any{quote(table)}, []any{&schema}, func() {}); err != nil {
		return err
	}

	_, err := h.ExecContext(ctx, strings.Replace(statement, keyword, keyword+quote(schema)+".", 1))
	return err
}
