package fill

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/pace"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// slicePace sizes the transactions that batches have to wait for.
func slicePace() pace.Pace { return pace.Pace{Target: 100 * time.Millisecond, Min: 200, Max: 50_000} }

// yieldMax is a little more than the longest pause between two attempts of a writer that waits for
// SQLite.
const yieldMax = 110 * time.Millisecond

// yield lets the batches in after a transaction of some length. SQLite has no queue of writers.
func (f *Filler) yield(ctx context.Context, held time.Duration) error {
	if f.Dialect != sqldialect.SQLite {
		return nil
	}
	return retry.Sleep(ctx, min(held, yieldMax))
}

// writer calls do in a transaction.
type writer func(ctx context.Context, do func(*sql.Tx) error) error

// pooled is like a [writer] on any connection of the pool, with a guard.
func (f *Filler) pooled(ctx context.Context, guard sqlviews.Guard, do func(*sql.Tx) error) error {
	var began time.Time
	err := f.Transaction(ctx, func(tx *sql.Tx) error {
		began = time.Now()
		if err := sqlviews.Require(ctx, sqltable.Standard(tx), guard); err != nil {
			return err
		}
		return do(tx)
	})
	if err != nil {
		return err
	}
	return f.yield(ctx, time.Since(began))
}

// inSlices executes a statement again and again, each time in its own transaction, until it writes
// fewer rows than it may. statement gets how many rows are done, and how many it may write.
func inSlices(ctx context.Context, write writer, statement func(done int64, rows int) string) error {
	p := slicePace()
	for done := int64(0); ; {
		rows := p.Rows()
		var written int64
		err := write(ctx, func(tx *sql.Tx) (err error) {
			began := time.Now()
			written, err = sqltable.Standard(tx).Affected(ctx, statement(done, rows))
			p.Took(time.Since(began))
			return err
		})
		if err != nil || written < int64(rows) {
			return err
		}
		done += written
	}
}

// empty deletes all rows of a table that no batch writes.
func (f *Filler) empty(ctx context.Context, table string, write writer) error {
	name := f.Dialect.Quote(table)
	if f.Dialect != sqldialect.SQLite {
		return write(ctx, func(tx *sql.Tx) error { return sqltable.ExecAll(ctx, sqltable.Standard(tx), "DELETE FROM "+name) })
	}
	return inSlices(ctx, write, func(_ int64, rows int) string {
		return fmt.Sprintf("DELETE FROM %s WHERE _rowid_ IN (SELECT _rowid_ FROM %[1]s LIMIT %d)", name, rows)
	})
}
