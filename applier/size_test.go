package applier

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// failingSteps is a database whose steps fail if fail returns an error.
type failingSteps struct {
	*memory
	fail func(context.Context, *driver.Step[*memoryTx]) error
}

var errLockTimeout = errors.New("lock wait timeout")

func (d failingSteps) Apply(ctx context.Context, s *driver.Step[*memoryTx]) error {
	time.Sleep(time.Millisecond) // so that the feed is ahead
	if err := d.fail(ctx, s); err != nil {
		return err
	}
	return d.memory.Apply(ctx, s)
}

func (d failingSteps) Fault(err error) (Fault, bool) {
	if errors.Is(err, errLockTimeout) {
		return Fault{Class: ClassRetry, TooMuch: true}, true
	}
	return d.memory.Fault(err)
}

// cutInHandlers loses the connection of a step while its handlers run.
func cutInHandlers(ctx context.Context, s *driver.Step[*memoryTx]) error {
	s.Work(ctx, new(memoryTx))
	time.Sleep(5 * time.Second)
	return WithClass(ClassBackOff, errMemory)
}

// sizeAfter applies 64 transactions in batches of 8, and returns the limit of a step at the end.
func sizeAfter(t *testing.T, fail func(context.Context, *driver.Step[*memoryTx]) error) (size int) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Name: "a", BatchTransactionsMax: 8, Policy: PolicyDeadLetter}
		a, err := Open(t.Context(), severalWithPoison(64), failingSteps{newMemory(), fail}, o, handlersOfWorld()...)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, a.Run(ctx))
		require.EqualValues(t, 63, a.Status()[0].HighWaterMark)
		size = a.Status()[0].SizeMax
		require.NoError(t, a.Close())
	})
	return size
}

// In a switchover, a step waits for a lock until it times out, and the next one is refused.
func TestStepsGrowAgainAtOnceAfterAnOutage(t *testing.T) {
	failed := 0
	size := sizeAfter(t, func(_ context.Context, s *driver.Step[*memoryTx]) error {
		switch {
		case failed == 0 && s.Transactions > 1:
			failed++
			time.Sleep(10 * time.Second)
			return errLockTimeout
		case failed == 1:
			failed++
			return WithClass(ClassBackOff, errMemory)
		}
		return nil
	})
	require.Equal(t, 2, failed)
	require.Zero(t, size)
}

func TestStepsGrowAgainAtOnceAfterTwoLostConnections(t *testing.T) {
	failed := 0
	size := sizeAfter(t, func(ctx context.Context, s *driver.Step[*memoryTx]) error {
		if failed == 2 || s.Transactions <= 1 {
			return nil
		}
		failed++
		return cutInHandlers(ctx, s)
	})
	require.Equal(t, 2, failed)
	require.Zero(t, size)
}

func TestStepsStaySmallIfLargeOnesAlwaysLoseTheirConnection(t *testing.T) {
	failed := 0
	size := sizeAfter(t, func(ctx context.Context, s *driver.Step[*memoryTx]) error {
		if s.Transactions <= 4 {
			return nil
		}
		failed++
		return cutInHandlers(ctx, s)
	})
	require.LessOrEqual(t, failed, 4)
	require.Positive(t, size)
}

func TestBatchesAreLargerOnlyFarBehindTheLog(t *testing.T) {
	for committed, want := range map[waltz.ID]int{backlogMin: 10, 2 * backlogMin: 30} {
		q := newQueue(Options{BatchTransactionsMax: 10, BatchBytesMax: 1 << 20, BacklogFactor: 3}, newBatch(nil, reading{unknown: StopUnknown}), waltz.None)
		in := waltz.Batch{Committed: committed}
		for id := range waltz.ID(100) {
			in.Transactions = append(in.Transactions, waltz.Committed{ID: id})
		}

		taken, err := q.fill("a", in)

		require.NoError(t, err)
		require.Equal(t, want, taken)
	}
}
