package storage

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// ScrubReport says what Scrub has read and found.
type ScrubReport struct {
	Records, Bytes int64
	Damage         []*DamagedError // all known damage, as returned by Storage.Damage
}

// Scrub reads and verifies every record from the local start on, and every index. It reads as fast
// as the disk allows, and stops when ctx ends. The report lists all damage. From then on,
// Read refuses the damaged records without reading them. A damaged index is rebuilt in the
// background. Scrub does not affect the background scrub (see [ScrubState]).
func (s *Storage) Scrub(ctx context.Context) (ScrubReport, error) {
	var report ScrubReport
	for _, r := range s.replicas() {
		err := s.scrubReplica(ctx, r, segment.Pass{Passed: func(_ txn.ID, records, bytes int64) {
			report.Records, report.Bytes = report.Records+records, report.Bytes+bytes
		}})
		if err != nil {
			return report, fmt.Errorf("scrub partition %d: %w", r.Now.Partition, err)
		}
	}
	report.Damage = s.Damage()
	s.wakeFlusherForIndexes()
	return report, nil
}

// scrubReplica scrubs the segments of a replica from p.From on. It reads segments again
// that are truncated or repaired at the same time. If p.Found is not nil, it is called
// for new damage.
func (s *Storage) scrubReplica(ctx context.Context, r *replica, p segment.Pass) error {
	passed, found := p.Passed, p.Found
	for again := true; again; {
		again = false
		s.mu.Lock()
		cuts, rewrites := r.Cuts, r.rewrites
		p.Start = r.Now.Start
		p.Last = r.InSegments
		s.mu.Unlock()
		changed := func() bool { return r.Cuts != cuts || r.rewrites != rewrites }
		p.Found = func(err error) {
			if added := s.noteDamage(r, err, changed); added && found != nil {
				found(err)
			}
		}
		p.Passed = func(next txn.ID, records, bytes int64) {
			s.mu.Lock()
			again = again || changed()
			s.mu.Unlock()
			if again { // a truncation or a repair at the same time can look like damage
				return
			}
			p.From = next
			passed(next, records, bytes)
		}
		if _, _, err := r.log.Scrub(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// wakeFlusherForIndexes makes the flusher rebuild the indexes that readers found damaged.
func (s *Storage) wakeFlusherForIndexes() {
	s.mu.Lock()
	s.mu.want.flush = true
	s.mu.Unlock()
	s.wakeFlusher()
}
