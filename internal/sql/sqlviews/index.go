package sqlviews

import (
	"context"
	"fmt"
	"strings"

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

// queryCanceled is the code for a statement that has reached statement_timeout.
const queryCanceled = "57014"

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
		if _, err := h.ExecContext(ctx, DropIndex(name)); err != nil {
			return err
		}
	}
	_, err = h.ExecContext(ctx, Concurrently(create))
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
