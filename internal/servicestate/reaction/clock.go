package reaction

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Clock says when the causes of a partition were committed, by the clock of the instance that has
// written it. Instances write it when the log's clock and theirs disagree. All times are in
// microseconds since 1970. Package applier/service/internal/reacting/timeline explains its use.
type Clock struct {
	Time    int64  `json:"time"`              // shortly before the record was sent
	Stopped bool   `json:"stopped,omitempty"` // the log's clock stands still
	Spans   []Span `json:"spans"`             // in the order of the log
	// Trusted says that Time is right: the writer has counted on from when both clocks agreed.
	Trusted bool `json:"trusted,omitempty"`
}

// Span has the causes after the span before it, up to Last. Each was committed no later than At,
// and no later than its timestamp plus Offset.
type Span struct {
	Last    txn.ID `json:"last"`
	Offset  int64  `json:"offset"`
	At      int64  `json:"at"`
	Doubted bool   `json:"doubted,omitempty"` // their timestamps may be wrong
}

// ClockKey returns the idempotency key of a record with the step Probed or Clocked. seen is the
// last transaction that its writer has seen, and unique tells it from other records.
func ClockKey(service string, step Step, seen txn.ID, unique string) string {
	return fmt.Sprintf("%s%016x:%s", clockKeys(service, step), int64(seen)+1, unique)
}

// IsClock reports whether an idempotency key is that of a service's record with a [Clock].
func IsClock(key, service string) bool {
	return strings.HasPrefix(key, clockPrefix) && strings.HasPrefix(key, clockKeys(service, Clocked))
}

func clockKeys(service string, step Step) string {
	return clockPrefix + service + ":" + string(step) + ":"
}

// LastClock returns the transaction with the last [Clock] of a partition, or None.
func (x *Index) LastClock(ctx context.Context, p txn.Partition) (txn.ID, error) {
	return x.lastID(ctx, p, clockKeys(x.service, Clocked))
}
