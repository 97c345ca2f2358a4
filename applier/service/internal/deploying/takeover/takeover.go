// Package takeover owns what an instance knows of the fence, and has the steps with which a release takes over.
// Package lifecycle decides when each step is taken.
package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// ErrFenced means that the fence does not admit this instance.
var ErrFenced = errors.New("this instance is fenced")

// Log is what [Steps] needs of the log.
type Log interface {
	Bounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error)
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	Append(ctx context.Context, p waltz.Partition, tx waltz.Transaction) (waltz.ID, error)
}

// Tables is what [Steps] needs of the service's database.
type Tables interface {
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	// OpenLetters returns up to limit dead letters, and how many are open in a snapshot that has
	// reached ends.
	OpenLetters(ctx context.Context, ends []waltz.ID, limit int) ([]applier.Letter, int, error)
	// Served reports whether the tables' version has served. MarkServed stores that it does.
	Served(ctx context.Context) (bool, error)
	MarkServed(ctx context.Context) error
}

// Steps carries out the steps of one instance. It is not safe for concurrent use.
type Steps struct {
	Fences *Fences
	Log    Log
	Tables Tables
	Logger *slog.Logger

	reached  []waltz.ID // the ends of the partitions that CatchUp has waited for
	reported string     // the last dead letters that were logged
}

// askMax is how long a partition may take to answer before it counts as away.
const askMax = time.Second

// roundMax is how long the last round of catching up may take before a takeover.
const roundMax = 2 * askMax

// CatchUp waits until the tables have caught up in all partitions. Only then it is known that the program
// places and locks rows as their transactions have. With closely, it also waits for what other
// instances have committed meanwhile, which keeps the pause of a takeover short.
func (s *Steps) CatchUp(ctx context.Context, closely bool) error {
	for {
		began := time.Now()
		before := s.reached
		if err := s.catchUpOnce(ctx); err != nil {
			return err
		}

		idle := slices.Equal(before, s.reached)
		if !closely || idle || time.Since(began) < roundMax {
			return nil
		}
	}
}

// catchUpOnce waits for the present ends of the partitions. One that is away does not hold up the others.
func (s *Steps) catchUpOnce(ctx context.Context) error {
	all, waiting := errgroup.WithContext(ctx)
	all.SetLimit(16)
	ends := slices.Repeat([]waltz.ID{waltz.None}, len(s.Fences.partitions))
	for _, p := range s.Fences.set {
		all.Go(func() error {
			asking, cancel := context.WithTimeout(waiting, askMax)
			defer cancel()
			end, _ := s.Log.HighWaterMark(asking, p)
			ends[p] = end
			if end == waltz.None { // also after an error
				return nil
			}
			if err := s.Tables.WaitFor(waiting, p, end); err != nil {
				return err
			}
			return s.Fences.Reach(waiting, p, end)
		})
	}
	if err := cmp.Or(all.Wait(), context.Cause(ctx)); err != nil {
		return err
	}

	s.reached = ends
	return nil
}

// ReachAll waits until the tables have caught up in each partition that lacks the program's record.
// A takeover that began while a partition is away would leave no release ready.
func (s *Steps) ReachAll(ctx context.Context) error {
	for _, p := range s.Fences.set {
		if s.Fences.History(p).Standing(&s.Fences.program) != fence.Raising {
			continue
		}

		end, err := s.Log.HighWaterMark(ctx, p)
		if err == nil && end != waltz.None {
			err = s.Tables.WaitFor(ctx, p, end)
		}
		if err == nil {
			err = s.Fences.Reach(ctx, p, end)
		}
		if err != nil {
			return fmt.Errorf("catch up with partition %d before the takeover: %w", p, err)
		}
	}
	return nil
}
