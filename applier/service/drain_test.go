package service_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func TestReadinessNamesTheState(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	opened, err := service.Open(t.Context(), s.Options, bank...)
	require.NoError(t, err)
	require.ErrorContains(t, opened.Check(t.Context()), "has not called Run or Serve yet")
	require.NoError(t, opened.Close())
	require.ErrorIs(t, opened.Run(t.Context()), applier.ErrClosed)

	r := s.start(bank...)
	r.put(funded{"a", 1})
	r.Drain()
	require.EqualError(t, r.Check(t.Context()), "the instance is shutting down")
	r.put(funded{"a", 1})

	require.NoError(t, r.stop())
	require.EqualError(t, r.Check(t.Context()), "the instance is stopped")
}

func TestServeKeepsServingUntilABalancerCanHaveNoticed(t *testing.T) {
	t.Parallel()
	o := onSQLite(t, 1).Options
	o.StopDelay = time.Hour
	s, err := service.Open(t.Context(), o, bank...)
	require.NoError(t, err)
	address := dbtest.FreeAddress(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, address, service.Respond(s, acceptFunds)) }()
	fund := func() (*http.Response, error) {
		return http.Post("http://"+address, "application/json", strings.NewReader(fundA))
	}
	soon(t, "it is ready", func() bool { return s.Check(t.Context()) == nil })
	answer, err := fund()
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())

	stop()
	soon(t, "it is not ready", func() bool { return s.Check(t.Context()) != nil })

	for range 2 { // the second request needs a new connection
		answer, err := fund()
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, http.StatusOK, answer.StatusCode)
		require.True(t, answer.Close, "a proxy must not reuse the connection")
	}
	require.NoError(t, s.Close())
	require.NoError(t, <-served, "a service that has ended waits for no balancer")
}

// The checks have passed, and a late duplicate has kept the index from being sealed.
func TestADrainingInstanceDoesNotResumeItsTakeover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		old := s.start(newRoster().kind())
		old.put(enrol(1, "ann", "t0"))
		next := s.start(fullRoster().kind())
		s.eventually(func() bool { return len(s.logged(fence.Kind)) > 0 })
		old.put(enrol(2, "Ann", "t0"))
		settle()

		next.Drain()
		old.put(enrol(2, "bob", "t0"))
		settle()

		require.ErrorContains(t, next.tryPut(enrol(3, "cid", "t0")), "shutting down")
		old.put(enrol(3, "cid", "t0"))
	})
}

func TestTheLimitOfAStopCountsFromDrainForDecisions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.StopMax = 7 * time.Second
		r := s.start(bank...)
		decided := make(chan error, 1)
		go func() {
			decided <- r.do(func(d *service.Decision) error {
				<-d.Context().Done()
				return context.Cause(d.Context())
			})
		}()
		settle()

		began := time.Now()
		r.Drain()
		settle()
		require.NoError(t, r.stop())

		require.Equal(t, s.StopMax, time.Since(began))
		require.Error(t, <-decided)
	})
}

func TestNoDecisionWaitsForReactionsThatADrainHasKeptFromStarting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		mail := service.Effect("mail", func(context.Context, string, funded) (any, error) { return nil, nil })
		s, err := service.Open(t.Context(), onSQLite(t, 1).Options, onFunded, mail)
		require.NoError(t, err)
		s.Drain()
		defer parallel.Start(t.Context(), func(ctx context.Context) { _ = s.Run(ctx) })()

		err = (&running{Service: s, t: t}).tryPut(funded{"a", 1})

		require.NotErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, service.CodeUnavailable, s.CodeOf(err))
	})
}

func TestOnlyAStopDuringATakeoverWarns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after([]service.Event{newRoster().kind()}, enrol(1, "ann", "t0"))

		interrupted := s.start(fullRoster().kind())
		s.eventually(func() bool { return len(s.logged(fence.Kind)) > 0 })
		require.NoError(t, interrupted.stop())
		require.Contains(t, interrupted.logged(), "start this release again")

		again := s.start(fullRoster().kind())
		again.put(enrol(2, "bob", "t0"))
		require.NoError(t, again.stop())
		require.NotContains(t, again.logged(), "start this release again")
	})
}
