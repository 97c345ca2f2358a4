package reactor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz"
)

// archiveWait is how long the start of a partition waits for the log's archive. Requests wait for
// that start, so what needs longer is postponed.
const archiveWait = 500 * time.Millisecond

// errArchive means that a read below the local start has not succeeded within archiveWait.
var errArchive = errors.New("only the log's archive has the transaction")

// readOld calls read, which needs transactions from first on. While requests wait for the start, the
// error is errArchive if the archive fails or takes too long.
func (p *partition) readOld(ctx context.Context, first waltz.ID, read func(context.Context) error) error {
	if parallel.Closed(p.started) || first >= p.localStart {
		return read(ctx)
	}
	limited, cancel := context.WithDeadline(ctx, p.archiveUntil)
	defer cancel()
	err := read(limited)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", errArchive, err)
	}
	return err
}

// fetchOld is like readOld, for transactions by their IDs.
func (p *partition) fetchOld(ctx context.Context, ids ...waltz.ID) (all []waltz.Committed, err error) {
	err = p.readOld(ctx, ids[0], func(ctx context.Context) error {
		all, err = p.Log.Fetch(ctx, p.number, ids)
		return err
	})
	return all, err
}

// startLate starts a lane that was postponed. Until then its inbox fills, as during a pause.
func (p *partition) startLate(ctx context.Context, l *lane, end waltz.ID) error {
	p.Logger.Warn("a reaction waits for the log's archive, which has its last claim", "reaction", l.Name, "partition", p.number)
	for {
		_, unchanged := p.pause.get()
		err := p.Persist(ctx, fmt.Sprintf("start %s in partition %d", l.Name, p.number), func(ctx context.Context) error {
			return p.startLane(ctx, l, l.postponed, end)
		})
		if !errors.Is(err, ErrPaused) || ctx.Err() != nil {
			return err
		}
		awaitChange(ctx, unchanged, p.Lease)
	}
}
