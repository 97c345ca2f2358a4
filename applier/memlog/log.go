// Package memlog has a simple log in memory, for tests of views and of the applier. It accepts
// every transaction. If your test needs locks, conflicts or lost answers, use package
// waltz/waltztest, which runs the real log in memory. A program with package [applier/service]
// tests its decisions in a Sandbox.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package memlog

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// Log is a log in memory. All methods may be called concurrently.
type Log struct {
	id        string
	ancestors []waltz.Ancestor

	mu         sync.Mutex
	partitions [][]waltz.Committed
	lies       map[waltz.Partition]waltz.ID // transactions that feeds leave out although they don't say so
	stamp      waltz.Stamp                  // stamp of new transactions
	hasVoids   bool
	held       bool          // feeds deliver nothing
	changed    chan struct{} // closed and replaced when something changes
}

var _ applier.Log = (*Log)(nil)

// New returns an empty log. A view can only be opened with a log that has the same ID as
// the one that it was made from.
func New(id string, partitions int) *Log {
	return &Log{
		id: id, partitions: make([][]waltz.Committed, partitions), stamp: 1,
		lies: make(map[waltz.Partition]waltz.ID), changed: make(chan struct{}),
	}
}

// Append commits transactions and returns the ID of the last one. Feeds deliver them
// in one batch, unless the reader asks for fewer.
func (l *Log) Append(p waltz.Partition, txs ...waltz.Transaction) waltz.ID {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now().UTC().Truncate(time.Microsecond)
	for _, tx := range txs {
		l.hasVoids = l.hasVoids || tx.Header == void.Header
		l.partitions[p] = append(l.partitions[p], waltz.Committed{
			Partition: p, ID: waltz.ID(len(l.partitions[p])), Stamp: l.stamp, Header: tx.Header, Time: now, Key: tx.Key, Data: tx.Data, DataLen: len(tx.Data),
		})
	}
	l.changedLocked()
	return waltz.ID(len(l.partitions[p]) - 1)
}

// LoseEnd removes all transactions of a partition except the first n, as can happen when
// a damaged log is repaired by force. Later transactions get the same IDs again, but
// another stamp. A feed that has delivered a lost one ends.
func (l *Log) LoseEnd(p waltz.Partition, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partitions[p] = l.partitions[p][:n:n]
	l.stamp++
	l.changedLocked()
}

// Restore returns a log with another ID, as waltz restore makes it from a backup of this one. Each
// partition has the transactions up to its cut. Later transactions get a new stamp.
func (l *Log) Restore(id string, cuts ...waltz.ID) *Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := New(id, len(l.partitions))
	r.stamp = l.stamp + 1<<20
	r.hasVoids = l.hasVoids
	for p, cut := range cuts {
		r.partitions[p] = slices.Clone(l.partitions[p][:cut+1])
	}
	for _, a := range append(slices.Clone(l.ancestors), waltz.Ancestor{LogID: l.id, RestoredAt: time.Now(), Cuts: cuts}) {
		a.Cuts = slices.Clone(a.Cuts)
		for p, cut := range cuts {
			a.Cuts[p] = min(a.Cuts[p], cut)
		}
		r.ancestors = append(r.ancestors, a)
	}
	return r
}

// Ancestors implements applier.Descendant.
func (l *Log) Ancestors(context.Context) ([]waltz.Ancestor, error) {
	return slices.Clone(l.ancestors), nil
}

func (l *Log) changedLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// All returns all committed transactions of a partition.
func (l *Log) All(p waltz.Partition) []waltz.Committed {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.partitions[p])
}

// Hold stops all feeds if held is true, and lets them go on if it is false.
func (l *Log) Hold(held bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = held
	l.changedLocked()
}

// LeaveOut makes feeds leave out a transaction, and not count it as omitted. A real log
// never does that.
func (l *Log) LeaveOut(p waltz.Partition, id waltz.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lies[p] = id
}

// VoidSource implements applier.VoidSource. It returns nil while the log has no void record, so
// that a view can start while the feeds are held.
func (l *Log) VoidSource() applier.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasVoids {
		return nil
	}
	return l
}

// LogID implements applier.Log.
func (l *Log) LogID() string { return l.id }

// Partitions implements applier.Log.
func (l *Log) Partitions() int { return len(l.partitions) }

// HighWaterMark implements applier.Log.
func (l *Log) HighWaterMark(_ context.Context, p waltz.Partition) (waltz.ID, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return waltz.ID(len(l.partitions[p]) - 1), nil
}

// Stamp implements applier.Log.
func (l *Log) Stamp(_ context.Context, p waltz.Partition, id waltz.ID) (waltz.Stamp, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if int(id) >= len(l.partitions[p]) {
		return 0, waltz.ErrOutOfRange
	}
	return l.partitions[p][id].Stamp, nil
}

// Subscribe implements applier.Log.
func (l *Log) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := &feed{log: l, ctx: ctx, o: o, at: o.From - 1, stamp: o.Stamp}
	if o.Headers != nil {
		f.wanted = make(map[waltz.Header]bool)
		for _, h := range o.Headers {
			f.wanted[h] = true
		}
	}
	return f, nil
}

type feed struct {
	log    *Log
	ctx    context.Context
	o      waltz.SubscribeOptions
	wanted map[waltz.Header]bool // nil: all
	at     waltz.ID
	stamp  waltz.Stamp // of at, or 0

	diverged bool // the log has lost the transaction at which the feed stands
}

// Next implements driver.Feed.
func (f *feed) Next(ctx context.Context, max int) (waltz.Batch, error) {
	for {
		b, changed := f.take(max)
		if f.diverged {
			return waltz.Batch{}, waltz.ErrDiverged
		}
		if changed == nil {
			return b, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return waltz.Batch{}, ctx.Err()
		case <-f.ctx.Done():
			return waltz.Batch{}, waltz.ErrClosed
		}
	}
}

// Close implements driver.Feed.
func (f *feed) Close() error { return nil }

// take returns the next batch, or a channel that is closed when there may be one. If
// a transaction is not wanted, the batch has only its key.
func (f *feed) take(max int) (waltz.Batch, <-chan struct{}) {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.partitions[f.o.Partition]
	f.diverged = f.stamp != 0 && (int(f.at) >= len(all) || all[f.at].Stamp != f.stamp)
	if f.diverged || l.held || int(f.at)+1 >= len(all) {
		return waltz.Batch{}, l.changed
	}
	b := waltz.Batch{Partition: f.o.Partition, Committed: waltz.ID(len(all) - 1)}
	lie, lies := l.lies[f.o.Partition]
	for _, c := range all[f.at+1:] {
		if max > 0 && len(b.Transactions) == max {
			break
		}
		f.at = c.ID
		if lies && c.ID == lie {
			continue
		}
		if f.wanted == nil || f.wanted[c.Header] {
			b.Transactions = append(b.Transactions, c)
		} else if c.Key != "" || f.o.OmitNone {
			c.Data, c.Skipped = nil, true
			b.Transactions = append(b.Transactions, c)
		} else {
			b.Omitted++
		}
	}
	b.HighWaterMark, b.Stamp = f.at, all[f.at].Stamp
	f.stamp = b.Stamp
	return b, nil
}
