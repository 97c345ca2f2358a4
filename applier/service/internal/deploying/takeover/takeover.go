// Package takeover owns what an instance knows of the fence, and has the steps with which a release takes over.
// Package lifecycle decides when each step is taken.
package takeover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/base/parallel"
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
	Start  lifecycle.Start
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
// places and locks rows as their transactions have. Before a takeover, it also waits for what other
// instances have committed meanwhile, which keeps the pause short.
func (s *Steps) CatchUp(ctx context.Context) error {
	takesOver := s.Start.Building || s.Start.HasTerms()
	for {
		began := time.Now()
		ends, err := parallel.Collect(ctx, len(s.Fences.partitions), 16, s.reachEnd)
		if err != nil {
			return err
		}

		idle := slices.Equal(ends, s.reached)
		s.reached = ends
		if !takesOver || idle || time.Since(began) < roundMax {
			return nil
		}
	}
}

// reachEnd waits for the present end of a partition, and returns it. It returns None for a partition that is
// unreachable, so that the others can be served. A new version gives up on no end that it has seen.
func (s *Steps) reachEnd(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	end := s.askEnd(ctx, p)
	for end != waltz.None {
		waiting, cancel := context.WithTimeout(ctx, roundMax)
		err := s.Tables.WaitFor(waiting, p, end)
		slow := waiting.Err() != nil && ctx.Err() == nil
		cancel()

		switch {
		case err == nil:
			return end, s.Fences.Reach(ctx, p, end)
		case !slow:
			return end, err
		case !s.Start.Building && s.askEnd(ctx, p) == waltz.None:
			end = waltz.None
		}
	}
	return end, context.Cause(ctx)
}

// askEnd returns None if a partition is empty, unreachable, or outside of the set.
func (s *Steps) askEnd(ctx context.Context, p waltz.Partition) waltz.ID {
	if !s.Fences.set.Has(p) {
		return waltz.None
	}

	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	end, _ := s.Log.HighWaterMark(ctx, p) // None after an error
	return end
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
