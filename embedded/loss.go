package embedded

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/storage"
)

// orAccept returns what a user can do about a partition that can't be opened.
func orAccept(dir string) string {
	return fmt.Sprintf("keep the folder and restore a backup into a new one, which lacks all later transactions, or go on with what can still be read: waltz dev --dir %s --accept-data-loss", dir)
}

// acceptLoss makes it possible to open every partition, with what the storage still
// has. If it crashes on the way, it can be called again.
func acceptLoss(ctx context.Context, o Options, m metadata.Store, s *storage.Storage) error {
	setting, _, err := metadata.LoadRetention(ctx, m)
	if err != nil {
		return err
	}
	for _, replica := range s.Replicas() {
		p := replica.Partition
		state, version, err := metadata.LoadPartition(ctx, m, p)
		if err != nil {
			return err
		}
		member, known := state.Member(storageName)
		if replica.ClosedBy == nil && (!known || matches(replica, member)) {
			continue
		}
		if replica.ClosedBy == nil { // else its end is only known after the salvage
			if err := retention.CheckEnd(setting, p, state, replica.Promise); err != nil {
				return err
			}
		}
		done, err := s.SalvageFrom(ctx, p, state.Start, state.StartStamp)
		if err != nil {
			return err
		}
		if err := retention.CheckEnd(setting, p, state, done.Promise); err != nil {
			return err
		}
		if err := retention.EndAt(ctx, m, p, done.Promise.Last); err != nil {
			return err
		}
		state, open := state.ClaimRecovery(p, done.Promise, 0)
		now, err := s.Open(ctx, open)
		if err != nil {
			return err
		}
		state = state.Recover(session.Held{Storage: storageName, Promise: now}, txn.TimestampOf(time.Now()))
		if _, err := metadata.SavePartition(ctx, m, p, state, version); err != nil {
			return err
		}
		o.Logger.Warn("partition goes on without the transactions that were lost: build every view again that has applied them",
			"partition", int(p), "high_water_mark", int64(now.Last), "lost", lost(done.Lost, now.Last))
	}
	return nil
}

// lost describes the lost transactions in words.
func lost(ranges []*storage.DamagedError, last txn.ID) string {
	if last == txn.None {
		return "all"
	}
	var all []string
	for _, d := range ranges {
		if d.Last == math.MaxInt64 {
			all = append(all, fmt.Sprintf("all that came after %d", d.First-1))
			continue
		}
		all = append(all, fmt.Sprintf("%d to %d", d.First, d.Last))
	}
	if len(all) == 0 {
		return fmt.Sprintf("all that came after %d", last)
	}
	return strings.Join(all, ", ")
}
