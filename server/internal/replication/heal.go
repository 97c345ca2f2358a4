package replication

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Healer is an optional interface of a Storage. It replaces records that the replica's
// disk has lost by those of the other replicas. Its methods may be called concurrently.
type Healer interface {
	// Damaged reports whether the replica of a partition lacks records that Heal could
	// replace. It does not read the disk.
	Damaged(ctx context.Context, p txn.Partition) (bool, error)
	// Heal replaces the records up to committed that can't be read. It gets them from
	// read, which returns the first record and as many more up to last as it likes. Heal
	// verifies each of them. It returns how many records it has replaced, and how many
	// ranges still can't be read. Appends and reads go on meanwhile.
	Heal(ctx context.Context, p txn.Partition, committed txn.ID, read func(ctx context.Context, first, last txn.ID) (record.Frame, error)) (records int64, left int, err error)
}

// healBytes limits the records that Heal gets from one call of read.
const healBytes = 1 << 20

// heal regularly asks the replicas whether they know of damage, and repairs one after the
// other. Replicas find damage when they read and when they scrub their disks. The records
// that they get in its place were committed. The session compares these records with its
// log, as after every read (rule 3), and the replica compares them with its own session
// map.
//
// A replica that can't be repaired is left out of the next rounds, since each try reads
// its damaged segments again.
func (s *Session) heal() {
	wait := map[string]int{} // rounds, by storage
	for retry.Sleep(s.ctx, s.c.HealEvery) == nil {
		for _, l := range s.links() {
			if wait[l.name] > 0 {
				wait[l.name]--
				continue
			}
			if !s.healed(l) {
				wait[l.name] = healAgain - 1
			}
		}
	}
}

// healAgain is the number of rounds until a replica that could not be repaired is asked
// again.
const healAgain = 10

// healed repairs a replica if it is damaged. It returns false if damage is left. A
// replica that does not answer is skipped.
func (s *Session) healed(l *link) bool {
	h, can := l.storage.(Healer)
	if !can {
		return true
	}
	asked, cancel := context.WithTimeout(l.ctx, s.c.AnswerMax)
	damaged, err := h.Damaged(asked, s.c.Partition)
	cancel()
	if err != nil || !damaged {
		return true
	}
	s.mu.Lock()
	committed := s.mu.leader.Committed()
	s.mu.Unlock()
	began := time.Now()
	records, left, err := h.Heal(l.ctx, s.c.Partition, committed, func(ctx context.Context, first, last txn.ID) (record.Frame, error) {
		return s.readWithout(ctx, l, first, min(last, committed), healBytes)
	})
	if l.ctx.Err() != nil {
		return true
	}
	if err != nil || left > 0 {
		s.c.Logger.Warn("damaged replica was not healed by the others", "storage", l.name, "records", records, "ranges_left", left, "error", err)
		return false
	}
	s.c.Logger.Info("damaged replica was healed by the others", "storage", l.name, "records", records, "took", time.Since(began))
	return true
}
