package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
)

func (s *Storage) wakeFlusher() {
	parallel.Wake(s.flushWake)
}

func (s *Storage) requestCheckpoint() {
	s.mu.Lock()
	s.mu.want.checkpoint = true
	s.mu.Unlock()
	s.wakeFlusher()
}

// flushLoop writes the segments. It runs after the journal was written, so that no answer
// waits for segments. It is the only goroutine that writes them.
func (s *Storage) flushLoop() {
	defer s.dropTasks()
	for {
		select {
		case <-s.flushWake:
		case <-s.ctx.Done():
			return
		}
		for !s.flushOnce() {
			if retry.Sleep(s.ctx, s.o.RetryInterval) != nil {
				return
			}
		}
	}
}

// flushOnce removes trimmed segments. It then makes a checkpoint or flushes the replicas, if one
// of them was requested. It returns false if the disk is full and the caller must try again.
func (s *Storage) flushOnce() bool {
	s.runTasks()
	s.mu.Lock()
	want := s.mu.want
	s.mu.want.checkpoint, s.mu.want.flush = false, false
	s.mu.Unlock()
	err := s.trimAll() // first, because it makes room for the rest
	switch {
	case err != nil:
	case want.checkpoint:
		err = s.checkpoint()
	case want.flush:
		err = s.flushAll()
	}
	full := err != nil && journal.IsFull(err)
	if err != nil && !full {
		s.fail(err)
		return true
	}
	s.noteSegmentsFull(err, want.checkpoint)
	if full {
		s.hurry()
	}
	return !full
}

// noteSegmentsFull remembers whether the disk has room for segments. full is nil if it has.
// Otherwise noteSegmentsFull requests the flush or checkpoint again.
func (s *Storage) noteSegmentsFull(full error, checkpoint bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if full != nil {
		s.mu.want.checkpoint = s.mu.want.checkpoint || checkpoint
		s.mu.want.flush = true
	}
	switch was := s.mu.full.segments != nil; {
	case full != nil && !was && journal.IsOpenFiles(full):
		s.o.Logger.Warn("too many open files: records wait in memory, and appends will be refused when the memory limit is reached", "error", &FullError{Err: full})
	case full != nil && !was:
		s.o.Logger.Warn("disk is full: records wait in memory, and appends will be refused when the memory limit is reached", "error", &FullError{Err: full})
	case full == nil && was:
		s.o.Logger.Info("segments are written again")
	}
	s.mu.full.segments = full
	s.shrunkLocked()
}

// checkpoint makes the segments durable and frees journal files. It has four steps:
//
//  1. It writes everything to segments that is in journal files before the current one.
//  2. It syncs the segments.
//  3. It queues a Flushed entry for each replica. This only saves work at the next start.
//  4. It frees the journal files before the current one.
//
// After a crash before step 2 is complete, recovery replays these journal files. Later they
// are not needed, whether they were freed or not.
func (s *Storage) checkpoint() error {
	current := s.journal.Current()
	var written []*replica
	for _, r := range s.replicas() {
		if err := s.Err(); err != nil {
			return err
		}
		s.mu.Lock()
		removing := r.Service == replicas.Removing
		s.mu.Unlock()
		if removing {
			if err := s.deleteFiles(r); err != nil {
				return err
			}
			continue
		}
		if err := s.flushReplica(r, current); err != nil {
			return err
		}
		written = append(written, r)
	}
	if err := syncAll(written); err != nil {
		return err
	}
	for _, r := range written {
		s.synced(r)
	}
	s.journal.Free(current)
	s.mu.Lock()
	s.mu.stats.checkpoints++
	s.mu.space.replayed = 0
	s.mu.Unlock()
	return nil
}

// Limits for the segments that are synced at the same time. The file system combines such
// syncs into one write to its own journal. But appends wait for the disk behind all of their
// bytes, so a segment with many new bytes is synced alone.
const (
	syncsMax     = 16
	syncBytesMax = 1 << 20
)

func syncAll(all []*replica) error {
	var g errgroup.Group
	room := semaphore.NewWeighted(syncBytesMax)
	for _, r := range all {
		bytes := min(max(r.log.UnsyncedBytes(), syncBytesMax/syncsMax), syncBytesMax)
		_ = room.Acquire(context.Background(), bytes) // it waits only for syncs, which can't be canceled
		g.Go(func() error {
			defer room.Release(bytes)
			return r.log.Sync()
		})
	}
	return g.Wait()
}

func (s *Storage) flushAll() error {
	for _, r := range s.replicas() {
		if err := s.flushReplica(r, 0); err != nil {
			return err
		}
	}
	return nil
}

