package backfill

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/internal/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// guard has the last snapshot of each partition in which the indexes were complete. It is nil until
// the instance relies on them.
type guard = atomic.Pointer[[]guardedPartition]

type guardedPartition struct {
	// floor is the mark at which this instance saw a new index complete. A snapshot that began before
	// the seal has no higher one, and nobody reads entries from it.
	floor waltz.ID
	last  atomic.Pointer[verified]
}

// verified is a state of a partition in which the indexes were complete.
type verified struct {
	mark  waltz.ID
	epoch int64
	at    time.Time
}

// verifiedFor is how long a state counts as verified. An entry gets lost only by a batch, which
// changes the state, or by a restore, which takes longer.
const verifiedFor = time.Second

// rely makes sure that the indexes are complete, and begins to check snapshots.
func (k *Keeper) rely(ctx context.Context) error {
	return k.read(ctx, func(ctx context.Context, v model.View) error {
		r, err := k.Metadata.Read(ctx, v)
		if err != nil {
			return err
		}
		for _, ix := range k.indexes {
			if !r.Complete(ix.recorded) {
				k.fresh = true
				return errLater
			}
		}
		partitions := make([]guardedPartition, k.Partitions)
		for p := range partitions {
			partitions[p].floor = waltz.None - 1
		}
		if k.fresh {
			marks, err := k.marks(ctx, v)
			if err != nil {
				return err
			}
			for p, mark := range marks {
				partitions[p].floor = mark
			}
			if err := k.compareAll(ctx, v, r); err != nil { // another program may have filled them
				return err
			}
		}
		if len(k.indexes) > 0 {
			k.guard.Store(&partitions)
		}
		return nil
	})
}

// marks returns the high-water mark of each partition.
func (k *Keeper) marks(ctx context.Context, v model.View) ([]waltz.ID, error) {
	stored, err := viewstate.On(v.Conn(), v.Dialect).Marks(ctx, viewstate.Service(k.Service))
	marks := make([]waltz.ID, k.Partitions)
	for p := range marks {
		marks[p] = waltz.None
	}
	for _, m := range stored {
		if int(m.Partition) < len(marks) {
			marks[m.Partition] = m.HighWaterMark
		}
	}
	return marks, err
}

// CheckSnapshot returns a *model.Stop if the instance relies on an index that is not complete in a
// snapshot. It asks the database once for each state of a partition.
func (k *Keeper) CheckSnapshot(ctx context.Context, v model.View, p waltz.Partition, at txcontext.State) error {
	partitions := k.guard.Load()
	if partitions == nil {
		return nil
	}
	g := &(*partitions)[p]
	now := time.Now()
	if last := g.last.Load(); last != nil && last.mark == at.Mark && last.epoch == at.Epoch && now.Sub(last.at) < verifiedFor {
		return nil
	}
	if at.Mark <= g.floor {
		return nil
	}
	r, err := k.Metadata.Read(ctx, v)
	if err != nil {
		return err
	}
	for _, ix := range k.indexes {
		if !r.Complete(ix.recorded) {
			const text = "the index %s is no longer complete, because it was removed or rolled back, or the database was restored: if this release is to serve, start it again"
			return &model.Stop{Text: fmt.Sprintf(text, ix), Outdated: true}
		}
	}
	g.last.Store(&verified{at.Mark, at.Epoch, now})
	return nil
}
