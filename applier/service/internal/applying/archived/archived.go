// Package archived deals with the transactions that only the log's archive has. A [Copier] keeps those that a
// start needs in the database. [Waits] notices when an instance can't decide, because it waits for another one.
// It explains the wait, and does not end it: the archive may be slow, or come back.
//
// Waits asks for a local start only after a read has stalled. So it costs nothing otherwise.
package archived

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// stalledAfter is the time after which a read counts as stalled. A readiness check waits longer.
	stalledAfter = 250 * time.Millisecond
	// lookEvery is how often the tables are asked whether they advance.
	lookEvery = time.Second
	// keptFor is how long a wait counts after it was last seen. It covers the pause between attempts.
	keptFor = 3 * lookEvery
	// warnEvery is how often a wait is logged that lasts.
	warnEvery = time.Minute
)

// Waits knows for what an instance waits. All methods may be called concurrently.
type Waits struct {
	log    *waltz.Client
	logger *slog.Logger

	mu     sync.Mutex
	open   map[need]wait
	warned time.Time
}

// need is a reason to read a partition.
type need struct {
	purpose   string
	partition waltz.Partition
}

type wait struct {
	id   waltz.ID
	seen time.Time
	err  error
}

// New returns the waits of an instance.
func New(log *waltz.Client, logger *slog.Logger) *Waits {
	return &Waits{log: log, logger: logger, open: map[need]wait{}}
}

// Err returns nil, or one of the waits. The error may be shown to anybody.
func (w *Waits) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, one := range w.open {
		if time.Since(one.seen) < keptFor {
			return one.err
		}
	}
	return nil
}

// Fetcher reads transactions without which the instance can't decide.
type Fetcher struct {
	waits   *Waits
	purpose string
}

// To returns a fetcher for a purpose, such as "read its fence".
func (w *Waits) To(purpose string) Fetcher { return Fetcher{w, purpose} }

// Fetch is like [waltz.Client.Fetch].
func (f Fetcher) Fetch(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]waltz.Committed, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	w := f.waits
	n := need{f.purpose, p}
	stop := parallel.Start(ctx, func(reading context.Context) {
		for retry.Sleep(reading, stalledAfter) == nil {
			w.look(reading, n, ids[0])
		}
	})
	all, err := w.log.Fetch(ctx, p, ids)
	stop()
	if err == nil {
		w.end(n, ids[0])
	} else if errors.Is(err, waltz.ErrTrimmed) {
		w.look(ctx, n, ids[0])
	}
	return all, err
}

// Watch notices tables that stay below a local start, until ctx ends.
func (w *Waits) Watch(ctx context.Context, status func() []applier.PartitionStatus) {
	marks := map[waltz.Partition]waltz.ID{}
	for retry.Sleep(ctx, lookEvery) == nil {
		asking, cancel := context.WithTimeout(ctx, lookEvery)
		for _, s := range status() {
			n := need{"catch up", s.Partition}
			before, known := marks[s.Partition]
			marks[s.Partition] = s.HighWaterMark
			switch stalled := known && before == s.HighWaterMark && s.Oldest.IsZero(); {
			case stalled && s.State == applier.StateStarting:
				w.look(asking, n, max(0, s.HighWaterMark)) // a start compares that one with the log
			case stalled && s.State == applier.StateApplying && s.HighWaterMark < s.LogMark:
				w.look(asking, n, s.HighWaterMark+1)
			default:
				w.end(n, waltz.None)
			}
		}
		cancel()
	}
}

// look notes a wait if a transaction is below the local start.
func (w *Waits) look(ctx context.Context, n need, id waltz.ID) {
	b, err := w.log.Bounds(ctx, n.partition)
	if err != nil || id >= b.LocalStart { // the caller reports a log that is away
		return
	}
	text := "to %s, the instance waits for transaction %d of partition %d, which only the log's archive has: check that the log can read its archive"
	if id < b.First {
		text = "to %s, the instance needs transaction %d of partition %d, which was lost with the log's archive"
	}
	err = fmt.Errorf(text, n.purpose, id, n.partition)
	w.mu.Lock()
	w.open[n] = wait{id: id, seen: time.Now(), err: err}
	due := time.Since(w.warned) >= warnEvery
	if due {
		w.warned = time.Now()
	}
	w.mu.Unlock()
	if due {
		w.logger.Warn("the instance is not ready", "reason", err)
	}
}

// end forgets a wait, unless it is for an older transaction than one that was read.
func (w *Waits) end(n need, read waltz.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if read <= w.open[n].id {
		delete(w.open, n)
	}
}
