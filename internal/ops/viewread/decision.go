package viewread

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/viewfit"
)

// unfit returns why no decision can depend on a read, as far as the database tells, or "".
func unfit(res *result) string {
	switch e := res.entry; {
	case res.head.source.Captured:
		return "its rows come from a captured database, whose writers take no locks in the log"
	case res.page.State != Complete:
		return fmt.Sprintf("it is %s: %s", res.page.State, res.page.Reason)
	case e.clock:
		return "it reads the present time, so its rows change without a transaction: read the times, and compare them yourself"
	case e.outside != "":
		return "it " + e.outside + ", so its marks may not say all about its rows: read tables or a materialized view"
	case res.merged:
		return "several partitions have added to one of these rows, and a lock protects only one: append all that changes a row to the same partition"
	}
	return ""
}

// fitFor is how long the log's word on a stamp is taken. If the log loses its end meanwhile, it refuses
// an append with that stamp.
const fitFor = time.Second

// fit checks that the marks of a view are positions in a log.
type fit struct {
	log applier.Log

	mu       sync.Mutex
	verified map[txn.Partition]verdict
}

// verdict says that the log had the transaction at a mark with a stamp.
type verdict struct {
	logID string
	stamp int64
	mark  txn.ID
	at    time.Time
}

// check returns an error of some kind unless the log has each transaction that the view has. That can be so
// for a view of an ancestor.
func (f *fit) check(ctx context.Context, h *head, kind error) error {
	if f.log == nil {
		return refuse(kind, "there is no log to compare the marks of %s with", h.source.title())
	}
	for _, m := range h.marks {
		if m == nil {
			continue
		}
		f.mu.Lock()
		last := f.verified[m.Partition]
		f.mu.Unlock()
		// Within a store session, the log only grows. An ancestor has ended, so more of it may be too much.
		grows := m.LogID == f.log.LogID() && m.Stamp > 0
		if last.logID == m.LogID && last.stamp == m.Stamp && (grows || last.mark == m.HighWaterMark) && time.Since(last.at) < fitFor {
			continue
		}
		asked := time.Now()
		switch _, err := applier.Fits(ctx, f.log, viewfit.Row(m)); viewfit.Of(err) {
		case viewfit.Fits:
		case viewfit.OtherLog:
			return refuse(kind, "%s was made from the log %s, and this is the log %s", h.source.title(), m.LogID, f.log.LogID())
		case viewfit.Ahead:
			return refuse(kind, "%s has transactions in partition %d that the log has lost, as after a restore: build a new version", h.source.title(), m.Partition)
		case viewfit.Trimmed:
			return refuse(kind, "the log has discarded transactions in partition %d that %s still lacks", m.Partition, h.source.title())
		default:
			return fmt.Errorf("compare the marks of %s with the log: %w", h.source.title(), err)
		}
		f.mu.Lock()
		f.verified[m.Partition] = verdict{m.LogID, m.Stamp, m.HighWaterMark, asked}
		f.mu.Unlock()
	}
	return nil
}
