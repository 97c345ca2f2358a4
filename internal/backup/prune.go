package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// deletesMax is how many objects are deleted at a time.
const deletesMax = 16

// PruneOptions are the options of [Prune]. The zero value deletes all that it can.
type PruneOptions struct {
	// Keep is how old a checkpoint must be before the objects below it are deleted.
	Keep time.Duration
	// Progress is called with what is done so far. It may be nil.
	Progress func(PruneResult)

	now func() time.Time
}

// PruneResult is what [Prune] has done, also if it has failed.
type PruneResult struct {
	Verified int64 // number of packs that were read
	Deleted  int64 // number of incremental objects
	Kept     int64 // number of incremental objects that remain, without object 0 and those after the head
}

// Prune deletes the incremental objects below a checkpoint, after it has read the packs that have their
// records. Their recovery points go with them. It needs no log, the backup may be in use, and it may
// be killed at any time. Errors can be [ErrNoBackup], [ErrNoPacks], and a [*DamageError].
func Prune(ctx context.Context, s Store, o PruneOptions) (PruneResult, error) {
	if o.now == nil {
		o.now = time.Now
	}
	end, err := roughEnd(ctx, s)
	if err != nil {
		return PruneResult{}, err
	}
	if !end.Packs {
		return PruneResult{}, fmt.Errorf("%w: %s has its transactions only in incremental objects", ErrNoPacks, s)
	}
	p := &pruner{PruneOptions: o, store: s, holes: end.Holes, done: end.start()}
	err = p.run(ctx, &end)
	p.result.Kept = max(0, end.objects-p.done.objects)
	return p.result, err
}

// roughEnd returns the head or the last checkpoint, whichever is later. It reads no incremental object.
func roughEnd(ctx context.Context, s Store) (chainEnd, error) {
	head, err := getHead(ctx, s)
	if err != nil {
		return chainEnd{}, err
	}
	base, count, err := lastCheckpoint(ctx, s, head.Checkpoints)
	end := chainEnd{named(head), base}
	if base != nil && base.objects > end.objects {
		end.position = base.position
	}
	end.checkpoints = count
	return end, err
}

type pruner struct {
	PruneOptions
	store  Store
	holes  hole.List
	done   position // packs are verified up to it
	result PruneResult
}

func (p *pruner) run(ctx context.Context, end *chainEnd) error {
	pruned, err := getPruned(ctx, p.store)
	if err != nil {
		return err
	}
	if pruned != nil && pruned.ClusterKey == end.ClusterKey {
		p.done = pruned.position
		if err := p.deleteBelow(ctx, pruned.objects); err != nil { // a prune may have been killed
			return err
		}
	}
	old := func(c *checkpoint) bool { return p.Keep == 0 || p.now().Sub(c.made.Time()) >= p.Keep }
	goal, err := searchCheckpoints(ctx, p.store, end.checkpoints, old)
	if goal == nil {
		return err
	}
	for n := p.done.checkpoints; n < goal.checkpoints; n++ {
		c, err := getCheckpoint(ctx, p.store, n)
		switch {
		case asDamage(err) != nil: // the next one includes it
			continue
		case err != nil:
			return err
		case c.ClusterKey != end.ClusterKey || c.Partitions != end.Partitions:
			return damage(p.store, checkpointName(n), "is of another log")
		}
		if err := p.advance(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// advance deletes the objects below a checkpoint. Each step is done before the next begins, so a kill
// leaves too much and never too little.
func (p *pruner) advance(ctx context.Context, c *checkpoint) error {
	if c.objects <= p.done.objects {
		return nil
	}
	if err := p.verifyUpTo(ctx, c); err != nil {
		return err
	}
	// An older release reads object 0 before each write. It must refuse this backup, even if it has
	// slept since the backup had its format, and never sees another object of this one.
	if p.done.checkpoints == 0 {
		if err := replace(ctx, p.store, objectName(0), c.firstObject()); err != nil {
			return err
		}
	}
	if err := replace(ctx, p.store, prunedName, c.encode()); err != nil {
		return err
	}
	p.done = c.position
	return p.deleteBelow(ctx, c.objects)
}

// verifyUpTo reads the packs that have the records from the last position to a checkpoint.
func (p *pruner) verifyUpTo(ctx context.Context, c *checkpoint) error {
	a := archive.New(p.store, c.ClusterKey)
	turn := make(chan struct{}, 1)
	return eachPartition(ctx, c.Partitions, packReadsMax, func(ctx context.Context, i txn.Partition) error {
		end := c.Ends[i]
		for k, err := range packsUpTo(ctx, a, p.holes, Range{i, p.done.Ends[i].Last + 1, end.Last}) {
			if err == nil {
				err = verifyPack(ctx, a, k)
			}
			if err != nil {
				return err
			}
			if k.Last == end.Last && (k.LastStamp != end.Stamp || k.LastTime != end.Time) {
				return fmt.Errorf("%w: the packs in %s have another transaction %d of partition %d than the incremental objects",
					ErrOtherHistory, p.store, end.Last, i)
			}
			err := limited(ctx, turn, func() error {
				p.result.Verified++
				p.report()
				return nil
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// deleteBelow deletes the objects from number 1 up to another, which stays.
func (p *pruner) deleteBelow(ctx context.Context, keep int64) error {
	for page, err := range listObjects(ctx, p.store, 0) {
		if err != nil {
			return err
		}
		below, _ := slices.BinarySearch(page, keep)
		err = parallel.Each(ctx, below, deletesMax, func(ctx context.Context, i int) error {
			name := objectName(page[i])
			if err := p.store.Delete(ctx, name); err != nil {
				return fmt.Errorf("delete %s in %s: %w", name, p.store, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
		p.result.Deleted += int64(below)
		p.report()
		if below < len(page) {
			break
		}
	}
	return nil
}

func (p *pruner) report() {
	if p.Progress != nil {
		p.Progress(p.result)
	}
}