// replicas returns the replicas of the given partitions, or of all partitions if none is
// given, in the order of their partitions.
func (s *Storage) replicas(only ...txn.Partition) []*replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*replica, 0, len(s.mu.replicas))
	for _, p := range slices.Sorted(maps.Keys(s.mu.replicas)) {
		if len(only) == 0 || slices.Contains(only, p) {
			all = append(all, s.mu.replicas[p])
		}
	}
	return all
}

// flushReplica writes the records of a replica to segments, as far as they are durable and
// not there yet. When it returns, the replica needs no journal file with a number below
// before. If the replica is truncated at the same time, flushReplica starts again.
func (s *Storage) flushReplica(r *replica, before uint64) error {
	for !r.deleted {
		if err := s.flushTail(r); err != nil {
			return fmt.Errorf("flush partition %d: %w", r.Now.Partition, err)
		}
		s.mu.Lock()
		again := len(r.Tail) > 0 && r.Tail[0].At.File < before || r.log.End() > r.InSegments && r.ClosedBy == nil
		s.mu.Unlock()
		if !again {
			return nil
		}
	}
	return nil
}

// flushTail writes the current tail of a replica to segments. If the replica is truncated
// at the same time, the written records do not count, and the next call cuts them.
func (s *Storage) flushTail(r *replica) error {
	s.mu.Lock()
	end, cuts, tail := r.InSegments, r.Cuts, replicas.Hold(r.Tail)
	start := r.Now.Start
	s.mu.Unlock()
	defer replicas.Release(tail)
	if err := r.log.Trim(start, end); err != nil {
		return err
	}
	if err := r.log.Rebuild(); err != nil {
		return err
	}
	if !r.log.Positioned() && len(tail) > 0 || r.log.End() != end && (len(tail) > 0 || r.log.End() > end) {
		if err := r.log.Cut(end); err != nil && !damage.Is(err) {
			return err
		}
	}
	done, err := s.writeTail(r, tail, start)
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Cuts != cuts {
		return err
	}
	s.mu.backlog -= r.Flushed(done)
	s.shrunkLocked()
	return err
}

// writeTail writes chunks to segments and returns the last record that it has written or
// skipped. It skips the records below start. It also skips a chunk that can't be read from the
// journal any more, and notes it as damage.
func (s *Storage) writeTail(r *replica, tail []replicas.Chunk, start txn.ID) (done txn.ID, err error) {
	passed := txn.None
	for _, c := range tail {
		f, err := s.frame(r.Now.Partition, c)
		if damage.Is(err) {
			s.noteDamage(r, err, nil)
			passed = c.Last
			continue
		}
		if err == nil {
			err = r.log.Append(replicas.Cut(f, max(c.First, start), c.Last))
		}
		if err != nil {
			return r.log.End(), err
		}
	}
	if err := r.log.Flush(); err != nil {
		return r.log.End(), err
	}
	return max(passed, r.log.End()), nil
}

// synced queues an entry which says that the segments of a replica are durable. It does
// nothing while a truncation is in the queue. The Flushed entry would then follow the
// truncation in the journal, and name records that the truncation removes.
func (s *Storage) synced(r *replica) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.InSegments <= r.Synced || r.InSegments != r.log.End() || r.Cuts != r.NextCuts {
		return
	}
	if s.usableLocked() != nil {
		if s.mu.closed {
			r.Synced = r.InSegments // the last journal file begins with this state
		}
		return
	}
	s.enqueueLocked(r, journal.Entry{Kind: journal.Flushed, Partition: r.Now.Partition, Last: r.InSegments}, nil)
}

// frame returns the records of a chunk, from memory or from the journal. The caller must hold
// the chunk (see [replicas.Hold]) as long as it reads the frame.
func (s *Storage) frame(p txn.Partition, c replicas.Chunk) (record.Frame, error) {
	if c.Frame != nil {
		return c.Frame, nil
	}
	b, err := journal.ReadBody(s.o.FS, s.folder.journal(), c.At, c.Len)
	if err != nil && !errors.Is(err, vfs.ErrBadSector) {
		return nil, err
	}
	if err == nil {
		var span record.Span
		if span, err = record.Frame(b).Check(); err == nil && (span.First != c.First || span.Partition != p) {
			err = fmt.Errorf("it holds transaction %d of partition %d", span.First, span.Partition)
		}
	}
	if err != nil {
		return nil, &DamagedError{
			Partition: p, First: c.First, Last: c.Last, Offset: c.At.Offset,
			File: path.Join(s.folder.journal(), journal.FileName(c.At.File)), Reason: err.Error(),
		}
	}
	return b, nil
}
