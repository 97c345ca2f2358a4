package health

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/waltz"
)

// Freshness gives the readers of one sink or service the verdict on its age. Its methods may be called concurrently.
type Freshness struct {
	monitor *Monitor
	source  Source
	isSink  bool
	shared  Captured // nil unless its capturer is another process
	history history
	verdict probe[string]
}

// NewFreshness does no I/O. sink may be nil. Call Close at the end.
func NewFreshness(client *waltz.Client, db, name string, sink Captured) *Freshness {
	f := &Freshness{monitor: NewMonitor(Options{Client: client}), source: Source{DB: db, Only: name}, isSink: sink != nil}
	f.verdict.rest = stillMax
	if sink != nil && sink.Postgres() != "" && !sink.OwnsCapture() {
		f.shared = sink
	}
	return f
}

// Close ends the check that is under way, and waits for it.
func (f *Freshness) Close() { f.monitor.Close() }

// Stale says why the active version may be out of date, or returns "" if no reason is known. The text has no
// addresses and no values. It waits only if it has no recent result, and at most for a second.
func (f *Freshness) Stale(ctx context.Context) string {
	why, err := f.verdict.get(ctx, f.monitor.runner, 0, f.check)
	if errors.Is(err, ErrPending) {
		why, _ = f.verdict.get(ctx, f.monitor.runner, time.Second, f.check)
	}
	return why
}

// check ignores what it can't read, because a gateway needs fewer privileges than waltz status.
func (f *Freshness) check(ctx context.Context) (string, error) {
	in := f.monitor.newInspector(ctx, f.source, &f.history)
	if f.findVersions(ctx, in) == nil {
		f.history.keep(in.Views)
		for _, v := range in.named(f.source.Only) {
			if v.Role == Active {
				in.judge(ctx, v)
			}
			if v.stale != "" {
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

// findVersions spares a sink the search for services, which connects to each of their versions.
func (f *Freshness) findVersions(ctx context.Context, in *inspector) error {
	if !f.isSink {
		return in.database(ctx, nil)
	}
	if err := in.place(ctx, viewdb.Place{Address: f.source.DB}, func(string) bool { return true }); err != nil {
		return err
	}
	return in.others(ctx)
}
