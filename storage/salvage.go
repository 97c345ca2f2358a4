package storage

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/record"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// Salvaged says what Salvage could save.
type Salvaged struct {
	Promise session.Promise // new state of the replica
	// Lost are the ranges of transactions that can't be read any more. The last range may
	// lie above the new end of the log. Its IDs will be used again for new transactions.
	Lost []*DamagedError
}

// Salvage saves what can still be read of a replica whose journal is damaged. Afterwards
// the replica takes messages again. Use Salvage only if the partition has no other
// replica. Otherwise use Reset, which loses nothing.
//
// The replica gets a new incarnation, which the caller must record in the metadata. Its
// promises are lost, so the caller must make sure that no older session continues. Salvage
// reads the whole log, which can take long. If the replica already takes messages, Salvage
// changes nothing. After a crash, the replica is either unchanged or completely salvaged.
// Errors: [ErrNoReplica], [ErrFull], [ErrClosed], [ErrFailed].
func (s *Storage) Salvage(ctx context.Context, p txn.Partition) (Salvaged, error) {
	done, err := s.salvage(ctx, p)
	if err != nil {
		return Salvaged{}, fmt.Errorf("salvage replica of partition %d: %w", p, err)
	}
	return done, nil
}

func (s *Storage) salvage(ctx context.Context, p txn.Partition) (Salvaged, error) {
	ctx, end, err := s.administer(ctx, p)
	if err != nil {
		return Salvaged{}, err
	}
	defer end()
	s.mu.Lock()
	r, err := s.assignedLocked(p, 0)
	if err != nil || r.ClosedBy == nil {
		defer s.mu.Unlock()
		if err != nil {
			return Salvaged{}, err
		}
		return Salvaged{Promise: r.Now.Promise(), Lost: slices.Clone(r.Damage)}, nil
	}
	s.mu.Unlock()
	if err := s.onFlusher(ctx, func() error {
		if err := s.flushReplica(r, 0); err != nil {
			return err
		}
		return r.log.SyncAll()
	}); err != nil {
		return Salvaged{}, s.diskError(ctx, err)
	}
	found, err := survey(ctx, r.log)
	if err != nil {
		return Salvaged{}, s.diskError(ctx, err)
	}
	return s.replace(ctx, r, found)
}

// surveyed says what can be read of a log.
type surveyed struct {
	last    txn.ID // last record that can be read
	stamps  session.Map
	damaged []*damage.Error // damage up to last
}

// survey reads all segments of a log.
func survey(ctx context.Context, log *segment.Log) (surveyed, error) {
	found := surveyed{last: txn.None}
	var damaged []*damage.Error
	err := log.Survey(ctx, func(rec *record.Record) {
		found.stamps = found.stamps.Extend(rec.Stamp, found.last+1)
		found.last = rec.ID
	}, func(d *damage.Error) { damaged = append(damaged, d) })
	for _, d := range damaged {
		if d.First <= found.last {
			found.damaged = append(found.damaged, d)
		}
	}
	return found, err
}

// replace replaces a closed replica with a new one that has the records that were found.
// The journal gets the end of the old replica and the state of the new one in the same
// group.
func (s *Storage) replace(ctx context.Context, r *replica, found surveyed) (Salvaged, error) {
	s.mu.Lock()
	if err := s.usableLocked(); err != nil {
		s.mu.Unlock()
		return Salvaged{}, err
	}
	old := r.Now
	stamp := found.stamps.StampAt(found.last)
	state := replicas.Checkpointed(session.ReplicaState{
		Partition: old.Partition, Self: session.Identity{Incarnation: session.Incarnation(random()), Start: s.start},
		Promised: max(old.Promised, stamp), Installed: max(old.Installed, stamp),
		Last: found.last, LastStamp: stamp, Committed: found.last, Map: found.stamps,
	})
	for _, d := range found.damaged {
		state.AddDamage(d)
	}
	state.Service, state.NextService = r.Service, r.NextService
	state.Moves, state.Cuts, state.NextCuts = r.Moves+1, r.Cuts+1, r.Cuts+1
	done := Salvaged{Promise: state.Now.Promise(), Lost: slices.Clone(state.Damage)}
	if above := *r.ClosedBy; above.Last > found.last || old.Last > found.last {
		above.First, above.Last = found.last+1, max(above.Last, old.Last)
		done.Lost = append(done.Lost, &above)
	}
	*r.State = *state
	s.enqueueLocked(nil, journal.Entry{Kind: journal.Gone, Partition: old.Partition}, nil)
	wait := s.waitLocked(r, r.Encode())
	s.mu.Unlock()
	if err := wait(ctx); err != nil {
		return Salvaged{}, err
	}
	return done, s.cutNow(ctx, r)
}
