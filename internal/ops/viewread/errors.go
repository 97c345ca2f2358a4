package viewread

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
)

// Errors caused by the caller. Their text may be shown to it, and has no values of rows.
var (
	ErrNoView = errors.New("no such view")
	// ErrQuery means that a column, a value, an order, a limit or a partition does not fit the view.
	ErrQuery = keyset.ErrQuery
	// ErrCursor means that a cursor is damaged, or belongs to another view, filter or order.
	ErrCursor = keyset.ErrCursor
	// ErrTooLarge means that a row exceeds the limit of a page, or that the view has no next page to give.
	ErrTooLarge = keyset.ErrTooLarge
)

// Errors caused by the state of the view. Their text may be shown to the caller, too. Any other
// error comes from the database or the log, and is for the operator.
var (
	// ErrNoVersion means that the database has no active version of the sink or service yet.
	ErrNoVersion = errors.New("no active version")
	// ErrBroken means that a view is [Broken].
	ErrBroken = errors.New("the view is broken")
	// ErrUnfit means that a decision can't depend on the read.
	ErrUnfit = errors.New("not fit for a decision")
	// ErrWrongRows means that no decision can depend on the read until rows that differ from the log are repaired.
	ErrWrongRows = errors.New("the rows are wrong")
	// ErrOtherLog means that a position can't be compared with the marks, which belong to another log.
	ErrOtherLog = errors.New("the view follows another log")
	// ErrStopped means that an error has stopped the view before a position.
	ErrStopped = errors.New("the view has stopped")
	// ErrBehind means that the context ended before the view reached a position. It comes with the context's error.
	ErrBehind = errors.New("the view has not reached the position")
	// ErrSlow means that the database has not answered within [Options.Timeout].
	ErrSlow = errors.New("the read took too long")
)

// ErrClosed is returned after [Reader.Close].
var ErrClosed = errors.New("the reader is closed")

// errReplaced means that a table was dropped or replaced during a read.
var errReplaced = errors.New("the tables were replaced during the read")

// final reports whether an error is one of this package, which a second attempt would only repeat.
func final(err error) bool {
	_, is := errors.AsType[*refusal](err)
	return is || errors.Is(err, ErrQuery) || errors.Is(err, ErrCursor) || errors.Is(err, ErrTooLarge)
}

// refusal is one of the errors above, with a text of its own.
type refusal struct {
	kind error
	text string
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.kind }

func refuse(kind error, format string, args ...any) error {
	return &refusal{kind, fmt.Sprintf(format, args...)}
}
