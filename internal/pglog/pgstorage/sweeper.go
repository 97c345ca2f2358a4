package pgstorage

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
)

// The limits of one deletion.
const (
	sweepRowsMax  = 4096
	sweepBytesMax = 16 << 20
	sweepTimeMax  = time.Minute
)

// sweeper deletes trimmed rows. Its progress is in the heads, so the next owner continues its work.
type sweeper struct {
	db     *logdb.DB
	logger *slog.Logger
	wake   chan struct{}
	due    sync.Map // a set of partitions
}

func newSweeper(db *logdb.DB, logger *slog.Logger) *sweeper {
	return &sweeper{db: db, logger: logger, wake: make(chan struct{}, 1)}
}

func (s *sweeper) add(p txn.Partition) {
	s.due.Store(p, nil)
	parallel.Wake(s.wake)
}

func (s *sweeper) run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-s.wake:
			for p := range s.due.Range {
				s.sweep(ctx, p.(txn.Partition))
			}
		case <-ctx.Done():
		}
	}
}

// sweep deletes some rows of a partition, which stays due if there may be more.
func (s *sweeper) sweep(ctx context.Context, p txn.Partition) {
	s.due.Delete(p)
	limited, cancel := context.WithTimeout(ctx, sweepTimeMax)
	defer cancel()
	var deleted bool
	err := commit(limited, s.db, s.db.PinnedBatch(), &deleted, `SELECT {schema}.sweep_frames($1::integer, $2::integer, $3::bigint)`, int32(p), sweepRowsMax, sweepBytesMax)
	if deleted || err != nil {
		s.add(p)
	}
	if err != nil && ctx.Err() == nil {
		s.logger.Warn("trimmed transactions were not deleted, and it will be tried again", "partition", int(p), "error", err)
		_ = retry.Sleep(ctx, answerMax)
	}
}
