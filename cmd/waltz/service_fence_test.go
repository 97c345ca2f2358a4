package main

import (
	"encoding/json"
	"log/slog"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

func TestAFenceIsShownAndRolledBack(t *testing.T) {
	t.Parallel()
	th := newTheatre(t, "sqlite")
	seats := service.NewTable[string, seatRow]("seats")
	s, err := service.Open(t.Context(), service.Options{
		Name: "opera", Fence: 5, Log: th.log, Database: sqlite.At(th.db), Logger: slog.New(slog.DiscardHandler),
	}, service.Apply("sold", func(w *service.Writes, s seatSold) { seats.Put(w, s.Seat, seatRow{s.Buyer}) }, seats))
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, s.Run(t.Context())) })
	t.Cleanup(running.Wait)
	_, err = s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(seatSold{"A1", "ann"}) })
	require.NoError(t, err)

	fence := func(code int, args ...string) string {
		return th.waltz(code, append([]string{"service", "fence", "opera", "--log", th.log}, args...)...)
	}
	require.Regexp(t, `\n0 +5 +5 +0\n`, fence(0))
	require.Contains(t, fence(2, "--to", "6"), "has only been at [0 5]")

	require.Contains(t, fence(2, "--back", "--to", "0"), "leave out --to")
	require.Contains(t, fence(2, "--dry-run"), "need a move")
	require.Contains(t, fence(2, "--with", "seats.buyer"), "fence 5 has never had")
	require.Contains(t, fence(1, "--back"), "knows no release with these terms")
	require.Regexp(t, `"refused":\s*\[\s*"this database knows no`, fence(1, "--back", "-o", "json"))
	require.Contains(t, fence(0, "--back", "--force", "--dry-run"), "To undo it then:\n  waltz service fence opera --to 5 --db ")

	var moved fenceStatus
	require.NoError(t, json.Unmarshal([]byte(fence(0, "--to", "0", "--force", "-o", "json")), &moved))
	require.JSONEq(t, `{"service":"opera","partitions":[{"partition":0,"fence":0,"highest":5,"since":2}]}`, fence(0, "-o", "json"))
	require.Regexp(t, `\n0 +5 +5 +3\n`, th.waltz(0, append(moved.Move.Undo[1:], "--log", th.log)...))
	require.Contains(t, th.waltz(1, "service", "fence", "ballet", "--log", th.log), `no service "ballet"`)

	t.Run("the status admits the only instance again", func(t *testing.T) {
		testrun.Long(t)
		fence(0, "--to", "0", "--force")
		status := statustest.New(t, &built.Programs, "--log", th.log, "--db", th.db)
		status.Repairs(status.Turns(runbook.ServiceDown, "fence"))
	})
}
