package reactor

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// watchTables probes the tables after each renewal of the lease, until ctx ends. A probe
// times out between two renewals, so that the second one reports it.
func (l *lane) watchTables(ctx context.Context) {
	for {
		select {
		case <-l.renewed:
		case <-ctx.Done():
			return
		}

		end := l.inbox.end()
		for !l.tablesReach(ctx, end, l.r.Lease*3/4) && retry.Sleep(ctx, l.r.Lease/16) == nil {
			l.lagging.Store(true)
		}
		l.lagging.Store(false)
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
	l.probed = l.claim.Number
	switch {
	case !l.tablesReach(ctx, l.claim.ID, l.standbyLease()/4):
		l.promptSince = time.Time{}
	case l.promptSince.IsZero():
		l.promptSince = time.Now()
	case l.mayRelieve():
		return l.takeOver(ctx, true)
	}
	return nil
}

// mayRelieve reports whether the owner's tables still lagged well after the standby's had answered.
func (l *lane) mayRelieve() bool {
	since := l.promptSince
	return !since.IsZero() && l.heard.Sub(since) >= l.standbyLease()/4
}
