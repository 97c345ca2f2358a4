package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// InUseError means that a change gave way to the transactions of others. It can be tried again.
type InUseError struct {
	Names []string // the tables and views that it has to lock
	By    string   // who uses them
	cause error
}

// SQLState returns the code with which PostgreSQL has ended the change, or "".
func (e *InUseError) SQLState() string { return sqltable.SQLState(e.cause) }

func (e *InUseError) Error() string {
	return fmt.Sprintf("can't change %s while in use by %s", strings.Join(e.Names, ", "), e.By)
}

// blocked reports whether a statement did not get a lock: its time was over, it was in a deadlock, or
// [sqlviews.Briefly] has ended it.
func blocked(err error) bool {
	state := sqltable.SQLState(err)
	return errors.Is(err, sqlviews.ErrInUse) || state == "55P03" || state == "40P01" || hasNumber(err, 1205, 1213, 1317)
}

// Refused reports whether the user lacks a privilege.
func Refused(err error) bool { return sqltable.SQLState(err) == "42501" || sqlviews.Denied(err) }

// hasNumber reports whether an error of MySQL has one of some numbers.
func hasNumber(err error, numbers ...uint16) bool {
	e, is := errors.AsType[*mysqldriver.MySQLError](err)
	return is && slices.Contains(numbers, e.Number)
}

// Briefly is [sqlviews.Briefly] for statements that lock some tables. If it gives way, the error is an [*InUseError].
func (r *Registry) Briefly(ctx context.Context, locks, statements []string, guards ...sqlviews.Guard) error {
	return r.InUse(ctx, withDependents(sqlviews.Briefly(ctx, r.DB, r.Dialect, statements, guards...)), locks)
}

// withDependents names the objects that keep PostgreSQL from dropping a table.
func withDependents(err error) error {
	if e, is := errors.AsType[*pgconn.PgError](err); is && e.Code == "2BP01" {
		return sqlviews.Needed("another object", strings.ReplaceAll(e.Detail, "\n", ", "))
	}
	return err
}

// InUse turns the error of a statement that did not get its locks into an [*InUseError].
func (r *Registry) InUse(ctx context.Context, err error, names []string) error {
	if !blocked(err) {
		return err
	}
	if sessions := r.Catalog().LockHolders(ctx, names); len(sessions) > 0 {
		return &InUseError{names, strings.Join(sessions, ", "), err}
	}
	if r.Dialect == sqldialect.MySQL {
		return &InUseError{names, "another transaction (with the privilege PROCESS, this user could see whose)", err}
	}
	return &InUseError{names, "another transaction", err}
}
