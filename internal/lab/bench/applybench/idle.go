package applybench

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/waltz"
)

// Idle has the latencies of an idle log. For comparison, it also has the time of the
// shortest SQL transaction, which changes one row. The two are measured in turns.
type Idle struct {
	AppliedP50, AppliedP99 time.Duration // from the answer to the append until the transaction is applied
	CommitP50, CommitP99   time.Duration // of one SQL transaction that changes one row
	BeyondP50, BeyondP99   time.Duration // the first minus the second, for each pair
}

// newIdle computes the percentiles of pairs of measurements. It subtracts within each
// pair. A difference of two percentiles would compare measurements that have nothing to
// do with each other.
func newIdle(applied, commits []time.Duration) *Idle {
	beyond := make([]time.Duration, len(applied))
	for i := range applied {
		beyond[i] = applied[i] - commits[i]
	}
	return &Idle{
		bench.Quantile(applied, 50), bench.Quantile(applied, 99), bench.Quantile(commits, 50), bench.Quantile(commits, 99),
		bench.Quantile(beyond, 50), bench.Quantile(beyond, 99),
	}
}

// idle measures how fast a view follows an idle log.
func (b *comparison) idle(ctx context.Context) (figures *Idle, err error) {
	b.Progress("an idle log")
	mark, err := b.Client.HighWaterMark(ctx, 0)
	if err != nil {
		return nil, err
	}
	s := stretch{b.Client, []waltz.ID{mark}, 0}
	put := func(ctx context.Context, i int) (waltz.ID, error) {
		id, err := b.put(ctx, 0, b.Transactions+i, mark+waltz.ID(i))
		return s.shown(0, id), err
	}
	err = bench.WithTables(ctx, b.Database, b.tables, func(address string) error {
		h, err := b.byHand(ctx, address, PerRecord, 1)
		if err != nil {
			return err
		}
		v, err := b.openView(ctx, address, s, PerRecord)
		if err != nil {
			return errors.Join(err, h.close())
		}
		applied, commits, err := bench.Lags(ctx, s, v, b.Idle, put, h.commit)
		figures = newIdle(applied, commits)
		return errors.Join(err, v.Close(), h.close())
	})
	return figures, err
}
