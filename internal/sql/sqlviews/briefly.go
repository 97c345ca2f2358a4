// Package sqlviews changes SQL views, tables and indexes while others use them. A change waits only
// briefly for a reader's transaction, because new readers queue behind it. Sinks, reports and fixed
// names all publish their views with a [Publisher]. The package links no driver.
package sqlviews

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// LockWait is how long a change waits for the readers of a view. New readers queue behind it, so they
// wait as long, and for the change itself.
const LockWait = 400 * time.Millisecond

// ErrInUse means that a change gave way to the transactions of others. It can be tried again.
var ErrInUse = errors.New("another transaction is using the tables or views")

// limitLocks makes PostgreSQL give up before it looks for a deadlock, in which it could end the reader's
// transaction.
const limitLocks = "SELECT set_config('lock_timeout', least(%d, setting::int / 2 + 1)::text, true) FROM pg_settings WHERE name = 'deadlock_timeout';\n"

// Briefly executes statements that lock readers out. If it has to wait for more than [LockWait], the
// error is an [ErrInUse]. The statements use one connection, and are one transaction where the database
// can do that. If a guard is false, the error is [ErrChanged]. New tables are [sqlcatalog.Closed].
func Briefly(ctx context.Context, db *sql.DB, d sqldialect.Dialect, statements []string, guards ...Guard) error {
	switch {
	case len(statements)+len(guards) == 0:
		return nil
	case d == sqldialect.MySQL:
		return brieflyMySQL(ctx, db, statements, guards...)
	case d == sqldialect.PostgreSQL: // statements that are sent together are one transaction
		return brieflyPostgreSQL(ctx, sqltable.Standard(db), sqlcatalog.Closed(d, statements...), guards)
	}
	return Execute(ctx, db, statements, guards...) // readers don't wait on SQLite
}

// Execute is like [Briefly], without a limit on the wait for locks. The caller closes new tables.
func Execute(ctx context.Context, db *sql.DB, statements []string, guards ...Guard) error {
	return sqltable.InTransaction(ctx, db, func(tx sqltable.Conn) error {
		if err := Require(ctx, tx, guards...); err != nil {
			return err
		}
		return executeIn(ctx, tx, statements)
	})
}

func executeIn(ctx context.Context, tx sqltable.Conn, statements []string) error {
	for _, s := range statements {
		if err := tx.Exec(ctx, s); err != nil {
			return fmt.Errorf("%w, in the statement:\n%s", err, s)
		}
	}
	return nil
}

func brieflyPostgreSQL(ctx context.Context, c sqltable.Conn, statements []string, guards []Guard) error {
	err := c.Exec(ctx, fmt.Sprintf(limitLocks, LockWait.Milliseconds())+requirePostgreSQL(guards)+strings.Join(statements, ";\n"))
	if sqltable.SQLState(err) == codeChanged {
		return ErrChanged
	}
	if state := sqltable.SQLState(err); state == "55P03" || state == "40P01" {
		return fmt.Errorf("%w: %w", ErrInUse, err)
	}
	return err
}

func brieflyMySQL(ctx context.Context, db *sql.DB, statements []string, guards ...Guard) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	var id int64
	if err := conn.QueryRowContext(ctx, "SELECT connection_id()").Scan(&id); err != nil {
		return err
	}
	// This limit is in whole seconds, and for each lock. It is for the case that the process dies.
	if _, err := conn.ExecContext(ctx, "SET SESSION lock_wait_timeout = 1"); err != nil {
		return err
	}
	defer func() { // the connection returns to its pool; if this fails, it is broken anyway
		_, _ = conn.ExecContext(ctx, "SET SESSION lock_wait_timeout = DEFAULT")
	}()
	// DDL ends this transaction. Until then, it keeps a proxy from changing the server.
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it does nothing after the commit
	if err := Require(ctx, sqltable.Standard(tx), guards...); err != nil {
		return err
	}
	for _, s := range statements {
		done, watched := make(chan struct{}), make(chan error, 1)
		go func() { watched <- watch(ctx, db, id, done) }()
		_, err := tx.ExecContext(ctx, s)
		close(done)
		if failed := <-watched; err != nil {
			return errors.Join(err, failed)
		}
	}
	return tx.Commit()
}

// watch ends the statement of a connection to MySQL, if it has waited for a lock for [LockWait]. Then
// it returns [ErrInUse]. The time that the statement has worked does not count: one that builds an
// index needs a lock at its end, too.
func watch(ctx context.Context, db *sql.DB, id int64, done <-chan struct{}) error {
	const pause = LockWait / 20
	var since time.Time // when the wait began; zero while the statement works
	for {
		select {
		case <-done:
			return nil
		case <-time.After(pause):
		}
		asked := time.Now()
		var waits bool
		err := db.QueryRowContext(ctx, "SELECT count(*) > 0 FROM information_schema.processlist WHERE id = ? AND state LIKE 'Waiting for%lock'", id).Scan(&waits)
		switch {
		case err != nil:
			return err
		case !waits:
			since = time.Time{}
		case since.IsZero():
			since = asked.Add(-pause)
		case asked.Sub(since) >= LockWait:
			_, err = db.ExecContext(ctx, fmt.Sprint("KILL QUERY ", id))
			return errors.Join(ErrInUse, err)
		}
	}
}
