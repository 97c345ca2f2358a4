package service_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

func TestEffectLearnsItsAttempt(t *testing.T) {
	s := onSQLite(t, 1).clocked().leased(time.Second)
	attempts := make(chan service.Attempt, 8)
	events := func(reply func(ctx context.Context) error) []service.Event {
		return withLibrary(service.Effect("announce", func(ctx context.Context, _ string, _ lent) (any, error) {
			attempts <- service.AttemptOf(ctx)
			return nil, reply(ctx)
		}).With(service.ReactionOptions{Attempts: 2, BackoffMin: time.Millisecond}))
	}
	failing := events(func(context.Context) error { return errors.New("busy") })
	working := events(func(context.Context) error { return nil })
	first := service.Attempt{Number: 1}
	doubtful := service.Attempt{Number: 1, MayHaveRun: true}

	r := s.start(failing...)
	r.put(lent{"fails"})
	require.Equal(t, first, <-attempts)
	require.Equal(t, service.Attempt{Number: 2, MayHaveRun: true}, <-attempts)
	s.awaitKeys("waltz.aside:", 1)
	s.ask(reaction.Retry, "announce")
	require.Equal(t, doubtful, <-attempts, "an operator's retry")
	s.awaitKeys("waltz.aside:", 2)
	s.ask(reaction.Discard, "announce")
	s.outcomes("announce", 1)
	require.NoError(t, r.stop())

	s.held().after(working, lent{"while nobody owns the lane"})
	r = s.start(events(func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	})...)
	require.Equal(t, first, <-attempts)
	require.NoError(t, r.Close())

	r = s.leased(100 * time.Millisecond).start(working...)
	require.Equal(t, doubtful, <-attempts, "a takeover")
	s.outcomes("announce", 2)
	r.put(lent{"after the takeover"})
	require.Equal(t, first, <-attempts)

	box := service.NewSandbox(failing...)
	require.NoError(t, box.Given(lent{"a"}))
	for _, want := range []service.Attempt{first, {Number: 2, MayHaveRun: true}} {
		_, err := box.Advance(0)
		require.Error(t, err)
		require.Equal(t, want, <-attempts)
	}
	require.Zero(t, service.AttemptOf(t.Context()))
}
