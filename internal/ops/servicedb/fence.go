package servicedb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

// Limit returns the context for one request to a log or a database.
type Limit func(context.Context) (context.Context, context.CancelFunc)

// Fence reads and moves the fence of a service for an operator.
type Fence struct {
	Log      *waltz.Client
	Versions []Version // of the service; at least one
	Limit    Limit
	Status   func(line string) // is told how far a search has come

	Partitions []*PartitionFence // set by Read
}

// PartitionFence has the records of a partition, up to a transaction.
type PartitionFence struct {
	Partition waltz.Partition
	History   *fence.History
	seen      waltz.ID
}

// Read reads the records from the version that is furthest, and the later ones from the log. Call it once.
func (f *Fence) Read(ctx context.Context) error {
	applied := func(v Version) (sum int64) {
		for _, m := range v.Marks {
			if m.LogID == f.Log.LogID() {
				sum += int64(m.HighWaterMark) + 2 // an empty view of this log counts, too
			}
		}
		return sum
	}
	furthest := slices.MaxFunc(f.Versions, func(a, b Version) int { return cmp.Compare(applied(a), applied(b)) })
	if applied(furthest) == 0 {
		return fmt.Errorf("the service %s of this database does not follow the log %s: name its log with --log", safeurl.Show(furthest.Service), f.Log.LogID())
	}
	err := viewdb.With(furthest.Place.Address, func(db viewdb.DB) error {
		for _, m := range furthest.Marks {
			limited, cancel := f.Limit(ctx)
			history, err := (&fence.History{Service: furthest.Service}).Load(limited, db.State(), f.Log, m.Partition)
			cancel()
			if err != nil {
				return err
			}
			f.Partitions = append(f.Partitions, &PartitionFence{m.Partition, history, m.HighWaterMark})
		}
		return nil
	})
	for i := 0; err == nil && i < len(f.Partitions); i++ {
		err = f.catchUp(ctx, f.Partitions[i])
	}
	return err
}

// catchUp reads the records up to the end of the partition.
func (f *Fence) catchUp(ctx context.Context, p *PartitionFence) error {
	limited, cancel := f.Limit(ctx)
	defer cancel()
	end, err := f.Log.HighWaterMark(limited, p.Partition)
	if err != nil {
		return err
	}
	history, err := p.History.Scan(ctx, f.Log, p.Partition, p.seen, end, func(id waltz.ID) {
		f.Status(fmt.Sprintf("searching partition %d: at transaction %d of %d", p.Partition, id, end))
	})
	if err != nil {
		return err
	}
	p.History = history
	p.seen = end
	return nil
}

// Move gives all partitions the last terms that had a number, or for nil the current terms, without some
// indexes. Call [Fence.Read] first. After an error, the same move can be repeated.
func (f *Fence) Move(ctx context.Context, number *int, without []string) error {
	if err := f.checkIndexNames(without); err != nil {
		return err
	}
	terms, err := f.wantedTerms(number)
	if err != nil {
		return err
	}
	terms = f.Partitions[0].History.Without(terms, without)
	for _, p := range f.Partitions {
		if err := f.move(ctx, p, terms); err != nil {
			return fmt.Errorf("move the fence in partition %d: %w; some partitions may have moved, so run the command again", p.Partition, err)
		}
	}
	for i := 0; len(without) > 0 && i < len(f.Versions); i++ {
		limited, cancel := f.Limit(ctx)
		err := RemoveIndexes(limited, &f.Versions[i], without)
		cancel()
		if err != nil {
			return fmt.Errorf("remove the indexes from version %d: %w; the fence has moved, so run the command again", f.Versions[i].Version, err)
		}
	}
	return nil
}

// checkIndexNames returns an error for a name that neither the fence nor the tables have ever had.
func (f *Fence) checkIndexNames(names []string) error {
	var had []string
	for _, v := range f.Versions {
		had = append(had, v.Indexes...)
	}
	for _, p := range f.Partitions {
		for _, e := range p.History.Entries {
			for _, feature := range e.Features {
				had = append(had, fence.IndexName(feature))
			}
		}
	}
	slices.Sort(had)
	for _, name := range names {
		if !slices.Contains(had, name) {
			return usage.Errorf("--without %s: the service has had no such index; it has had %q", safeurl.Show(name), slices.Compact(had))
		}
	}
	return nil
}

// wantedTerms returns the last terms with a number, or for nil the current terms.
func (f *Fence) wantedTerms(number *int) (terms fence.Terms, _ error) {
	if number == nil {
		terms = *f.Partitions[0].History.Current()
		if slices.ContainsFunc(f.Partitions, func(p *PartitionFence) bool { return p.History.Current().Number != terms.Number }) {
			return terms, usage.Errorf("the partitions have different fences: choose one with --to")
		}
		return terms, nil
	}
	had := []int{0}
	for _, p := range f.Partitions {
		for _, e := range p.History.Entries {
			had = append(had, e.Number)
			if e.Number == *number {
				terms = e.Terms
			}
		}
	}
	slices.Sort(had)
	if had = slices.Compact(had); !slices.Contains(had, *number) {
		return terms, usage.Errorf("--to %d: the fence has only been at %v; a release raises it with Options.Fence, when its tables have caught up", *number, had)
	}
	return terms, nil
}

// move appends records until the partition has some terms.
func (f *Fence) move(ctx context.Context, p *PartitionFence, to fence.Terms) error {
	for t := p.History.Current(); t.Number != to.Number || !slices.Equal(t.Features, to.Features); t = p.History.Current() {
		limited, cancel := f.Limit(ctx)
		_, err := f.Log.Append(limited, p.Partition, p.History.Next(to, p.seen))
		cancel()
		_, conflict := errors.AsType[*waltz.LockConflictError](err)
		_, stale := errors.AsType[*waltz.StaleError](err)
		if err != nil && !conflict && !stale {
			return err
		}
		if err := f.catchUp(ctx, p); err != nil {
			return err
		}
	}
	return nil
}
