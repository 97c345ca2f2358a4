package storage

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
)

// Reset says which replica to reset.
type Reset struct {
	Partition txn.Partition
	// Incarnation is the incarnation that the caller wants to reset. So a repeated call
	// does not reset the replica twice. Zero means any incarnation.
	Incarnation session.Incarnation
	// Keep keeps the records from the local start up to the first damage. Then less
	// has to be copied from other replicas.
	Keep bool
}

// ResetDone says what Reset did.
type ResetDone struct {
	Replica session.Identity // its new identity
	Last    txn.ID           // last record that was kept, or [txn.None]
}

// Reset makes a new replica of a replica that may have forgotten what it has promised or
// acknowledged. This happens if its journal was damaged, or if its disk was restored from
// a copy. The replica gets a new incarnation, which is durable when Reset returns. From
// then on it counts as absent, like a replica on a new disk, until a session has copied the
// log to it and recorded it in the metadata.
//
// Do not reset a replica if the other replicas of the partition are not a majority. It may
// have the only copy of some transactions.
//
// After a crash, the replica is either unchanged or completely reset. If ctx ends first,
// the caller does not know which. Errors: [ErrNoReplica], [ErrOtherIncarnation],
// [ErrFull], [ErrClosed], [ErrFailed].
//
// # What Keep may keep
//
// Before a session uses the replica again, it compares the replica's session map
// ([session.Map]) with the chosen log. It cuts the records that differ and copies those that
// are missing. Nothing in the replica counts before that. So the replica may keep any
// records that its session map describes correctly.
//
// An ID and a stamp together name one record. So Reset keeps records as long as each
// record is undamaged and has the stamp that the session map says. It stops before the
// first record that may be damaged, in segments or in the journal. If the state of the
// replica was lost, it keeps nothing.
//
// After the reset, the replica has no installed session and knows no committed transaction,
// so a session may cut everything. The replica keeps its promise, if the promise is known,
// and still refuses older sessions (I3).
//
// A trimmed replica that keeps records also keeps its local start, and no session may cut below
// that. If it keeps no record, it begins at 0 again, like a new replica.
//
// All this is true only if no session number is given out twice. If the metadata was also
// restored from an older copy, this is not certain. Then do not use Keep.
func (s *Storage) Reset(ctx context.Context, m Reset) (ResetDone, error) {
	done, err := s.resetReplica(ctx, m)
	if err != nil {
		return ResetDone{}, fmt.Errorf("reset replica of partition %d: %w", m.Partition, err)
	}
	return done, nil
}

func (s *Storage) resetReplica(ctx context.Context, m Reset) (ResetDone, error) {
	ctx, end, err := s.administer(ctx, m.Partition)
	if err != nil {
		return ResetDone{}, err
	}
	defer end()
	s.mu.Lock()
	r, err := s.assignedLocked(m.Partition, m.Incarnation)
	s.mu.Unlock()
	if err != nil {
		return ResetDone{}, err
	}
	return s.reset(ctx, r, m.Keep)
}

// reset does the work of Reset. The caller has called administer.
func (s *Storage) reset(ctx context.Context, r *replica, keep bool) (ResetDone, error) {
	for {
		k := kept{last: txn.None}
		if keep {
			var err error
			if k, err = s.keep(ctx, r); err != nil {
				return ResetDone{}, err
			}
		}
		s.mu.Lock()
		start := r.Next.Start
		if keep && (r.NextCuts != k.cuts || start > k.start && start > k.last) {
			s.mu.Unlock() // truncated or trimmed since keep: the kept records may be gone
			continue
		}
		if k.last < start {
			start = 0
			k.last = txn.None
		}
		e := journal.Entry{Kind: journal.Reset, Partition: r.Now.Partition, Session: txn.SessionID(random()), First: start, Last: k.last}
		wait, err := s.writeEntryLocked(r, e)
		done := ResetDone{Replica: r.Next.Self, Last: k.last}
		s.mu.Unlock()
		if err != nil {
			return ResetDone{}, err
		}
		if err := wait(ctx); err != nil {
			return ResetDone{}, err
		}
		s.o.Logger.Info("replica reset", "partition", int(e.Partition), "incarnation", fmt.Sprintf("%x", done.Replica.Incarnation), "kept", int64(done.Last))
		return done, s.cutNow(ctx, r)
	}
}

// cutNow removes the records from segments that a reset has dropped. If a crash or the
// end of ctx prevents this, the next flushTail does it.
func (s *Storage) cutNow(ctx context.Context, r *replica) error {
	return s.diskError(ctx, s.onFlusher(ctx, func() error {
		end, err := s.trimSegments(r)
		if err != nil {
			return err
		}
		if err := r.log.Cut(end); err != nil && !damage.Is(err) {
			return err
		}
		return r.log.Sync()
	}))
}

// kept says which records a reset keeps. cuts is the number of truncations at the time when
// they were found.
type kept struct {
	start, last txn.ID
	cuts        uint64
}

// keep finds the records that may be kept, and makes them durable in segments.
func (s *Storage) keep(ctx context.Context, r *replica) (kept, error) {
	err := s.onFlusher(ctx, func() error {
		if err := s.flushReplica(r, 0); err != nil {
			return err
		}
		return r.log.Sync()
	})
	if err != nil {
		return kept{}, s.diskError(ctx, err)
	}
	s.mu.Lock()
	last, cuts, stamps := s.undamagedLocked(r), r.Cuts, r.Now.Map.Clone()
	start := r.Now.Start
	s.mu.Unlock()
	last, err = r.log.Prefix(ctx, start, last, func(rec *record.Record) bool { return rec.Stamp == stamps.StampAt(rec.ID) })
	return kept{start: start, last: last, cuts: cuts}, err
}

// undamagedLocked returns the last record in segments before the first possible damage, in
// segments or in the journal.
func (s *Storage) undamagedLocked(r *replica) txn.ID {
	last := r.InSegments
	for _, d := range r.Damage {
		last = min(last, d.First-1)
	}
	if r.ClosedBy != nil {
		last = min(last, r.ClosedBy.First-1)
	}
	return max(last, txn.None)
}
