package servicedb

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAFenceIsRolledBackAndForward(t *testing.T) {
	t.Parallel()
	type seatSold struct{ Seat, Buyer string }
	type seatRow struct{ Buyer string }
	log := waltztest.New(t, 1)
	db := "sqlite://" + filepath.Join(t.TempDir(), "view.db")
	start := func(version, fence int) *service.Service {
		seats := service.NewTable[string, seatRow]("seats")
		s, err := service.Open(t.Context(), service.Options{
			Name: "opera", Version: version, Fence: fence, Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()},
			Database: sqlite.At(db), Logger: slog.New(slog.DiscardHandler),
		}, service.Apply("sold", func(w *service.Writes, s seatSold) { seats.Put(w, s.Seat, seatRow{s.Buyer}) }, seats))
		require.NoError(t, err)
		var running sync.WaitGroup
		running.Go(func() { assert.NoError(t, s.Run(t.Context())) })
		t.Cleanup(running.Wait)
		return s
	}
	sell := func(s *service.Service) error {
		_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(seatSold{"A1", "ann"}) })
		return err
	}
	versions := func() []Version {
		survey, err := Find(t.Context(), db)
		require.NoError(t, err)
		return survey.Of("opera")
	}
	awaitActive := func(version int) {
		require.Eventually(t, func() bool { return versions()[version-1].Active }, time.Minute, 10*time.Millisecond)
	}
	move := func(log *waltztest.Log, to int) error {
		f := Fence{Log: log.Client(), Versions: versions(), Limit: context.WithCancel, Status: func(string) {}}
		if err := f.Read(t.Context()); err != nil {
			return err
		}
		_, err := f.Move(t.Context(), Move{Target: fence.Target{To: &to}})
		return err
	}
	old := start(1, 0)
	require.NoError(t, sell(old))
	next := start(2, 5)
	require.NoError(t, sell(next))
	require.ErrorContains(t, move(log, 6), "has only been at [0 5]")

	for range 2 { // a repeat appends nothing
		require.NoError(t, move(log, 0))
		require.Len(t, log.All(0), 4)
	}
	require.ErrorIs(t, sell(next), service.ErrFenced)
	require.NoError(t, sell(old))
	awaitActive(1)

	require.NoError(t, move(log, 5))
	require.ErrorIs(t, sell(old), service.ErrFenced)
	require.NoError(t, sell(next))
	awaitActive(2)

	require.ErrorContains(t, move(waltztest.New(t, 1), 0), "does not follow the log")
}
