package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
)

// Remove says which replica to remove.
type Remove struct {
	Partition txn.Partition
	// Incarnation is the incarnation that the caller wants to remove. Zero means any.
	Incarnation session.Incarnation
	// Keep leaves the files on the disk, so that a later CreateReplica can use them.
	Keep bool
}

// RemoveReplica removes a replica. This is durable when RemoveReplica returns. The replica
// takes no more messages and can't be read any more. If the metadata still has it as a
// member, it counts as absent for ever.
//
// With Keep, the files of the replica stay on the disk. CreateReplica can then make a
// replica with a new incarnation of them, as Reset with Keep does. To delete the kept
// files, call RemoveReplica again without Keep. Without Keep, RemoveReplica deletes the
// files. If the process ends before that, the next one deletes them.
//
// Errors: [ErrNoReplica], [ErrOtherIncarnation], [ErrFull], [ErrClosed], [ErrFailed].
func (s *Storage) RemoveReplica(ctx context.Context, m Remove) error {
	if err := s.removeReplica(ctx, m); err != nil {
		return fmt.Errorf("remove replica of partition %d: %w", m.Partition, err)
	}
	return nil
}

func (s *Storage) removeReplica(ctx context.Context, m Remove) error {
	ctx, end, err := s.administer(ctx, m.Partition)
	if err != nil {
		return err
	}
	defer end()
	to := replicas.Removing
	if m.Keep {
		to = replicas.Unassigned
	}
	s.mu.Lock()
	r, err := s.heldLocked(m.Partition, m.Incarnation)
	if err != nil {
		s.mu.Unlock()
		return err
	}
	wait, err := s.writeEntryLocked(r, journal.Entry{Kind: journal.Service, Partition: m.Partition, Session: txn.SessionID(to)})
	s.mu.Unlock()
	if err != nil {
		return err
	}
	if err := wait(ctx); err != nil {
		return err
	}
	s.o.Logger.Info("replica removed", "partition", int(m.Partition), "files_kept", m.Keep)
	if m.Keep {
		return nil
	}
	return s.finishRemoval(ctx, r)
}

// finishRemoval deletes the files of a replica that is being removed, and then forgets the
// replica.
func (s *Storage) finishRemoval(ctx context.Context, r *replica) error {
	if err := s.onFlusher(ctx, func() error { return s.deleteFiles(r) }); err != nil {
		return s.diskError(ctx, err)
	}
	return s.awaitQueued(ctx, r)
}

// deleteFiles deletes the files of a replica and queues the entry that ends the replica.
// If the process crashes before that entry is durable, the replica is still being removed
// after the next start. The next checkpoint then calls deleteFiles again.
func (s *Storage) deleteFiles(r *replica) error {
	if r.gone {
		return nil
	}
	p := r.Now.Partition
	if !r.deleted {
		if err := errors.Join(r.log.Cut(txn.None), r.log.Close()); err != nil {
			return err
		}
		if err := s.folder.removePartition(p); err != nil {
			return err
		}
		r.deleted = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.usableLocked() == nil { // otherwise a later checkpoint queues the entry
		s.enqueueLocked(r, journal.Entry{Kind: journal.Gone, Partition: p}, nil)
		r.gone = true
	}
	return nil
}

// removePartition removes the folder of a replica, durably.
func (f *folder) removePartition(p txn.Partition) error {
	dir := f.partition(p)
	names, err := f.fs.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list folder of partition %d: %w", p, err)
	}
	for _, name := range names {
		if err := f.fs.Remove(path.Join(dir, name)); err != nil {
			return fmt.Errorf("remove file of partition %d: %w", p, err)
		}
	}
	if err := f.fs.Remove(dir); err != nil {
		return fmt.Errorf("remove folder of partition %d: %w", p, err)
	}
	parent := path.Join(f.dir, partitionsDir)
	if err := f.fs.SyncDir(parent); err != nil {
		return fmt.Errorf("sync folder %s: %w", parent, damage.SyncFailed(err))
	}
	return nil
}
