package applier

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// setBack sets the database back to a mark. That happens when a standby takes over
// that lacks the last commits.
func (m *memory) setBack(mark waltz.ID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	row := m.rows[0]
	row.HighWaterMark = mark
	m.rows[0], m.state.applied[0] = row, m.state.applied[0][:mark+1]
}

// The database loses commits while nothing is appended. They must be applied again.
func TestMarkSetBackWhileIdle(t *testing.T) {
	log := script{pieces: []int{10}}
	for id := range waltz.ID(10) {
		log.all = append(log.all, waltz.Committed{ID: id, Header: single.Header, Data: []byte("good")})
	}
	for name, mode := range map[string]Mode{"race": ModeRace, "lease": ModeLease} {
		t.Run(name, func(t *testing.T) {
			db := newMemory()
			o := Options{Name: "a", Instance: "me", Mode: mode, Internal: viewtuning.Options{LettersEvery: time.Millisecond}}
			a, err := Open(t.Context(), &log, db, o, handlersOfWorld()...)
			require.NoError(t, err)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- a.Run(ctx) }()
			require.NoError(t, a.WaitFor(t.Context(), 0, 9))

			db.setBack(4)
			require.Eventually(t, func() bool {
				mark := waltz.None
				err := a.Snapshot(t.Context(), 0, "", func(_ context.Context, _ *effects, at txcontext.State) error { mark = at.Mark; return nil })
				return err == nil && mark == 9
			}, 10*time.Second, time.Millisecond)
			cancel()
			require.NoError(t, <-ended)
			require.Len(t, db.state.applied[0], 10)
			require.NoError(t, a.Close())
		})
	}
}

// openSetBack returns an applier that has read mark 9 from a database that has since gone back to mark 4.
func openSetBack(t *testing.T, o Options) *Applier[*memoryTx, *effects] {
	t.Helper()
	log, db := script{}, newMemory()
	a, err := Open(t.Context(), &log, db, o, handlersOfWorld()...)
	require.NoError(t, err)
	row := db.rows[0]
	row.HighWaterMark, db.state.applied[0] = 9, make([]waltz.ID, 10)
	db.rows[0] = row
	require.NoError(t, a.WaitFor(t.Context(), 0, 9))

	db.setBack(4)
	return a
}

// WaitFor must not rely forever on a mark that was read once.
func TestWaitForReadsTheMark(t *testing.T) { synctest.Test(t, testWaitForReadsTheMark) }

func testWaitForReadsTheMark(t *testing.T) {
	a := openSetBack(t, Options{Name: "a", Internal: viewtuning.Options{LettersEvery: time.Nanosecond}})
	time.Sleep(time.Microsecond) // the mark that was read is now too old
	soon, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	var wait *WaitError
	require.ErrorAs(t, a.WaitFor(soon, 0, 9), &wait)
	require.Equal(t, waltz.ID(4), wait.HighWaterMark)
	require.NoError(t, a.Close())
}

// A caller whose snapshot is too old calls WaitFor, and tries again. It would spin if WaitFor returned at once.
func TestALowerMarkCountsBeforeTheClockHasTicked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openSetBack(t, Options{Name: "a"})
		require.NoError(t, a.Snapshot(t.Context(), 0, "", func(context.Context, *effects, txcontext.State) error { return nil }))
		soon, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, a.WaitFor(soon, 0, 9), context.DeadlineExceeded)
		require.NoError(t, a.Close())
	})
}
