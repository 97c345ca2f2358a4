package skipped

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// recordEvery is the time between two checkpoints. A gateway that starts has to search that much of the log.
const recordEvery = 30 * time.Second

// Recorder stores checkpoints while its version of a sink is the active one. In each partition, it stops at the first
// transaction that refuses decisions. So a sink that only reports on some kinds does not read the others for long.
type Recorder struct {
	View     viewstate.View
	Coverage viewstate.Coverage
	Log      applier.Log
	State    viewstate.Store
	External bool // the sink creates no tables
	Logger   *slog.Logger
}

// Run returns when ctx ends.
func (r Recorder) Run(ctx context.Context) {
	checkpoints := r.State.Checkpoints(r.View.Name)
	search := &Search{Log: r.Log, Coverage: r.Coverage, Checkpoint: checkpoints.Load, IsVoid: r.isVoid}
	saved := map[txn.Partition]txn.ID{}
	job := retry.Job{Name: "store a checkpoint for gateways", Logger: r.Logger, Pauses: retry.Backoff{Min: time.Second, Max: recordEvery}}
	defer job.Reset()
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; {
		err := r.record(ctx, search, saved)
		search.Close()
		if err != nil {
			pause = job.Failed(ctx, err)
			continue
		}
		job.Reset()
		pause = recordEvery
	}
}

func (r Recorder) isVoid(ctx context.Context, p txn.Partition, id txn.ID) (bool, error) {
	return r.State.SkippedAsVoid(ctx, r.View, p, id)
}

// record stores a checkpoint for each mark that differs from the one in saved.
func (r Recorder) record(ctx context.Context, search *Search, saved map[txn.Partition]txn.ID) error {
	shown, err := r.State.Shown(ctx, r.View.Name)
	if err != nil || shown.Version != r.View.Version {
		return err
	}
	published, err := r.State.Publication(ctx, r.View)
	if err != nil || slices.ContainsFunc(published.Start, func(mark int64) bool { return mark >= 0 }) {
		return err // no decision can depend on a version that lacks the start of the log
	}
	marks, err := r.State.StampedMarks(ctx, r.View)
	if err != nil {
		return err
	}
	for _, m := range marks {
		if m == nil || m.Stamp <= 0 || saved[m.Partition] == m.HighWaterMark {
			continue
		}
		found, err := search.First(ctx, m)
		if err != nil {
			return err
		}
		if found != nil || unapplied(m) == 0 && !r.Coverage.ReadsOthers { // then the mark alone tells the gateway enough
			continue
		}
		c := viewstate.Checkpoint{LogID: m.LogID, HighWaterMark: m.HighWaterMark, Stamp: m.Stamp, Kinds: search.passedKinds()}
		if err := r.State.Checkpoints(r.View.Name).Save(ctx, m.Partition, c, !r.External); err != nil {
			return err
		}
		saved[m.Partition] = m.HighWaterMark
	}
	return nil
}
