package bench

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestQuantile(t *testing.T) {
	all := make([]time.Duration, 200)
	for i := range all {
		all[len(all)-1-i] = time.Duration(i)
	}
	require.Equal(t, time.Duration(100), Quantile(all, 50))
	require.Equal(t, time.Duration(198), Quantile(all, 99))
	require.Equal(t, time.Duration(7), Quantile([]time.Duration{7}, 99))
}

func TestBestRunCounts(t *testing.T) {
	var s Speed
	s.better(Speed{PerSec: 100, CPU: 100, Allocs: 3})
	s.better(Speed{PerSec: 50, CPU: 50, Allocs: 4})
	require.Equal(t, Speed{PerSec: 100, CPU: 50, Allocs: 3}, s)
}

func TestEachRoundBeginsWithAnotherRun(t *testing.T) {
	var order string
	run := func(name string) func() error { return func() error { order += name; return nil } }
	require.NoError(t, Turns(3, func(string) { order += " " }, run("a"), run("b"), run("c")))
	require.Equal(t, " abc bca cab", order)
}

// The warm-up does not count, a refused call counts apart, and Drain waits for the last calls.
func TestLoadCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := []error{nil, nil, ErrRefused}
		l := Start(t.Context(), len(answers), func() Call {
			answer := answers[0]
			answers = answers[1:]
			return func(ctx context.Context) error {
				time.Sleep(time.Millisecond)
				return cmp.Or(ctx.Err(), answer)
			}
		})
		l.Run(5500 * time.Microsecond)
		l.Reset()
		require.InDelta(t, 2000, l.Run(10*time.Millisecond), 1e-6)
		require.NoError(t, l.Drain())
		require.EqualValues(t, 22, l.Tally().Done.Load())
		require.EqualValues(t, 11, l.Tally().Refused.Load())
		require.Equal(t, time.Millisecond, l.Tally().Quantile(99))
	})
}

// On a busy machine, the time of a short load can be up before its goroutines have begun.
func TestALoadThatIsDrainedAtOnceHasMadeCalls(t *testing.T) {
	call := func(context.Context) error { return nil }

	for range 100 {
		closed := Start(t.Context(), 8, func() Call { return call })
		require.NoError(t, closed.Drain())
		require.GreaterOrEqual(t, closed.Tally().Done.Load(), int64(8))

		open := StartAtRate(t.Context(), 1000, call)
		require.NoError(t, open.Drain())
		require.Positive(t, open.Tally().Done.Load())
	}
}

func TestFailureEndsTheWait(t *testing.T) {
	boom := errors.New("boom")
	fail := func(context.Context) error { return boom }
	l := Start(t.Context(), 2, func() Call { return fail })
	l.Run(time.Hour)
	require.ErrorIs(t, l.Drain(), boom)
	require.Equal(t, boom, While(t.Context(), fail, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }))
}

func TestAnOpenLoopDoesNotWaitForAnswers(t *testing.T) {
	begun := make(chan struct{}, unansweredMax)
	before := time.Now()
	l := StartAtRate(t.Context(), 1000, func(ctx context.Context) error {
		begun <- struct{}{}
		<-ctx.Done()
		return nil
	})
	defer l.Stop()
	for range 11 {
		<-begun
	}
	require.GreaterOrEqual(t, time.Since(before), 10*time.Millisecond)
}
