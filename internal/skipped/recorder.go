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

// Recorder stores checkpoints while its version of a sink is the active one. It reads no data of transactions, and
// nothing at all while the sink applies every transaction.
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
	search := newSearch(r.Log, r.State, r.View, r.Coverage)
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

// record stores a checkpoint for each mark that has moved. saved has the first ID after each stored one.
func (r Recorder) record(ctx context.Context, search *Search, saved map[txn.Partition]txn.ID) error {
	shown, err := r.State.Shown(ctx, r.View.Name)
	if err != nil || shown.Version != r.View.Version {
		return err
	}
	marks, err := r.State.StampedMarks(ctx, r.View)
	if err != nil {
		return err
	}
	for _, m := range marks {
		if m == nil || m.Stamp <= 0 || saved[m.Partition] == m.HighWaterMark+1 {
			continue
		}
		if err := r.recordPartition(ctx, search, m); err != nil {
			return err
		}
		saved[m.Partition] = m.HighWaterMark + 1
	}
	return nil
}

func (r Recorder) recordPartition(ctx context.Context, search *Search, m *viewstate.StampedMark) error {
	found, err := search.All(ctx, m)
	if err != nil || len(found) >= kindsMax {
		return err
	}
	if unapplied(m) == 0 && !r.Coverage.ReadsOthers { // the mark alone tells enough
		return nil
	}

	c := viewstate.Checkpoint{
		LogID: m.LogID, HighWaterMark: m.HighWaterMark, Stamp: m.Stamp, Kinds: search.passedKinds(), Skipped: found, Version: r.View.Version,
	}
	for _, first := range found {
		c.Kinds = append(c.Kinds, first.Header)
	}
	err = r.State.Checkpoints(r.View.Name).Save(ctx, m.Partition, c, !r.External)
	if err != nil && !r.servesGateways(ctx, found) {
		return nil // the status searches by itself, so nobody is asked for a table or a privilege
	}
	return err
}

// servesGateways reports whether decisions can depend on the sink: it has skipped nothing, and began at the start of the log.
func (r Recorder) servesGateways(ctx context.Context, skipped []Transaction) bool {
	published, _ := r.State.Publication(ctx, r.View) // after an error, that of the caller stands
	return len(skipped) == 0 && !slices.ContainsFunc(published.Start, func(mark int64) bool { return mark >= 0 })
}
