package applier

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

// locked is a database in which somebody else keeps the row of the mark locked.
type locked struct {
	*memory
	board *retry.Board // of its heartbeats
}

func (l *locked) StartHeartbeat(o heartbeat.Options) func(error) {
	l.board = o.Board
	return func(error) {}
}

func (*locked) Apply(context.Context, *driver.Step[*memoryTx]) error {
	time.Sleep(10 * time.Second) // as long as a statement waits
	return driver.ErrLost
}

// Waiting for another instance is not trouble, unless it never ends.
func TestLockedForTooLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &locked{memory: newMemory()}
		a, err := Open(t.Context(), severalWithPoison(8), db, Options{Name: "a"}, handlersOfWorld()...)
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- a.Run(ctx) }()
		time.Sleep(45 * time.Second)
		require.Equal(t, StateApplying, a.Status()[0].State)
		time.Sleep(45 * time.Second)
		require.Equal(t, StateRetrying, a.Status()[0].State)
		require.Equal(t, "locked", a.Status()[0].Fault.Code)
		time.Sleep(45 * time.Second)
		require.Len(t, db.board.Failures(), 1)
		require.Contains(t, db.board.Failures()[0].Error, "keeps the row of the mark locked")
		cancel()
		require.NoError(t, <-ended)
		require.Empty(t, db.board.Failures())
		require.NoError(t, a.Close())
	})
}
