package reactor

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// catchUp waits until the index has what is committed in the partitions that answer.
func (r *Reactor) catchUp(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for p, end := range r.Log.ReportedHighWaterMarks(asking) {
		if !r.Set.Has(p) {
			continue
		}
		if err := r.waitFor(ctx, p, end); err != nil {
			return err
		}
	}
	return nil
}

// waitFor waits for the view. Every later call of index has the transaction.
func (r *Reactor) waitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	if id == waltz.None {
		return nil
	}
	if err := r.Host.WaitFor(ctx, p, id); err != nil {
		return err
	}
	for waited := &r.byNumber[p].waited; ; {
		old := waited.Load()
		if old >= int64(id) || waited.CompareAndSwap(old, int64(id)) {
			return nil
		}
	}
}

// index calls read with an index that has all that was waited for. A snapshot may lack that,
// although the view has had it. Then a settled task would look open, and a claim missing.
func (r *Reactor) index(ctx context.Context, read func(context.Context, *reaction.Index) error) error {
	want := xslices.Map(r.partitions, func(p *partition) waltz.ID { return waltz.ID(p.waited.Load()) })
	for {
		behind := -1
		err := r.Host.Index(ctx, func(ctx context.Context, x *reaction.Index) error {
			for i, id := range want {
				if x.Mark(r.partitions[i].number) < id {
					behind = i
					return nil
				}
			}
			return read(ctx, x)
		})
		if err != nil || behind < 0 {
			return err
		}
		// The same marks are asked for again, so that a replica with a steady lag gets there.
		if err := r.Host.Confirm(ctx, r.partitions[behind].number, want[behind]); err != nil {
			return err
		}
		if retry.Sleep(ctx, pauseMin) != nil {
			return ctx.Err()
		}
	}
}
