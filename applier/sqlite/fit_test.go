package sqlite_test

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
)

// discarding is a log that has discarded the transactions below first.
type discarding struct {
	*memlog.Log
	first       atomic.Int64
	subscribing func() // may be nil
}

func (l *discarding) Stamp(ctx context.Context, p waltz.Partition, id waltz.ID) (waltz.Stamp, error) {
	if int64(id) < l.first.Load() {
		return 0, waltz.ErrTrimmed
	}
	return l.Log.Stamp(ctx, p, id)
}

func (l *discarding) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	if l.subscribing != nil {
		l.subscribing()
	}
	if int64(o.From) < l.first.Load() {
		return nil, waltz.ErrTrimmed
	}
	return l.Log.Subscribe(ctx, o)
}

// applyAll opens a view, and applies up to the end of its first partition.
func applyAll(t *testing.T, log applier.Log, address string, set ...waltz.Partition) error {
	a, err := sqlite.OpenLog(t.Context(), log, address, applier.Options{Name: "view", Partitions: set})
	if err != nil {
		return err
	}
	defer a.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var waiting sync.WaitGroup
	waiting.Go(func() {
		p := a.Partitions()[0]
		end, _ := log.HighWaterMark(ctx, p)
		var stopped *applier.StoppedError
		if err := a.WaitFor(ctx, p, end); !errors.As(err, &stopped) && !errors.Is(err, applier.ErrDiverged) { // otherwise Run ends by itself
			cancel()
		}
	})
	err = a.Run(ctx)
	cancel()
	waiting.Wait()
	return err
}

func fileIn(t *testing.T) string { return "sqlite://" + filepath.Join(t.TempDir(), "view.db") }

func TestAViewOnALogThatDiscards(t *testing.T) {
	log := &discarding{Log: memlog.New("log", 1)}
	grow := func(n int) { log.Append(0, make([]waltz.Transaction, n)...) }
	view := fileIn(t)
	grow(3)
	require.NoError(t, applyAll(t, log, view))

	grow(2)
	log.first.Store(3)
	require.NoError(t, applyAll(t, log, view), "its last transaction is just below the first")
	require.ErrorIs(t, applyAll(t, log, fileIn(t)), waltz.ErrTrimmed, "a new view")

	grow(2)
	log.first.Store(6)
	err := applyAll(t, log, view)
	require.ErrorIs(t, err, waltz.ErrTrimmed)
	require.ErrorContains(t, err, "needs transaction 5 next")

	log.LoseEnd(0, 4)
	grow(3)
	log.first.Store(5)
	require.ErrorIs(t, applyAll(t, log, view), applier.ErrDiverged)
	row := driver.Row{HighWaterMark: 4, Stamp: 1}
	row.LogID = "log"
	_, err = applier.Fits(t.Context(), log, row)
	require.ErrorIs(t, err, applier.ErrDiverged, "without a feed that would notice")
	row.HighWaterMark = waltz.None
	row.Stamp = 0
	_, err = applier.Fits(t.Context(), log, row)
	require.ErrorIs(t, err, waltz.ErrTrimmed)
}

func TestAnOvertakenInstanceSurvivesDiscarding(t *testing.T) {
	log := &discarding{Log: memlog.New("log", 1)}
	view := fileIn(t)
	log.Append(0, make([]waltz.Transaction, 3)...)
	again := make(chan struct{})
	log.subscribing = func() {
		if log.first.Load() > 0 {
			close(again)
			return
		}
		require.NoError(t, applyAll(t, log.Log, view))
		log.first.Store(2)
	}
	a, err := sqlite.OpenLog(t.Context(), log, view, applier.Options{Name: "view"})
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- a.Run(t.Context()) }()
	select {
	case err := <-ended:
		t.Errorf("the view has stopped: %v", err)
	case <-again:
	}
	require.NoError(t, a.Close())
}

func TestASetContinuesWithARestoredLog(t *testing.T) {
	log := memlog.New("log", 3)
	log.Append(2, make([]waltz.Transaction, 2)...)
	view := fileIn(t)
	require.NoError(t, applyAll(t, log, view, 2))

	// A release without sets refuses a view that has a row of another log.
	db, err := sqlite.OpenDB(view)
	require.NoError(t, err)
	defer db.Close()
	var others int
	require.NoError(t, db.QueryRow(`SELECT count(*) FROM waltz_high_water_marks WHERE log_id <> 'log'`).Scan(&others))
	require.Equal(t, 2, others)

	require.ErrorIs(t, applyAll(t, log.Restore("short", waltz.None, waltz.None, 0), view, 2), applier.ErrDiverged)
	restored := log.Restore("restored", waltz.None, waltz.None, 1)
	require.ErrorIs(t, applyAll(t, restored, view), applier.ErrOtherSet)
	require.NoError(t, applyAll(t, log, view, 2), "the refused start has not bound it")
	require.NoError(t, applyAll(t, restored, view, 2))
	require.ErrorIs(t, applyAll(t, log, view, 2), applier.ErrOtherLog)
}
