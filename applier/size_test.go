package applier

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
)

// demoted is a database in a switchover. The first large step waits for a lock until it times out,
// and the next step is refused.
type demoted struct {
	*memory
	failed int
}

var errLockTimeout = errors.New("lock wait timeout")

func (d *demoted) Apply(ctx context.Context, s *driver.Step[*memoryTx]) error {
	switch {
	case d.failed == 0 && s.Transactions > 1:
		d.failed++
		time.Sleep(10 * time.Second)
		return errLockTimeout
	case d.failed == 1:
		d.failed++
		return WithClass(ClassBackOff, errMemory)
	}
	time.Sleep(time.Millisecond) // so that the feed is ahead
	return d.memory.Apply(ctx, s)
}

func (d *demoted) Fault(err error) (Fault, bool) {
	if errors.Is(err, errLockTimeout) {
		return Fault{Class: ClassRetry, TooMuch: true}, true
	}
	return d.memory.Fault(err)
}

func TestStepsGrowAgainAtOnceAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &demoted{memory: newMemory()}
		o := Options{Name: "a", BatchTransactionsMax: 8, Policy: PolicyDeadLetter}
		a, err := Open(t.Context(), severalWithPoison(64), db, o, handlersOfWorld()...)
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- a.Run(ctx) }()
		time.Sleep(15 * time.Second)
		status := a.Status()[0]
		cancel()
		require.NoError(t, <-ended)
		require.NoError(t, a.Close())
		require.Equal(t, 2, db.failed)
		require.Zero(t, status.SizeMax)
	})
}
