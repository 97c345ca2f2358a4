package backfill

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// guard has the state for checking that the indexes stay complete while an instance reads them.
type guard struct {
	// since is when the instance first saw the indexes complete. Older snapshots are not checked, and nobody reads their
	// entries. A time is needed because a fill does not move the high-water marks.
	since time.Time
	last  []atomic.Pointer[verified] // for each partition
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

// rely makes sure that the indexes are complete, begins to check snapshots, and makes the indexes ready.
func (k *Keeper) rely(ctx context.Context) error {
	return k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) error {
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
		if k.fresh {
			if err := k.checkBuild(r); err != nil {
				return err
			}
			if err := k.compareAll(ctx, v, r); err != nil { // another program may have filled them
				return err
			}
		}
		if len(k.indexes) > 0 {
			k.guard.Store(&guard{time.Now(), make([]atomic.Pointer[verified], k.Partitions)})
		}
		k.state.setReady()
		return nil
	})
}

func (k *Keeper) currentMarks(ctx context.Context) (marks []waltz.ID, err error) {
	err = k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) error {
		marks, err = k.marks(ctx, v)
		return err
	})
	return marks, err
}

// marks returns the high-water mark of each partition.
func (k *Keeper) marks(ctx context.Context, v model.View) ([]waltz.ID, error) {
	stored, err := viewstate.On(v.Conn(), v.Dialect).Marks(ctx, viewstate.Service(k.Service))
	marks := slices.Repeat([]waltz.ID{waltz.None}, k.Partitions)
	for _, m := range stored {
		if int(m.Partition) < len(marks) {
			marks[m.Partition] = m.HighWaterMark
		}
	}
	return marks, err
}

// CheckSnapshot returns a *model.Stop if the instance relies on an index that is not complete in a
// snapshot. It asks the database once for each state of a partition.
func (k *Keeper) CheckSnapshot(ctx context.Context, v model.View, p waltz.Partition, at txcontext.State, began time.Time) error {
	g := k.guard.Load()
	if g == nil || began.Before(g.since) {
		return nil
	}
	if last := g.last[p].Load(); last != nil && last.mark == at.Mark && last.epoch == at.Epoch && began.Sub(last.at) < verifiedFor {
		return nil
	}
	if err := k.Metadata.Inspect(ctx, v, k.requireComplete); err != nil {
		return err
	}
	g.last[p].Store(&verified{at.Mark, at.Epoch, began})
	return nil
}

// ForeseeCheck records the query of [Keeper.CheckSnapshot] in the batch of a view.
func (k *Keeper) ForeseeCheck(ctx context.Context, v model.View) {
	if k.guard.Load() != nil {
		_, _ = viewstate.On(v.Conn(), v.Dialect).Metadata(ctx, k.Service) // recording can't fail
	}
}

func (k *Keeper) requireComplete(r *registry.Record) error {
	for _, ix := range k.indexes {
		if !r.Complete(ix.recorded) {
			const text = "the index %s is no longer complete, because it was removed or rolled back, or the database was restored: " +
				"after a rollback, keep this release stopped, or deploy it with a higher Options.Fence; after a restore, start it again; " +
				"if a dump is being loaded: " + viewstate.DumpRemedy
			return &model.Stop{Text: fmt.Sprintf(text, ix), Outdated: true}
		}
	}
	return nil
}
