// Package guard prevents handlers from ending the SQL transaction in which they write,
// and from hiding an error in it. Otherwise the mark could be committed without the data
// (I7).
//
// A handler gets a handle without the methods Commit, Rollback and Begin. Three dangers
// remain, and this package prevents them:
//
//   - The text of a statement ends the SQL transaction.
//   - The handler does not return an error of a statement.
//   - The handle is used after the handler has returned.
//
// MariaDB shows why that is needed. After a duplicate key or a lock timeout, it
// undoes one statement, and the transaction goes on. After a deadlock, it ends the
// transaction, and the next statements are committed one by one. DDL commits the
// transaction.
//
// If a database has a driver for database/sql, the guard lies between the two. The
// driver's connections call [Exec], [Query] and [Prepare], and handlers get a
// [Handle]. So handlers get the usual rows and statements of database/sql, and work
// with all tools for them.
package guard

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// EscapeError means that a handler or a reader has used its handle in a way that is not
// allowed.
type EscapeError struct {
	What string // what it did, and what to do instead
}

func (e *EscapeError) Error() string { return e.What }

// Unwrap returns [ErrEscape].
func (e *EscapeError) Unwrap() error { return ErrEscape }

// ErrEscape is wrapped by every [EscapeError].
var ErrEscape = errors.New("a handler has used its handle in a way that is not allowed")

// Guard watches one handle. It stores the first error, and whether the handle has ended.
// A handler must not use its handle in several goroutines, because that would break the
// order of the log.
type Guard struct {
	Watcher Watcher // may be nil

	// These fields are only for connections of database/sql.
	Text func(query string) error // returns an error for a text that is not allowed, such as [Verb] or [Statement]
	Told func()                   // called after each statement that is not a query; may be nil
	// One means that the connection can execute nothing else while rows are open.
	// Watched means that the driver ends a statement when the statement's context
	// ends.
	One, Watched bool

	mu    sync.Mutex      // needed because database/sql closes rows on another goroutine when their context ends
	ctx   context.Context // context of the last statement
	err   error
	ended bool
	rows  int // number of open rows

	unanswered error // of a call that was refused after err, or of rows that a deadline has cut short
}

// Open returns an error if the handle must not be used any more. Call it before each
// use.
func (g *Guard) Open() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.ended:
		return &EscapeError{"a Tx or Snapshot was used after its function had returned"}
	case g.err != nil:
		g.unanswered = fmt.Errorf("this SQL transaction will be rolled back, because an earlier statement has failed: %w", g.err)
		return g.unanswered
	}
	return nil
}

// Fail stores the first error. It returns err.
func (g *Guard) Fail(err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = err
	}
	return err
}

// Forget lets the handle be used again, if err is its first error. It reports whether that is so.
// The caller must know that the database has undone only the one statement.
func (g *Guard) Forget(err error) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	first := g.err == err //nolint:errorlint // an error that wraps the first one comes from a later statement
	if first {
		g.err = nil
		g.unanswered = nil
	}
	return first
}

// End ends the handle. returned is the error of the handler. If the SQL transaction must
// be rolled back, End returns the reason: the handler's error, together with the first
// error of its statements. The handler may have ignored the latter, or returned only its
// text.
func (g *Guard) End(returned error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended = true
	switch {
	case returned == nil:
		return g.err
	case g.err == nil || errors.Is(returned, g.err):
		return returned
	}
	return errors.Join(returned, g.err)
}

// begins stores the context of the next statement.
func (g *Guard) begins(ctx context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ctx = ctx
}

// over returns the error of the last statement's context, or nil if it has not ended.
func (g *Guard) over() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ctx.Err()
}

// noteDeadline is called when rows are closed. At a deadline, database/sql closes them without an error of the driver.
func (g *Guard) noteDeadline() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.ctx.Err(); g.Watched && errors.Is(err, context.DeadlineExceeded) {
		g.unanswered = err
	}
}

// count adds change to the number of open rows, and returns the result.
func (g *Guard) count(change int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rows += change
	return g.rows
}
