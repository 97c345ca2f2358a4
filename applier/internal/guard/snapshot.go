package guard

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/decisive"
	"github.com/waltz-log/waltz/txcontext"
)

// ErrReadOnly explains why the database has refused a statement of a snapshot.
var ErrReadOnly = errors.New("a snapshot is read-only, and the log's locks replace FOR UPDATE: take them with the Builder, and write in a handler")

// Failures tells the errors of a database's snapshots apart.
type Failures struct {
	Fault  func(error) (driver.Fault, bool)
	Write  func(error) bool // the statement would have written or locked rows
	Unsent func(error) bool // the driver has not sent the statement; may be nil
}

// SnapshotError returns the error of a snapshot whose handle has ended. returned is the error of its reader. If the
// reader has made a decision although one of its queries got no answer, the result is the error of that query.
func (g *Guard) SnapshotError(ctx context.Context, returned error, f Failures) error {
	g.mu.Lock()
	failed := g.err
	unanswered := g.unanswered
	g.mu.Unlock()

	if failed != nil && !f.isAnswer(failed) {
		unanswered = failed
	}
	if unanswered != nil && decisive.Marked(ctx) && isDecision(returned) {
		returned = fmt.Errorf("the decision has ignored the error of a query: %w", unanswered)
	}

	if failed != nil && f.Write(failed) && errors.Is(returned, failed) {
		return fmt.Errorf("%w: %w", ErrReadOnly, returned)
	}
	return returned
}

// isAnswer reports whether an error tells about the query's data or tables, as a missing table does.
func (f Failures) isAnswer(err error) bool {
	ended := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	unsent := f.Unsent != nil && f.Unsent(err)
	if ended || unsent || f.Write(err) || errors.Is(err, ErrEscape) {
		return false
	}

	fault, known := f.Fault(err)
	return !known || fault.Class == driver.ClassData || fault.Class == driver.ClassConfiguration
}

// isDecision reports whether a transaction context that returns err commits or declines.
func isDecision(err error) bool {
	return err == nil || txcontext.OutcomeOf(txcontext.Final(err)) == txcontext.Declined
}
