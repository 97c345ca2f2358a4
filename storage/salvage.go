package storage

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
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
	return s.SalvageFrom(ctx, p, 0, 0)
}

// SalvageFrom is Salvage for a partition that may be trimmed. start is its local start according
// to the metadata, and stamp is that of the record before it. The journal may have lost both. The
// replica then begins at start: the records below it do not count as lost, and their IDs are not
// used again. If the journal has lost the stamps before that one, they are 0 in the session map.
func (s *Storage) SalvageFrom(ctx context.Context, p txn.Partition, start txn.ID, stamp txn.SessionID) (Salvaged, error) {
	done, err := s.salvage(ctx, p, start, stamp)
	if err != nil {
		return Salvaged{}, fmt.Errorf("salvage replica of partition %d: %w", p, err)
	}
	return done, nil
}

func (s *Storage) salvage(ctx context.Context, p txn.Partition, start txn.ID, stamp txn.SessionID) (Salvaged, error) {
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
	found := trimmedPart(&r.Now, start, stamp)
	s.mu.Unlock()
	if found.start > 0 {
		if err := s.folder.raiseFormat(); err != nil {
			return Salvaged{}, s.mayFail(err)
		}
	}
	if err := s.onFlusher(ctx, func() error {
		if err := s.flushReplica(r, 0); err != nil {
			return err
		}
		return r.log.SyncAll()
	}); err != nil {
		return Salvaged{}, s.diskError(ctx, err)
	}
	if err := found.survey(ctx, r.log); err != nil {
		return Salvaged{}, s.diskError(ctx, err)
	}
	return s.replace(ctx, r, found)
}

// surveyed says what can be read of a log.
type surveyed struct {
	start   txn.ID // the local start
	last    txn.ID // last record that can be read, or start - 1
	stamps  session.Map
	damaged []*damage.Error // damage up to last
}

// trimmedPart returns what is known of the trimmed part of a closed replica, from its state and
// from the metadata's start and stamp.
func trimmedPart(old *session.ReplicaState, start txn.ID, stamp txn.SessionID) surveyed {
	below := old.Map.Cut(max(old.Start, start) - 1).Clone()
	switch {
	case old.Start > start && len(below) > 0:
		start = old.Start
	case start <= 0:
		return surveyed{last: txn.None}
	case below.StampAt(start-1) != stamp:
		below = session.LostBelow(start-1, stamp)
	}
	return surveyed{start: start, last: start - 1, stamps: below}
}

// survey reads the segments of a log from the local start on.
func (found *surveyed) survey(ctx context.Context, log *segment.Log) error {
	var damaged []*damage.Error
	err := log.Survey(ctx, found.start, func(rec *record.Record) {
		found.stamps = found.stamps.Extend(rec.Stamp, found.last+1)
		found.last = rec.ID
	}, func(d *damage.Error) { damaged = append(damaged, d) })
	for _, d := range damaged {
		if d.First <= found.last {
			found.damaged = append(found.damaged, d)
		}
	}
	return err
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
		Last: found.last, LastStamp: stamp, Committed: found.last, Map: found.stamps, Start: found.start,
	})
	for _, d := range found.damaged {
		if d = state.Untrimmed(d); d != nil {
			state.AddDamage(d)
		}
	}
	state.Retention = r.Retention
	state.NextRetention = r.Retention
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
