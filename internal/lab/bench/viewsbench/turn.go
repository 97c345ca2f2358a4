package viewsbench

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// turn is how a mode has applied one round.
type turn struct {
	perSec float64
	batch  float64 // mean size of the batches, which are smaller if the database waits for the sink
}

// commit is the end of a batch.
type commit struct {
	at           time.Time
	transactions int
}

// turn applies the round that was appended last, and times so many batches at its end. The clock
// begins at the commit before them, so connecting and preparing statements don't count. stage may be nil.
func (p *place) turn(ctx context.Context, batches int, stage func(waltz.Partition, driver.Stage)) (turn, error) {
	if p.mode == Refresh {
		batches = min(batches, refreshedBatches)
	}
	var commits []commit
	err := sqldb.With(p.address, func(db *sql.DB) error {
		var failed error
		applied := func(_ waltz.Partition, n int, mark waltz.ID, _ time.Duration) {
			if int(p.shop.end-mark) > batches*p.Batch {
				return
			}
			if p.mode == Refresh && len(commits) > 0 && failed == nil {
				failed = p.refresh(ctx, db)
			}
			commits = append(commits, commit{time.Now(), n})
		}
		err := p.opened(ctx, applier.Hooks{Applied: applied, Stage: stage}, func(v sinks.View) error {
			return bench.While(ctx, v.Run, func(ctx context.Context) error { return v.WaitFor(ctx, 0, p.shop.end) })
		})
		return errors.Join(err, failed)
	})
	if err != nil {
		return turn{}, err
	}
	return timed(commits, p.Batch)
}

// timed returns the figures of the batches after the first commit. It leaves out a small batch at the
// end: only the end of the round has made it small, and a refresh costs as much as for a full one.
func timed(commits []commit, batch int) (turn, error) {
	if len(commits) < 2 {
		return turn{}, errors.New("no batch was timed: does somebody else append to the log?")
	}
	if last := len(commits) - 1; last > 1 && commits[last].transactions < batch {
		commits = commits[:last]
	}
	var transactions float64
	for _, c := range commits[1:] {
		transactions += float64(c.transactions)
	}
	batches := len(commits) - 1
	took := max(commits[batches].at.Sub(commits[0].at), time.Microsecond) // some clocks are coarse
	return turn{transactions / took.Seconds(), transactions / float64(batches)}, nil
}
