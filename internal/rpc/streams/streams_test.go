package streams_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/streams"
)

var errStopped = errors.New("stopped")

// other is the other side of a stream.
type other struct {
	ends   chan error // what Receive returns
	wake   chan struct{}
	open   int // answers that are missing; only the sender uses it
	sent   int
	looked int
}

func newOther(open int) *other {
	return &other{ends: make(chan error, 1), wake: make(chan struct{}), open: open}
}

func (o *other) stream() streams.Stream {
	return streams.Stream{
		Receive: func() error { return <-o.ends },
		Send: func() (done bool, err error) {
			o.sent++
			return o.sent >= o.open, nil
		},
		Wake: o.wake,
	}
}

func TestStreamEndsWhenEverythingIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, o := streams.New(errStopped), newOther(3)
		ended := make(chan error, 1)
		go func() { ended <- g.Serve(t.Context(), o.stream()) }()
		o.wake <- struct{}{}
		o.ends <- nil
		synctest.Wait()
		require.Empty(t, ended, "one answer is missing")
		o.wake <- struct{}{}
		require.NoError(t, <-ended)
		require.Equal(t, 3, o.sent)
	})
}

func TestStreamEndsWithTheErrorOfItsReceiver(t *testing.T) {
	g, o := streams.New(errStopped), newOther(1)
	broken := errors.New("broken")
	o.ends <- broken
	require.ErrorIs(t, g.Serve(t.Context(), o.stream()), broken)
}

func TestLookIsCalledBetweenAnswers(t *testing.T) {
	g, o := streams.New(errStopped), newOther(1)
	s := o.stream()
	tick := make(chan time.Time)
	s.Tick, s.Look = tick, func() { o.looked++ }
	ended := make(chan error, 1)
	go func() { ended <- g.Serve(t.Context(), s) }()
	tick <- time.Time{}
	o.ends <- nil
	require.NoError(t, <-ended)
	require.Equal(t, 1, o.looked)
	require.Equal(t, 2, o.sent)
}

// Close refuses new streams only. Stop sends the last answers. It does not wait for ever for a receiver that does not end.
func TestStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, o := streams.New(errStopped), newOther(9)
		ended := make(chan error, 1)
		go func() { ended <- g.Serve(t.Context(), o.stream()) }()
		synctest.Wait()
		g.Close()
		require.ErrorIs(t, g.Go(func() { t.Error("received after Close") }), errStopped)
		synctest.Wait()
		require.Empty(t, ended, "the stream goes on")
		began := time.Now()
		g.Stop(context.Background())
		require.Equal(t, time.Second, time.Since(began))
		require.ErrorIs(t, <-ended, errStopped)
		require.Equal(t, 1, o.sent)
		require.Error(t, g.Running().Err())

		o.ends <- nil // now the receiver ends, too
		began = time.Now()
		g.Stop(context.Background())
		require.Zero(t, time.Since(began))
	})
}
