package takeover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// Raise appends the program's record to each partition that lacks it.
func (s *Steps) Raise(ctx context.Context) error {
	for {
		standing, p := s.Fences.standing()
		if standing != fence.Raising {
			return nil
		}
		needed := func(h *fence.History, _ waltz.ID) bool { return h.Standing(&s.Fences.program) == fence.Raising }
		if err := s.Fences.record(ctx, s.Log, p, s.Fences.program, needed); err != nil {
			return fmt.Errorf("raise the fence in partition %d: %w", p, err)
		}
	}
}

// record makes one attempt to append a record, if it is needed at the end of the partition. Afterwards,
// the history has this record or the one that was faster.
func (f *Fences) record(ctx context.Context, log Log, p waltz.Partition, t fence.Terms, needed func(h *fence.History, end waltz.ID) bool) error {
	end, err := log.Bounds(ctx, p)
	if err != nil {
		return err
	}
	if err := f.Reach(ctx, p, end.HighWaterMark); err != nil {
		return err
	}
	h := f.History(p)
	if !needed(h, end.HighWaterMark) {
		return nil
	}
	tx := h.Next(t, end.HighWaterMark)
	tx.Stamp = end.Stamp
	if len(f.program.Features) > 0 {
		// Releases that don't know the fence stop at an unknown kind of their own service.
		tx.Locks = append(tx.Locks, model.NewSignature(h.Service, t.Version).Service.Append())
	}
	id, err := log.Append(ctx, p, tx)
	if _, stale := errors.AsType[*waltz.StaleError](err); stale {
		return nil
	}
	if conflict, is := errors.AsType[*waltz.LockConflictError](err); is {
		id = conflict.TransactionID
	} else if err != nil {
		return err
	}
	return f.Reach(ctx, p, id)
}

// noticeTime is how long instances that don't know the fence have to stop, and their last
// transactions to commit.
const noticeTime = 500 * time.Millisecond

// GiveNotice stops the instances of releases that don't know the fence, before it gets its first
// features. Their transactions don't take its lock, so only time keeps them from following that record.
// The notice is a record that changes nothing, and is in the first partition with transactions.
func (f *Fences) GiveNotice(ctx context.Context, log Log) error {
	for _, p := range f.set {
		empty := false
		needed := func(h *fence.History, end waltz.ID) bool {
			empty = end == waltz.None
			return !empty && len(h.Entries) == 0
		}
		for !empty && len(f.History(p).Entries) == 0 {
			if err := f.record(ctx, log, p, fence.Terms{}, needed); err != nil {
				return fmt.Errorf("give notice of the fence in partition %d: %w", p, err)
			}
		}
		if empty {
			continue
		}
		if t := f.History(p).Current(); t.Number > 0 || len(t.Features) > 0 {
			return nil
		}
		return retry.Sleep(ctx, noticeTime)
	}
	return nil
}
