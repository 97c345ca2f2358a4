// Package relay completes a ledger's transfers between partitions. A log with one partition does not need it.
package relay

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Run settles transfers until ctx ends. It finds them in the tables, and each step has an idempotency
// key. So every instance may run a relay, and a crash loses nothing.
func Run(ctx context.Context, l *ledger.Ledger, logger *slog.Logger) error {
	var partitions sync.WaitGroup
	for p := range waltz.Partition(l.Log.Partitions()) {
		partitions.Go(func() {
			for ctx.Err() == nil {
				pause := 25 * time.Millisecond // lets the applier's batches grow
				if err := settleFrom(ctx, l, p); err != nil && ctx.Err() == nil {
					logger.Warn("transfers stay in transit, and the relay tries again", "partition", p, "error", err)
					pause = 2 * time.Second
				}
				select {
				case <-time.After(pause):
				case <-ctx.Done():
				}
			}
		})
	}
	partitions.Wait()
	return nil
}

const selectInTransit = `SELECT id, reason, type, booked_on, memo, from_account, to_account, amount_minor, currency
	FROM crossings JOIN entries USING (partition_no, id) JOIN accounts ON account_id = from_account
	WHERE partition_no = $1 AND step < 3 LIMIT 1000`

// settleFrom takes the next step of each transfer from one partition. If there is none, it waits for news.
func settleFrom(ctx context.Context, l *ledger.Ledger, p waltz.Partition) error {
	var inTransit []ledger.Entry
	var mark waltz.ID
	err := l.View.Snapshot(ctx, p, "", func(ctx context.Context, t ledger.Tables, at txcontext.State) (err error) {
		mark = at.Mark
		inTransit, err = t.Select(ctx, func(e *ledger.Entry) []any {
			e.Origin = &ledger.Position{Partition: p}
			return []any{&e.Origin.ID, &e.Reason, &e.Type, &e.BookedOn, &e.Memo, &e.From, &e.To, &e.AmountMinor, &e.Currency}
		}, selectInTransit, p)
		return err
	})
	if err != nil {
		return err
	}
	if len(inTransit) == 0 {
		return l.View.WaitFor(ctx, p, mark+1)
	}

	// A partition that does not answer must not hold up the transfers to the others for long, or in silence.
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	var steps errgroup.Group
	steps.SetLimit(128)
	for _, sent := range inTransit {
		steps.Go(func() error {
			step, err := l.Settle(ctx, sent)
			if err != nil {
				return err
			}
			return l.View.WaitFor(ctx, step.Partition, step.ID)
		})
	}
	return steps.Wait()
}
