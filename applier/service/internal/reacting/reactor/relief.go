package reactor

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// relief moves a lane from an owner whose tables lag to a standby whose tables don't. See the package comment.
type relief struct {
	renewed chan struct{} // has a token if the owner should probe its tables
	lagging atomic.Bool   // the owner's running probe is overdue

	probed      int64     // number of the last claim at which the standby has probed its tables
	promptSince time.Time // since when all those probes have succeeded; zero if the last one has failed
}

// watchTables probes the tables after each renewal of the lease, until ctx ends.
func (l *lane) watchTables(ctx context.Context) {
	for {
		select {
		case <-l.relief.renewed:
		case <-ctx.Done():
			return
		}

		end := l.inbox.end()
		began := time.Now()
		limit := l.r.Lease * 3 / 4 // between two renewals
		for !l.tablesReach(ctx, end, limit) && retry.Sleep(ctx, l.r.Lease/16) == nil {
			l.relief.lagging.Store(time.Since(began) >= limit)
		}
		l.relief.lagging.Store(false)
	}
}

// tablesReach reports whether the tables show a transaction within a time limit.
func (l *lane) tablesReach(ctx context.Context, id waltz.ID, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// Confirm alone would keep a connection while it waits.
	return l.r.Host.WaitFor(ctx, l.Partition, id) == nil && l.r.Host.Confirm(ctx, l.Partition, id) == nil
}

// relieve is a standby's step after each claim of an owner whose tables lag.
func (l *lane) relieve(ctx context.Context) error {
	l.relief.probed = l.claim.Number
	switch {
	case !l.tablesReach(ctx, l.claim.ID, l.standbyLease()/4):
		l.relief.promptSince = time.Time{}
	case l.relief.promptSince.IsZero():
		l.relief.promptSince = time.Now()
	case l.mayRelieve():
		return l.takeOver(ctx, true)
	}
	return nil
}

// mayRelieve reports whether the owner's tables still lagged well after the standby's had answered.
func (l *lane) mayRelieve() bool {
	since := l.relief.promptSince
	return !since.IsZero() && l.heard.Sub(since) >= l.standbyLease()/4
}
