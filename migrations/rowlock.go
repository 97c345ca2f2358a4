package migrations

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

const (
	// lockLease is how long other processes wait for the lock of a process that has
	// died. A living process extends it during a long migration.
	lockLease = 10 * time.Second
	// lockTimeout is how long a process waits for the lock.
	lockTimeout = 5 * time.Minute
	// lockRetry is the time between two attempts to take the lock.
	lockRetry = 50 * time.Millisecond
	// unlockTimeout limits what is done after the caller's context has ended.
	unlockTimeout = 5 * time.Second
)

// errLockLost means that this process did not extend its lease in time, and another
// one has taken the lock.
var errLockLost = errors.New("another instance has taken the lock " + LockTable + ", because this one did not extend its lease in time")

// rowLock is a lock that consists of a row with a lease. goose's own table locks are
// not used, for these reasons:
//
//   - The one for MySQL compares times in the session's time zone. So a process with
//     another time_zone can take a lock that is in use.
//   - If the user has no right to write to the lock's table, goose tries for minutes.
//   - A migration goes on after another process has taken its lock.
//   - There is none for SQLite.
type rowLock struct {
	db      *sql.DB
	dialect sqldialect.Dialect
	sql     lockSQL
	owner   string
	lease   time.Duration
	ready   bool // the table and the row exist
}

func newRowLock(db *sql.DB, d Dialect, lease time.Duration) *rowLock {
	host, _ := os.Hostname() // only for people, so an error does not matter
	return &rowLock{db: db, dialect: sqldialect.Of(d), sql: locks[d], owner: fmt.Sprintf("%.100s/%d/%s", host, os.Getpid(), rand.Text()), lease: lease}
}

// while takes the lock, calls do and releases the lock. If the lock is lost, do's
// context ends.
func (l *rowLock) while(ctx context.Context, do func(context.Context) error) error {
	if err := l.lock(ctx); err != nil {
		return fmt.Errorf("migrations: wait for %s: %w", LockTable, err)
	}
	held, cancel := context.WithCancelCause(ctx)
	var keeper sync.WaitGroup
	keeper.Go(func() { l.extendLease(held, cancel) })
	err := do(held)
	if errors.Is(context.Cause(held), errLockLost) {
		err = errors.Join(err, errLockLost)
	}
	cancel(nil)
	keeper.Wait()
	if unlock := l.unlock(ctx); unlock != nil {
		err = errors.Join(err, fmt.Errorf("migrations: release %s: %w", LockTable, unlock))
	}
	return err
}

// lock takes the lock. If it is in use, it waits.
func (l *rowLock) lock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	var failing time.Time // when the first of the current errors came; zero if the last attempt had none
	var last error
	for {
		got, err := l.try(ctx)
		switch {
		case got:
			return nil
		case err == nil:
			failing = time.Time{}
			last = nil
		case ctx.Err() != nil:
		case failing.IsZero():
			failing, last = time.Now(), err
		case time.Since(failing) > l.sql.patience:
			return err
		default:
			last = err
		}
		if retry.Sleep(ctx, lockRetry) != nil {
			return errors.Join(ctx.Err(), last, l.ownerError(ctx))
		}
	}
}

// try takes the lock if it is free.
func (l *rowLock) try(ctx context.Context) (bool, error) {
	if !l.ready {
		if err := l.prepare(ctx); err != nil {
			return false, fmt.Errorf("create: %w", err)
		}
		l.ready = true
	}
	return l.swap(ctx, l.sql.take, l.owner, l.lease.Microseconds(), l.owner)
}

// prepare creates the table and its row, if they are missing. It looks first, because CREATE TABLE
// IF NOT EXISTS needs the privilege to create tables even if the table exists.
func (l *rowLock) prepare(ctx context.Context) error {
	catalog := sqlcatalog.On(sqltable.Standard(l.db), l.dialect)
	existing, create := catalog.Relations(ctx)
	if !slices.Contains(existing, sqlcatalog.Relation{Name: LockTable}) {
		create = catalog.Create(ctx, l.sql.create)
	}
	if _, err := l.db.ExecContext(ctx, l.sql.seed); err != nil {
		return cmp.Or(create, err)
	}
	return nil
}

// swap executes a compare-and-set, and reports whether it has changed the row.
func (l *rowLock) swap(ctx context.Context, statement string, args ...any) (bool, error) {
	n, err := sqltable.Standard(l.db).Affected(ctx, statement, args...)
	return n == 1, err
}

// ownerError returns an error that says who has the lock, or nil if that is not known.
func (l *rowLock) ownerError(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
	defer cancel()
	var owner string
	if err := l.db.QueryRowContext(ctx, holder).Scan(&owner); err != nil || owner == "" {
		return nil
	}
	return fmt.Errorf("held by %s", owner)
}

// extendLease extends the lease until the context ends. It goes on after an error, because
// the migration may be using the only connection or have locked the file. It calls
// lost when another process has the lock.
func (l *rowLock) extendLease(ctx context.Context, lost context.CancelCauseFunc) {
	ticks := time.NewTicker(l.lease / 4)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
		}
		if mine, err := l.swap(ctx, l.sql.renew, l.lease.Microseconds(), l.owner); err == nil && !mine {
			lost(errLockLost)
			return
		}
	}
}

// unlock releases the lock, unless another process has taken it.
func (l *rowLock) unlock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
	defer cancel()
	_, err := l.swap(ctx, l.sql.free, l.owner)
	return err
}
