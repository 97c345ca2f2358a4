package retention

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
)

// Reason says what keeps a local start from rising. The values are labels of a metric.
type Reason string

// The reasons.
const (
	ArchiveBehind      Reason = "archive_behind"      // the archive does not list the next pack yet
	ArchiveUnreachable Reason = "archive_unreachable" // its store fails
	ArchiveDamaged     Reason = "archive_damaged"     // a pack or an entry is known to be damaged
	ArchiveDiffers     Reason = "archive_differs"     // the next pack has another history
	Cluster            Reason = "cluster"             // the metadata or the storage nodes fail
	Held               Reason = "held"                // the program that embeds the log still needs the transactions
)

// Reasons returns all reasons.
func Reasons() []Reason {
	return []Reason{ArchiveBehind, ArchiveUnreachable, ArchiveDamaged, ArchiveDiffers, Cluster, Held}
}

// waitError is an error with its Reason.
type waitError struct {
	reason Reason
	err    error
}

func (e *waitError) Error() string { return e.err.Error() }

func (e *waitError) Unwrap() error { return e.err }

// reasonOf returns the reason of an error that is not nil.
func reasonOf(err error) Reason {
	if e, is := errors.AsType[*waitError](err); is {
		return e.reason
	}
	return Cluster
}

// archiveError adds the reason to an error of an archive.
func archiveError(err error) error {
	if archive.IsDamage(err) {
		return &waitError{ArchiveDamaged, err}
	}
	return &waitError{ArchiveUnreachable, err}
}

// warnEvery is how often a warning with the same reason is logged. Usually all partitions have it.
const warnEvery = time.Minute

// failures counts failures by their reason, and logs some. Its methods may be called concurrently.
type failures struct {
	logger  *slog.Logger
	message string

	mu     sync.Mutex
	counts map[Reason]uint64
	warned map[Reason]time.Time
}

func newFailures(logger *slog.Logger, message string) *failures {
	return &failures{logger: logger, message: message, counts: map[Reason]uint64{}, warned: map[Reason]time.Time{}}
}

func (f *failures) add(err error, attributes ...any) {
	reason := reasonOf(err)
	f.mu.Lock()
	f.counts[reason]++
	last, warned := f.warned[reason]
	due := !warned || time.Since(last) >= warnEvery
	if due {
		f.warned[reason] = time.Now()
	}
	f.mu.Unlock()
	if due {
		f.logger.Warn(f.message, append(attributes, "reason", reason, "error", err.Error())...)
	}
}

// ArchiveFailures counts how often an archive has failed.
type ArchiveFailures struct {
	Unreachable uint64
	Damaged     uint64 // also if it has another history
}

func (f *failures) ofArchive() ArchiveFailures {
	f.mu.Lock()
	defer f.mu.Unlock()
	return ArchiveFailures{Unreachable: f.counts[ArchiveUnreachable], Damaged: f.counts[ArchiveDamaged] + f.counts[ArchiveDiffers]}
}
