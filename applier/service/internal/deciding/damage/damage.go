// Package damage keeps a service from deciding on tables that are known to be wrong: a verification has recorded
// differences in them, or they have applied a transaction that is void now.
//
// Whoever stores or ends such a fact raises the epochs of the marks. So a decision only compares an epoch.
package damage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// ErrWrong is in the errors of the decisions that are refused.
var ErrWrong = errors.New("the tables are known to be wrong")

// Options describe a service to its [Guard].
type Options struct {
	Service    string
	Partitions int // of the log
	// Epoch returns the epoch of a partition, as the applier knows it.
	Epoch func(waltz.Partition) int64
	// Forgotten reports whether the memory has dropped the rows from before an epoch.
	Forgotten func(p waltz.Partition, epoch int64) bool
	// WithState calls read with the version's database.
	WithState func(read func(viewstate.Store) error) error
}

// Guard refuses decisions. All methods may be called concurrently.
type Guard struct {
	Options
	turn  chan struct{}           // has a token while somebody reads the database
	known []atomic.Pointer[facts] // by partition
}

type facts struct {
	epoch  int64
	tables []string
	voids  []viewstate.UnsettledVoid // that the tables have applied
}

// Open reads what is known.
func Open(ctx context.Context, o Options) (*Guard, error) {
	g := &Guard{Options: o, turn: make(chan struct{}, 1), known: make([]atomic.Pointer[facts], o.Partitions)}
	found, err := g.read(ctx, 0)
	for p := range g.known {
		g.known[p].Store(found)
	}
	return g, err
}

func (g *Guard) read(ctx context.Context, epoch int64) (*facts, error) {
	found := &facts{epoch: epoch}
	err := g.WithState(func(state viewstate.Store) error {
		text, err := state.Metadata(ctx, g.Service)
		if err != nil {
			return err
		}
		record, err := registry.Parse(text)
		if err != nil {
			return err
		}
		found.tables = record.Wrong

		voids, err := state.UnsettledVoids(ctx, viewstate.Service(g.Service))
		found.voids = slices.DeleteFunc(voids, func(u viewstate.UnsettledVoid) bool { return !u.Applied })
		return err
	})
	return found, err
}

// CheckPartition returns an error if a partition has applied a void transaction. It may read the database, so call it
// before a decision takes its snapshot.
func (g *Guard) CheckPartition(ctx context.Context, p waltz.Partition) error {
	if err := g.refresh(ctx, p); err != nil {
		return err
	}

	for _, u := range g.known[p].Load().voids {
		if u.Partition == p {
			return fmt.Errorf("%w: they have applied the transaction %d:%d, which is void now: deploy a higher Version and Fence; "+
				"or repair the rows, and run waltz dead discard --repaired", ErrWrong, p, u.ID)
		}
	}
	return nil
}

func (g *Guard) refresh(ctx context.Context, p waltz.Partition) error {
	if g.Epoch(p) == g.known[p].Load().epoch {
		return nil
	}

	select {
	case g.turn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-g.turn }()

	epoch := g.Epoch(p)
	was := g.known[p].Load()
	refuses := len(was.tables)+len(was.voids) > 0
	if epoch == was.epoch || refuses && !g.Forgotten(p, epoch) {
		return nil
	}

	found, err := g.read(ctx, epoch)
	if err == nil {
		g.known[p].Store(found)
	}
	return err
}

// CheckReads returns an error if a decision has read a wrong table: a row, an index, or an entity whose SQL names it.
func (g *Guard) CheckReads(p waltz.Partition, reads []model.Read) error {
	for _, table := range g.known[p].Load().tables {
		uses := func(r model.Read) bool {
			if r.Of.Table == nil {
				return r.Of.Entity.Names(table)
			}
			return r.Of.Table.Name == table
		}
		if slices.ContainsFunc(reads, uses) {
			return fmt.Errorf("%w: a verification has found differences in the table %s: repair its rows, and verify again; or deploy a higher Version", ErrWrong, table)
		}
	}
	return nil
}
