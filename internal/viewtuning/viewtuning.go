// Package viewtuning has the options of an applier that only Waltz's own layers and tests set.
package viewtuning

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Options are the field Internal of applier.Options. The zero value suits every program.
type Options struct {
	// Hosted says that a service or a sink runs the applier. Such a host checks kinds and versions itself, and
	// writes the heartbeats.
	Hosted bool
	// Coverage makes a hosted view record the kinds with locks that it has no rule for. A sink sets it, unless it has a
	// rule for every kind.
	Coverage *viewstate.Coverage
	// SearchStep is the number of transactions after which the search for such kinds stores its progress. Default 1,000,000.
	SearchStep int
	// NoGuards lets a view use any table, and checks no decision. The replay of a verification needs that.
	NoGuards bool
	// Quarantines reports whether an *applier.TransactionError that data has caused is treated like one of
	// applier.Quarantine. It also gets the errors that no handler sees, such as that of a deferred constraint.
	// Partitions may call it concurrently. Default: the policy decides.
	Quarantines func(error) bool
	// Retired is called before an error stops a partition. It reports whether the view was removed on purpose.
	// Run then returns the error, but no stop is logged or stored. Partitions may call it concurrently.
	Retired func(ctx context.Context) bool
	// AnyInARow lets any number of transactions in a row become dead letters. Without it, the eleventh with the
	// same error code stops the view.
	AnyInARow bool

	// LettersEvery is how often an idle partition reads its row in the database. The row shows that somebody has
	// asked for a retry of dead letters, or that the database has lost its last commits. WaitFor relies on a mark
	// that was read at most twice this time ago. Default 1s.
	LettersEvery time.Duration
	// RetryMin and RetryMax limit the pauses before an SQL transaction is tried again. Default 50ms and 10s.
	RetryMin, RetryMax time.Duration
	// StopGrace is how long the current batch may take after Run's context has ended. A statement that is running
	// then gets half a second more. Default 5s.
	StopGrace time.Duration
}
