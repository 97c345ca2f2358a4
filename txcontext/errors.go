package txcontext

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/waltz"
)

// Errors that a run can end with.
var (
	// ErrClosed means that the runner was shut down.
	ErrClosed = errors.New("transaction context runner is closed")
	// ErrAttempts is the cause of an [ExpiredError] if all attempts were used up.
	ErrAttempts = errors.New("no attempts left")
	// ErrNothingPut means that Execute returned nil but did not call [Builder.Put].
	ErrNothingPut = errors.New("execute returned without a transaction: call Put, or return Decline(reason)")
	// ErrNoLock means that Execute has made a query, and has taken no lock for read or write. See [Unguarded].
	ErrNoLock = errors.New("a lock is missing")
	// ErrKeyReused means that nothing was committed, because the idempotency key belongs to another request, or to
	// another program.
	ErrKeyReused = errors.New("this Idempotency-Key was used for a request with another body")
	// ErrVoid means that the request has committed a transaction before, which was then declared void or discarded.
	// To commit the request again, use a new key.
	ErrVoid = errors.New("the transaction of this Idempotency-Key is void")
	// ErrUnfit means that nothing was committed, because a column of the view refuses a value of the event.
	ErrUnfit = errors.New("it does not fit the tables")

	errSecondPut = errors.New("execute has called Put twice, but a context commits one transaction: put one event that has both changes")

	// ErrSchemaChanged is the error of a snapshot if a migration has changed a table that it has read. The results of
	// its queries may be wrong, so read again. A run does that by itself.
	ErrSchemaChanged = errors.New("a migration has changed a table while it was in use")
)

// Outcome says what a caller needs to know about its request. [OutcomeOf] returns it.
type Outcome int

// The outcomes. Answers in package applier/serve turns the error of a run into an HTTP status. Answer an
// unknown outcome with 503 only if the request has a key: proxies repeat such a request, so it could commit twice.
const (
	// Committed means that the transaction is in the log.
	Committed Outcome = iota
	// Declined means that Execute declined. errors.Is and errors.As find the reason in the
	// error.
	Declined
	// NotDone means that nothing was committed, for another reason. The request can be
	// repeated.
	NotDone
	// Unknown means that the transaction may be committed. If the request has a key, repeat it
	// with the same key to find out.
	Unknown
)

func (o Outcome) String() string {
	switch o {
	case Committed:
		return "committed"
	case Declined:
		return "declined"
	case Unknown:
		return "unknown"
	}
	return "not done"
}

// OutcomeOf returns the outcome of a run that ended with err.
func OutcomeOf(err error) Outcome {
	_, behind := errors.AsType[*NotAppliedError](err)
	_, declined := errors.AsType[*DeclinedError](err)
	_, unknown := errors.AsType[*waltz.UnknownError](err)
	switch {
	case err == nil || behind:
		return Committed
	case declined:
		return Declined
	case unknown:
		return Unknown
	}
	return NotDone
}

// DeclinedError means that Execute declined. errors.Is and errors.As find the reason
// in it.
type DeclinedError struct {
	Partition waltz.Partition
	// Mark is the high-water mark of the snapshot that Execute read.
	Mark   waltz.ID
	Reason error
}

func (e *DeclinedError) Error() string {
	if e.Mark == waltz.None {
		return fmt.Sprintf("declined in partition %d, whose view is still empty: %v", e.Partition, e.Reason)
	}
	return fmt.Sprintf("declined in partition %d at transaction %d: %v", e.Partition, e.Mark, e.Reason)
}

// Unwrap returns the reason.
func (e *DeclinedError) Unwrap() error { return e.Reason }

// IncompleteError means that the view lacks transactions of the log, because they are
// dead letters or wait behind one. A decision on such a view could be wrong, so
// nothing was committed. Contexts of other partitions go on.
type IncompleteError struct {
	Partition waltz.Partition
	Mark      waltz.ID // high-water mark of the snapshot
	Open      int      // number of missing transactions up to Mark
	// AppliedVoid means that the view instead has a transaction too many: it has applied transaction Mark, which has
	// become void since. A rebuild or a passing verification ends that.
	AppliedVoid bool
}

func (e *IncompleteError) Error() string {
	if e.AppliedVoid {
		return fmt.Sprintf("the view has applied transaction %d of partition %d, which is void now, so a decision on it could be wrong: rebuild the view, or repair its rows and verify it", e.Mark, e.Partition)
	}
	return fmt.Sprintf("the view lacks %d transactions of partition %d up to transaction %d, so a decision on it could be wrong; find them with \"waltz dead list\", correct the handler, and retry them with \"waltz dead retry\" (or discard them)",
		e.Open, e.Partition, e.Mark)
}

// ExpiredError means that a run had no attempts or no time left. Nothing was committed.
// The error wraps ErrAttempts or the context's error, and also the last refusal of the log,
// if there was one.
type ExpiredError struct {
	Partition waltz.Partition
	Attempts  int
	Cause     error // ErrAttempts, or why the context ended
	Last      error // the last lock conflict or stale answer, or nil
}

func (e *ExpiredError) Error() string {
	if e.Last == nil {
		return fmt.Sprintf("nothing was committed in partition %d after %d attempts: %v", e.Partition, e.Attempts, e.Cause)
	}
	return fmt.Sprintf("nothing was committed in partition %d after %d attempts: %v; last answer of the log: %v", e.Partition, e.Attempts, e.Cause, e.Last)
}

// Unwrap returns the cause and the last answer.
func (e *ExpiredError) Unwrap() []error {
	if e.Last == nil {
		return []error{e.Cause}
	}
	return []error{e.Cause, e.Last}
}

// NotAppliedError means that the transaction is committed, but the context ended
// before the view showed it. Only runs with [WaitApplied] return it. The result has
// the transaction's ID.
type NotAppliedError struct {
	Partition waltz.Partition
	ID        waltz.ID
	Err       error // the error of the view
}

func (e *NotAppliedError) Error() string {
	return fmt.Sprintf("transaction %d of partition %d is committed, but the view does not show it yet: %v", e.ID, e.Partition, e.Err)
}

// Unwrap returns the error of the view.
func (e *NotAppliedError) Unwrap() error { return e.Err }

// Decline returns the error with which Execute ends the run without a transaction.
// reason says why, for example that there is not enough money. The run ends with a
// [*DeclinedError] that wraps it.
func Decline(reason error) error {
	if reason == nil {
		reason = errors.New("no reason given")
	}
	return &decline{reason}
}

// Final returns an error of Execute as a run would end with it: one of [Decline] becomes a [*DeclinedError]. It is for
// code that calls such a function itself.
func Final(err error) error {
	if d, is := errors.AsType[*decline](err); is && !known(err) {
		return &DeclinedError{Mark: waltz.None, Reason: d.reason}
	}
	return err
}

type decline struct{ reason error }

func (d *decline) Error() string { return "declined: " + d.reason.Error() }
func (d *decline) Unwrap() error { return d.reason }

// Again returns the error with which Execute gives up an execution, because it has to wait for
// something in its own process. The runner closes the snapshot, calls wait, and executes again. The
// execution does not count as an attempt.
func Again(wait func(ctx context.Context) error) error { return &again{wait} }

type again struct{ wait func(context.Context) error }

func (a *again) Wait(ctx context.Context) error { return a.wait(ctx) }

func (*again) Error() string {
	return "the decision has to wait: return this error, and the function is called again"
}
