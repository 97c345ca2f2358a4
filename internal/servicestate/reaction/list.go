package reaction

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Listed is a task that is set aside, as an operator sees it.
type Listed struct {
	Aside
	// Failure is zero if this database was rebuilt since, or an instance with another database has run the task.
	Failure Failure
}

// List calls each for the tasks of a service that are set aside, until it returns false. It only reads. A view that
// is no service's has none.
func List(ctx context.Context, db *sql.DB, d sqldialect.Dialect, service string, each func(Listed) bool) error {
	x, err := OpenIndex(ctx, sqltable.Standard(db), d, service)
	if err != nil {
		return err
	}
	return x.EachAside(ctx, func(page []Aside) bool {
		failures, _ := x.Failures(ctx, page) // the table may be missing, or closed to this user; the list is right without it
		for _, a := range page {
			if !each(Listed{a, failures[a.Task]}) {
				return false
			}
		}
		return true
	})
}

// TaskPrefix begins the names under which the failures of a service's tasks are stored.
func TaskPrefix(service string) string { return donePrefix + service + ":" }
