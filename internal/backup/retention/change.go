package retention

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"time"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// Log is a log whose retention can be changed.
type Log struct {
	Metadata metadata.Store
	Cluster  metadata.Cluster
	// Open opens an archive without I/O. A new archive that it can't open is refused.
	Open func(address string) (objectstore.Store, error)
	// Dir is the folder of an embedded log. No server of such a log runs during a change.
	Dir string
	// New says that the log is being created. Only then may it get a limit without an archive.
	New bool
}

// Changed is the result of [Log.Change].
type Changed struct {
	Retention metadata.Retention // as it is now
	Warnings  []string
}

// DiscardWarning is what a user must be told about a log that discards.
const DiscardWarning = "this log has a retention and no archive: old transactions are DELETED for good, " +
	"views can't be rebuilt from the beginning, and services refuse it"

// CheckNew returns the error that Change would return after the log was created. It needs only the
// number of partitions of the cluster, and no metadata.
func (l Log) CheckNew(ctx context.Context, r Request) error {
	l.New = true
	_, err := l.plan(ctx, metadata.Retention{}, r, make([]metadata.PartitionState, l.Cluster.Partitions))
	return err
}

// Change changes the retention. If the request asks for the stored one, Change writes nothing and
// does not look at the archive. Errors can be [ErrInvalid] and [ErrRefused].
func (l Log) Change(ctx context.Context, r Request) (Changed, error) {
	old, version, err := metadata.LoadRetention(ctx, l.Metadata)
	if err != nil || r == (Request{}) {
		return Changed{Retention: old}, err
	}
	states, err := parallel.Collect(ctx, l.Cluster.Partitions, partitionsAtOnce, l.load)
	if err != nil {
		return Changed{}, err
	}
	next, err := l.plan(ctx, old, r, states)
	if err != nil || reflect.DeepEqual(next.Retention, old) {
		return next, err
	}
	if next.Retention.Discard { // an older server would not tell services that the log discards
		if err := metadata.RaiseFormat(ctx, l.Metadata); err != nil {
			return Changed{}, err
		}
	}
	served := l.Dir == "" && version != metadata.Absent
	if served && (next.Retention.Archive != old.Archive || next.Retention.Discard != old.Discard) {
		r.Review = nil // it has been told
		return l.changePaused(ctx, old, version, r)
	}
	if l.Dir == "" {
		if _, err := parallel.Collect(ctx, l.Cluster.Partitions, partitionsAtOnce, l.fence); err != nil {
			return Changed{}, err
		}
	}
	next.Retention, _, err = l.save(ctx, next.Retention, version)
	return next, err
}

// changePaused makes a change that depends on the local starts, while none of them can rise.
func (l Log) changePaused(ctx context.Context, old metadata.Retention, version metadata.Version, r Request) (Changed, error) {
	paused := old
	paused.Bytes = 0
	paused.Age = 0
	paused, version, err := l.save(ctx, paused, version)
	if err != nil {
		return Changed{}, err
	}
	old.Revision = paused.Revision
	var next Changed
	states, err := parallel.Collect(ctx, l.Cluster.Partitions, partitionsAtOnce, l.fence)
	if err == nil {
		next, err = l.plan(ctx, old, r, states)
	}
	if err == nil {
		next.Retention, _, err = l.save(ctx, next.Retention, version)
	}
	if err == nil {
		return next, nil
	}
	if _, _, failed := l.save(ctx, old, version); failed != nil && old.Limited() {
		err = fmt.Errorf("%w. Trimming may be switched off now: set the retention of %s again", err, ShowLimit(old))
	}
	return Changed{}, err
}

// save stores a retention with the next revision.
func (l Log) save(ctx context.Context, r metadata.Retention, version metadata.Version) (metadata.Retention, metadata.Version, error) {
	r.Revision = nextRevision(r)
	version, err := metadata.SaveRetention(ctx, l.Metadata, r, version)
	if errors.Is(err, metadata.ErrVersion) {
		err = refusef("somebody else has just changed the retention: look at it, and try again")
	}
	return r, version, err
}

// nextRevision follows the clock. So a change to an old copy of the metadata is later than the
// changes that the copy has missed.
func nextRevision(r metadata.Retention) int64 { return max(r.Revision+1, time.Now().UnixMicro()) }

// partitionsAtOnce is how many partitions are read or changed at the same time.
const partitionsAtOnce = 32

func (l Log) load(ctx context.Context, p txn.Partition) (metadata.PartitionState, error) {
	state, _, err := metadata.LoadPartition(ctx, l.Metadata, p)
	return state, err
}

// fence claims a session that never opens. The partition's server then opens another one.
func (l Log) fence(ctx context.Context, p txn.Partition) (metadata.PartitionState, error) {
	for {
		state, version, err := metadata.LoadPartition(ctx, l.Metadata, p)
		if err != nil || state.Session == 0 {
			return state, err
		}
		state, _ = state.ClaimRecovery(p, session.Promise{}, rand.N[txn.SessionID](session.DrawMax))
		_, err = metadata.SavePartition(ctx, l.Metadata, p, state, version)
		if !errors.Is(err, metadata.ErrVersion) {
			return state, err
		}
	}
}
