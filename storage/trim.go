package storage

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/replicas"
)

// settingBytesMax limits the setting of a Trim, and about those of all replicas together. Each
// journal file begins with them, and a setting may itself grow with the number of partitions.
const settingBytesMax = 1 << 20

// Trim raises the local start of a replica, and so deletes its records below m.Start. If the log
// ends below m.Start, and m has a session map, the log continues at m.Start. The replica also
// remembers m.SegmentBytes, and m.Setting, of at most 1 MiB. But only the first partitions remember
// the setting: as many as have room for it in 1 MiB.
//
// All this is durable when Trim returns. The files are deleted a moment later. Trim works on a full
// disk, as long as the current journal file has room. The first Trim that changes anything raises
// the format of the folder, so that releases without Trim refuse it.
//
// Errors: [*session.RefusedError], [*DamagedError], [ErrNoReplica], [ErrOutOfService], [ErrFull],
// [ErrClosed], [ErrFailed].
func (s *Storage) Trim(ctx context.Context, m session.Trim) error {
	wait, err := s.queueTrim(&m)
	if err == nil && wait == nil {
		if err = s.raiseFormat(ctx, m.Partition); err == nil {
			wait, err = s.queueTrim(&m)
		}
	}
	if err == nil {
		err = wait(ctx)
	}
	if err != nil {
		return fmt.Errorf("trim partition %d below %d: %w", m.Partition, m.Start, err)
	}
	return nil
}

// queueTrim checks a Trim and queues its entry. It returns a function that waits until the entry is
// durable, or nil if the format must be raised first.
//
// It does not call admit. A Trim must not wait for room that only it can make, and is not refused
// because there is no room for the next journal file.
func (s *Storage) queueTrim(m *session.Trim) (wait func(context.Context) error, err error) {
	if len(m.Setting) > settingBytesMax || m.SegmentBytes < 0 {
		return nil, &session.RefusedError{
			Message: "trim", Reason: session.Malformed, Partition: m.Partition, Session: m.Session,
			Detail: fmt.Sprintf("segments of %d bytes, and a setting of %d, which may have %d", m.SegmentBytes, len(m.Setting), settingBytesMax),
		}
	}
	if int64(m.Partition)*int64(len(m.Setting)) > settingBytesMax {
		m.Setting = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.goneLocked(); err != nil {
		return nil, err
	}
	if err := s.mu.full.writing; err != nil {
		return nil, &FullError{Err: err}
	}
	r, err := s.takesLocked(m.Partition)
	if err != nil {
		return nil, err
	}
	if _, err := r.Next.CheckTrim(m); err != nil {
		return nil, err
	}
	e, write := r.TrimEntry(m)
	if write && !s.folder.trims.Load() {
		return nil, nil
	}
	return s.waitLocked(r, e), nil
}

// raiseFormat gives the folder the format for Trim.
func (s *Storage) raiseFormat(ctx context.Context, p txn.Partition) error {
	_, end, err := s.administer(ctx, p) // so that Close waits, and keeps the folder locked
	if err != nil {
		return err
	}
	defer end()
	if err := s.folder.raiseFormat(); err != nil {
		return s.mayFail(err)
	}
	return nil
}

// noteTrimLocked acts on the local start and the retention of a replica, after a Trim or a restart.
func (s *Storage) noteTrimLocked(r *replica) {
	r.log.LimitSegments(r.Retention.SegmentBytes)
	if r.Now.Start > 0 {
		s.mu.stats.trims++
		s.mu.trimmed[r] = struct{}{}
		s.wakeFlusher()
	}
}

// trimAll removes the segments below the local starts that were raised. It runs on the flusher.
func (s *Storage) trimAll() error {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.mu.trimmed))
	clear(s.mu.trimmed)
	s.mu.Unlock()
	for i, r := range all {
		if _, err := s.trimSegments(r); err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, r := range all[i:] {
				s.mu.trimmed[r] = struct{}{}
			}
			return fmt.Errorf("trim partition %d: %w", r.Now.Partition, err)
		}
	}
	return nil
}

// trimSegments removes the segments of a replica below its local start. It returns the last record
// in segments at that moment. It runs on the flusher.
func (s *Storage) trimSegments(r *replica) (end txn.ID, err error) {
	s.mu.Lock()
	start := r.Now.Start
	end = r.InSegments
	s.mu.Unlock()
	return end, r.log.Trim(start, end)
}

// startOf returns the local start of a replica.
func (s *Storage) startOf(r *replica) txn.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return r.Now.Start
}

// Suffix returns about the first ID of the newest so many bytes of a replica. The records from it
// on have at least that size, and at most 4 KiB and one frame more. A restart after a truncation
// can add that truncated frame. If all records are smaller, Suffix returns the local start.
// Errors: [ErrNoReplica], [ErrOutOfService].
func (s *Storage) Suffix(_ context.Context, p txn.Partition, bytes int64) (txn.ID, error) {
	s.mu.Lock()
	r, err := s.servesLocked(p)
	if err != nil {
		s.mu.Unlock()
		return txn.None, fmt.Errorf("find the newest %d bytes of partition %d: %w", bytes, p, err)
	}
	start := r.Now.Start
	inSegments := r.InSegments
	first, rest := tailSuffix(r.Tail, r.Now.Last, bytes)
	s.mu.Unlock()
	if rest <= 0 {
		return max(first, start), nil
	}
	return r.log.Suffix(start, inSegments, rest), nil
}

// tailSuffix takes chunks from the end of a tail until they have so many bytes. It returns the
// first ID that it has taken, and how many bytes are still missing.
func tailSuffix(tail []replicas.Chunk, last txn.ID, bytes int64) (first txn.ID, rest int64) {
	first = last + 1
	for _, c := range slices.Backward(tail) {
		if bytes <= 0 {
			break
		}
		first = c.First
		bytes -= int64(c.BytesMin())
	}
	return first, bytes
}
