package sqlite_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// forked returns a log with four transactions, and the same log after it has lost two of them.
func forked() (before, after *memlog.Log) {
	before = memlog.New("log", 1)
	after = memlog.New("log", 1)
	before.Append(0, make([]waltz.Transaction, 4)...)
	after.Append(0, make([]waltz.Transaction, 4)...)
	after.LoseEnd(0, 2)
	return before, after
}

// background starts run, and returns a function that waits for its error.
func background(t *testing.T, run func(context.Context) error) (wait func() error) {
	ended := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ended <- run(ctx)
	}()
	synctest.Wait()
	return func() error { return <-ended }
}

func TestNoBatchContinuesWhatAnotherInstanceHasAppliedOfALostTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, after := forked()
		view := fileIn(t)
		a, err := sqlite.OpenLog(t.Context(), after, view, applier.Options{Name: "view"})
		require.NoError(t, err)
		defer a.Close()
		wait := background(t, a.Run)

		require.NoError(t, applyAll(t, before, view))
		after.Append(0, make([]waltz.Transaction, 5)...)
		require.ErrorIs(t, wait(), applier.ErrDiverged)
		require.EqualValues(t, 3, a.Status()[0].HighWaterMark)
	})
}

func TestAnEqualMarkWithAnotherStampFailsTheStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, log := forked()
		log.Append(0, waltz.Transaction{})
		view := fileIn(t)
		a, err := sqlite.OpenLog(t.Context(), log, view, applier.Options{Name: "view"})
		require.NoError(t, err)
		defer a.Close()
		wait := background(t, a.Run)

		setStamp(t, view, 1)
		log.Append(0, waltz.Transaction{})
		require.ErrorIs(t, wait(), applier.ErrDiverged)
	})
}

func TestAViewContinuesFromAMarkWithoutAStamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, _ := forked()
		view := fileIn(t)
		a, err := sqlite.OpenLog(t.Context(), log, view, applier.Options{Name: "view"})
		require.NoError(t, err)
		defer a.Close()
		background(t, a.Run)

		setStamp(t, view, 0)
		require.NoError(t, a.WaitFor(t.Context(), 0, log.Append(0, waltz.Transaction{})))
	})
}

func setStamp(t *testing.T, view string, stamp int) {
	db, err := sqlite.OpenDB(view)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "UPDATE waltz_high_water_marks SET stamp = ?", stamp)
	require.NoError(t, err)
}

// shortened is a log that can only be asked for its end.
type shortened struct {
	txcontext.Log
	log *memlog.Log
}

func (s shortened) HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	return s.log.HighWaterMark(ctx, p)
}

func decline[S any](t *testing.T, log *memlog.Log, view txcontext.View[S]) error {
	runner, err := txcontext.NewRunner(shortened{log: log}, view, txcontext.Options{})
	require.NoError(t, err)
	defer runner.Close()

	_, err = runner.Run(t.Context(), txcontext.Work[S]{Execute: func(context.Context, S, *txcontext.Builder) error {
		return txcontext.Decline(nil)
	}})
	return err
}

// The feeds of the views have not noticed the loss yet.
func TestNeitherTablesNorMemoryDeclineOnALostTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, after := forked()
		view := fileIn(t)
		require.NoError(t, applyAll(t, before, view))
		a, err := sqlite.OpenLog(t.Context(), before, view, applier.Options{Name: "view"})
		require.NoError(t, err)
		defer a.Close()
		m, err := memory.New(before, a, memory.Options{Changes: func(waltz.Committed) ([]memory.Change, error) { return nil, nil }})
		require.NoError(t, err)
		background(t, m.Run)

		require.ErrorIs(t, decline(t, after, a), waltz.ErrDiverged)
		require.ErrorIs(t, decline(t, after, m), waltz.ErrDiverged)
	})
}

func TestMemoryEndsIfOnlyASnapshotHasShownTheLostTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, after := forked()
		view := fileIn(t)
		require.NoError(t, applyAll(t, before, view))
		a, err := sqlite.OpenLog(t.Context(), before, view, applier.Options{Name: "view"})
		require.NoError(t, err)
		defer a.Close()
		m, err := memory.New(after, a, memory.Options{Changes: func(waltz.Committed) ([]memory.Change, error) { return nil, nil }})
		require.NoError(t, err)
		wait := background(t, m.Run)

		require.NoError(t, m.Snapshot(t.Context(), 0, "key", func(context.Context, *memory.Reads[sqlite.Snapshot], txcontext.State) error { return nil }))
		after.Append(0, make([]waltz.Transaction, 5)...)
		require.ErrorContains(t, wait(), "the log has lost transactions")
	})
}
