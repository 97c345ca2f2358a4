package servicedb

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/copies"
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
	// ApplyWait is how long a move waits for the tables to apply the transactions that its check needs.
	ApplyWait time.Duration

	Partitions []*PartitionFence // set by Read
}

// PartitionFence has the records of a partition, up to a transaction.
type PartitionFence struct {
	Partition waltz.Partition
	History   *fence.History
	seen      waltz.ID
}

// furthest returns the version that has most of the log.
func (f *Fence) furthest() (Version, error) {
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
		return furthest, fmt.Errorf("the service %s of this database does not follow the log %s: name its log with --log", safeurl.Show(furthest.Service), f.Log.LogID())
	}
	return furthest, nil
}

// Read reads the records from the version that is furthest, and the later ones from the log. Call it once.
func (f *Fence) Read(ctx context.Context) error {
	furthest, err := f.furthest()
	if err != nil {
		return err
	}
	err = viewdb.With(furthest.Place.Address, func(db viewdb.DB) error {
		for _, m := range furthest.Marks {
			limited, cancel := f.Limit(ctx)
			history, err := (&fence.History{Service: furthest.Service}).Load(limited, db.State(), copies.In(db.State(), furthest.Service, f.Log), m.Partition)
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
