package owner

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/txcontext"
)

// rig is an instance whose steps succeed, unless a test says otherwise.
type rig struct {
	*Owner
	standing atomic.Int32
	failing  atomic.Int32 // a step
	attempts atomic.Int32 // of that step
	moved    chan struct{}
	draining chan struct{}
	ended    chan error
}

var errRepair = lifecycle.Blocked{Reason: errors.New("repair it")}

func start(ctx context.Context, failing lifecycle.Step, jobs ...Job) *rig {
	r := &rig{Owner: New(ctx), moved: make(chan struct{}), draining: make(chan struct{}), ended: make(chan error, 1)}
	r.failing.Store(int32(failing))

	in := Instance{
		Start: lifecycle.Start{CatchUpFirst: true}, Jobs: jobs, FenceMoved: r.moved, Draining: r.draining,
		Notify: func(_, _ lifecycle.Status) {}, Logger: slog.New(slog.DiscardHandler),
		Facts: func() lifecycle.Facts {
			return lifecycle.Facts{Standing: fence.Standing(r.standing.Load()), IndexesReady: failing != lifecycle.Fill}
		},
		Do: func(_ context.Context, step lifecycle.Step, _ bool) error {
			if int32(step) != r.failing.Load() {
				return nil
			}
			r.attempts.Add(1)
			return errRepair
		},
	}
	go func() { r.ended <- r.Run(ctx, in) }()

	synctest.Wait()
	return r
}

func (r *rig) moveFence(to fence.Standing) {
	r.standing.Store(int32(to))
	r.moved <- struct{}{}
	synctest.Wait()
}

// slowJob counts its calls, and returns only when it was canceled and released.
func slowJob(in lifecycle.State, calls *atomic.Int32, release <-chan struct{}) Job {
	return Job{In: in, Run: func(ctx context.Context) error {
		calls.Add(1)
		<-ctx.Done()
		<-release
		return nil
	}}
}

func TestAJobBeginsAgainOnlyAfterItHasReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		release := make(chan struct{})
		r := start(t.Context(), lifecycle.None, slowJob(lifecycle.Active, &calls, release))

		r.moveFence(fence.Fenced)
		r.moveFence(fence.Admitted)
		require.EqualValues(t, 1, calls.Load())

		close(release)
		synctest.Wait()
		require.EqualValues(t, 2, calls.Load())
	})
}

func TestAStopWaitsForTheJobsThatAreHandingOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		r := start(t.Context(), lifecycle.None, slowJob(lifecycle.Active, new(atomic.Int32), release))

		close(r.draining)
		r.Stop()
		synctest.Wait()
		require.Equal(t, lifecycle.Draining, r.Status().State)
		require.NoError(t, r.Life().Err())

		close(release)
		require.NoError(t, <-r.ended)
	})
}

func TestTheErrorOfAJobEndsTheInstance(t *testing.T) {
	for failure, want := range map[error]lifecycle.State{io.EOF: lifecycle.Stopped, ErrLost: lifecycle.Lost} {
		synctest.Test(t, func(t *testing.T) {
			job := Job{In: lifecycle.Running, Run: func(context.Context) error { return failure }}

			r := start(t.Context(), lifecycle.Check, job)

			require.Equal(t, want == lifecycle.Stopped, errors.Is(<-r.ended, failure))
			require.Equal(t, want, r.Status().State)
			require.ErrorIs(t, r.Await(t.Context()), txcontext.ErrClosed)
		})
	}
}

func TestARequestAfterARepairWaitsForNoTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r := start(t.Context(), lifecycle.Check)
		require.ErrorIs(t, r.Await(t.Context()), errRepair)

		r.failing.Store(int32(lifecycle.None))

		require.NoError(t, r.Await(t.Context()))
		require.Zero(t, time.Since(began))
	})
}

func TestRequestsDoNotRepeatAFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t.Context(), lifecycle.Fill)

		for range 10 {
			require.ErrorIs(t, r.Await(t.Context()), errRepair)
		}

		require.EqualValues(t, 1, r.attempts.Load())
	})
}
