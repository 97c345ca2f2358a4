package health

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// Freshness gives the readers of one sink or service the verdict on its age. Its methods may be called concurrently.
type Freshness struct {
	monitor *Monitor
	source  Source
	shared  Captured // nil unless its capturer is another process
	history history
	verdict probe[string]
}

// NewFreshness does no I/O. sink may be nil. Call Close at the end.
func NewFreshness(client *waltz.Client, db, name string, sink Captured) *Freshness {
	f := &Freshness{monitor: NewMonitor(Options{Client: client}), source: Source{DB: db, Only: name}}
	f.verdict.rest = stillMax
	if sink != nil && sink.Postgres() != "" && !sink.OwnsCapture() {
		f.shared = sink
	}
	return f
}

// Close ends the check that is under way, and waits for it.
func (f *Freshness) Close() { f.monitor.Close() }

// Stale says why the active version may be out of date, or returns "" if no reason is known. The text has no
// addresses and no values. It waits for a check as [Monitor.Log] does, and for a second if it has no result.
func (f *Freshness) Stale(ctx context.Context, patience time.Duration) string {
	why, err := f.verdict.get(ctx, f.monitor.runner, patience, f.check)
	if errors.Is(err, ErrPending) {
		why, _ = f.verdict.get(ctx, f.monitor.runner, time.Second, f.check)
	}
	return why
}

// check ignores what it can't read, because a gateway needs fewer privileges than waltz status.
func (f *Freshness) check(ctx context.Context) (string, error) {
	if seen, err := f.monitor.inspect(ctx, f.source, &f.history); err == nil {
		for _, v := range seen.Views {
			if v.Role == Active && v.stale != "" {
				return v.stale, nil
			}
		}
	}
	if f.shared != nil {
		s, err := readSlot(ctx, f.shared)
		if level, _ := s.problem(); level == Bad && cmp.Or(err, s.err) == nil {
			return "its capturer has a problem", nil
		}
	}
	return "", nil
}
