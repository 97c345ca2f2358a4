// Package history tells how one row has got its value. It scans the row's partition, replays the row with package
// replay, and names the cause of each step. It only reads, and keeps no step.
//
// There is no index of locks, because that would double the size of the log. So the time grows with the partition.
package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// ErrInexact means that the steps may differ from what the table has held.
var ErrInexact = errors.New("the history may differ from what the table has held")

// Query names a row, and the program and the tables to which it belongs.
type Query struct {
	replay.Options
	Log       *waltz.Client
	Logger    *slog.Logger
	Row       model.Use
	Partition waltz.Partition // of the row, unless its table is followed
}

// Read calls visit for each step, until that returns an error. Then it compares the result with the table.
func Read(ctx context.Context, q Query, visit func(*replay.Step) error) error {
	row, err := q.start(ctx)
	if err != nil {
		return err
	}

	p, err := q.partition(ctx, row)
	if err == nil {
		err = q.scan(ctx, row, p, visit)
	}
	if err == nil && row.Doubt() != "" {
		err = fmt.Errorf("%w: %s", ErrInexact, row.Doubt())
	}
	return err
}

// settleMax is how long a history waits for tables that are behind the log.
const settleMax = time.Second

// start reads the stored row. An event that was committed just before is worth a short wait.
func (q *Query) start(ctx context.Context) (*replay.Row, error) {
	end, err := q.Log.HighWaterMark(ctx, q.Partition)
	if err != nil {
		return nil, err
	}

	began := time.Now()
	for pauses := (retry.Backoff{Min: 10 * time.Millisecond, Max: settleMax / 4}); ; {
		row, err := replay.StartRow(ctx, q.Options, q.Row, project.LoadRows)
		if err != nil || row.Mark(q.Partition) >= end || time.Since(began) >= settleMax {
			return row, err
		}
		if err := pauses.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// partition returns the partition that has the row's events.
func (q *Query) partition(ctx context.Context, row *replay.Row) (waltz.Partition, error) {
	all := row.Partitions()
	switch followed := q.Program.Followed[q.Row.Of.Table]; {
	case !followed && !slices.Contains(all, q.Partition):
		return 0, &applier.MisdirectedError{Partition: q.Partition, Set: all}
	case !followed:
		return q.Partition, nil
	case len(all) == 1:
		return all[0], nil
	}

	// Any partition may change a followed row, and nothing records in which order the table has applied them.
	errFound := errors.New("the partition has an event of the row")
	var found, unapplied []waltz.Partition
	for _, p := range all {
		err := q.scan(ctx, row, p, func(s *replay.Step) error {
			if s.DeadLetter || s.Pending {
				unapplied = []waltz.Partition{p}
				return nil
			}
			return errFound
		})
		if errors.Is(err, errFound) {
			found = append(found, p)
		} else if err != nil {
			return 0, err
		}
		if len(found) > 1 {
			return 0, fmt.Errorf("%s follows events of the partitions %d and %d, which have no order: ask the service that commits them", &q.Row, found[0], p)
		}
	}
	return slices.Concat(found, unapplied, all)[0], nil
}

// progressStep is after how many transactions a scan looks at the clock.
const progressStep = 1024

// scan replays the row with a partition's events. It reads beyond the tables, so that those can't hide that they lag.
func (q *Query) scan(ctx context.Context, row *replay.Row, p waltz.Partition, visit func(*replay.Step) error) error {
	end, err := q.Log.HighWaterMark(ctx, p)
	if err != nil {
		return err
	}
	if end < row.Mark(p) {
		return fmt.Errorf("the tables have transaction %d:%d, and the log has not: run waltz status for the remedy", p, row.Mark(p))
	}

	voids, err := void.From(ctx, q.Log, p, 0)
	if err != nil {
		return fmt.Errorf("a history needs all of partition %d: %w", p, err)
	}

	row.Reset()
	fences := &fence.History{Service: q.Service}
	progress := replay.Progress{Logger: q.Logger.With("partition", p), Doing: "searching the log for the row", Total: int64(end) + 1}

	var c waltz.Committed // one for all, because it escapes to the heap
	for c, err = range q.Log.Read(ctx, p, 0, end) {
		if err != nil {
			return fmt.Errorf("a history needs all of partition %d: %w", p, err)
		}
		if c.ID%progressStep == 0 {
			progress.Add(progressStep)
		}

		fences = fences.With(&c)
		if step := row.Apply(&c, fences.At(c.ID)); step != nil {
			step.Void = voids.Has(&c)
			if err := visit(step); err != nil {
				return err
			}
		}
	}
	return nil
}
