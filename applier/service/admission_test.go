package service_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
)

// hotBank has a route whose decisions take 80 ms on the wallet "hot", and no time on others.
type hotBank struct {
	*running
	route      http.Handler
	executions atomic.Int64
}

func startHotBank(s site) *hotBank {
	b := &hotBank{running: s.start(bank...)}
	b.put(funded{"hot", 0}, funded{"quiet", 0})
	s.log.Delay(roundTrip)

	b.route = service.Handle(b.Service, func(d *service.Decision, f funded) error {
		if _, _, err := wallets.Find(d, f.Wallet); err != nil {
			return err
		}
		if f.Wallet == "hot" {
			b.executions.Add(1)
			time.Sleep(80 * time.Millisecond)
		}
		return d.Put(f)
	})
	return b
}

func (b *hotBank) fund(wallet, key string, patience time.Duration) *httptest.ResponseRecorder {
	ctx, leave := context.WithCancel(b.t.Context())
	defer time.AfterFunc(patience, leave).Stop()
	r := httptest.NewRequestWithContext(ctx, "POST", "/", strings.NewReader(`{"Wallet":"`+wallet+`","Amount":1}`))
	r.Header.Set("Idempotency-Key", key)

	w := httptest.NewRecorder()
	b.route.ServeHTTP(w, r)
	return w
}

// arrive makes 50 calls a second.
func arrive(calls int, call func(n int)) {
	var all sync.WaitGroup
	for n := range calls {
		all.Go(func() { call(n) })
		time.Sleep(20 * time.Millisecond)
	}
	all.Wait()
}

func TestAHotRowCostsOnlyItsOwnCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startHotBank(onSQLite(t, 1))
		var served atomic.Int64

		arrive(600, func(n int) {
			if n%10 == 9 {
				assert.Equal(t, http.StatusOK, b.fund("quiet", "", 2*roundTrip).Code, n)
			} else if b.fund("hot", fmt.Sprint(n), 2*time.Second).Code == http.StatusOK {
				served.Add(1)
			}
		})

		assert.Greater(t, served.Load(), int64(110))
		assert.Less(t, b.executions.Load(), 3*served.Load())
		stats := b.Stats()
		assert.Zero(t, stats.Refused)
		assert.EqualValues(t, 540-served.Load(), stats.Abandoned)
		assert.Greater(t, stats.Lost, stats.Abandoned*8/10)
		assert.Less(t, strings.Count(b.logged(), "level=WARN"), 10)
	})
}

func TestTheSurplusOfPatientCallersIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startHotBank(onSQLite(t, 1))
		var served, refused atomic.Int64

		arrive(900, func(n int) {
			key := []string{"", fmt.Sprint(n)}[n%2]
			answer := b.fund("hot", key, time.Minute)
			if answer.Code == http.StatusOK {
				served.Add(1)
			}
			if text := answer.Body.String(); strings.Contains(text, "overloaded") {
				refused.Add(1)
				assert.Equal(t, "1", answer.Header().Get("Retry-After"))
				assert.Equal(t, key == "", strings.Contains(text, "nothing was done"), text)
			}
		})

		assert.Greater(t, served.Load(), int64(190))
		assert.Greater(t, refused.Load(), int64(600))
		assert.EqualValues(t, refused.Load(), b.Stats().Refused)
	})
}

func TestCallersWhoLeaveAnIdleServiceAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := onSQLite(t, 1).start(bank...)
		r.put(funded{"a", 1})
		before := r.Stats().Requests

		arrive(200, func(n int) {
			patience := []time.Duration{300 * time.Millisecond, time.Second}[min(n%4, 1)]
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			_, _ = r.Decide(ctx, "", func(*service.Decision) error { return retry.Sleep(ctx, 400*time.Millisecond) })
		})

		stats := r.Stats()
		assert.EqualValues(t, 200, stats.Requests-before)
		assert.NotZero(t, stats.Abandoned)
		assert.Zero(t, stats.Lost)
	})
}

func TestABusyInstanceIsReadyBeforeAProberGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		b := startHotBank(s)
		var callers sync.WaitGroup
		defer callers.Wait()
		callers.Go(func() { arrive(150, func(n int) { b.fund("hot", fmt.Sprint(n), 2*time.Second) }) })
		time.Sleep(2 * time.Second)
		s.log.Delay(2 * time.Second)

		began := time.Now()
		assert.NoError(t, b.Check(t.Context()))
		assert.Less(t, time.Since(began), 500*time.Millisecond)
	})
}

func TestABurstOnAHotRowLosesNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startHotBank(onSQLite(t, 1))

		arrive(100, func(n int) { assert.Equal(t, http.StatusOK, b.fund("hot", fmt.Sprint(n), time.Minute).Code) })

		require.Equal(t, []string{"hot|100", "quiet|0"}, b.rows(2, allWallets))
	})
}

func TestNoDecisionBeginsForACallerWhoHasLeft(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(bank...)
	r.put(funded{"a", 1})
	ctx, leave := context.WithCancel(t.Context())
	leave()

	for range 50 {
		_, err := r.Decide(ctx, "", func(*service.Decision) error { panic("executed") })
		require.ErrorIs(t, err, context.Canceled)
	}
}

func TestTheBodyOfAnImportCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(bank...)
		r.put(funded{"a", 0})
		s.log.Delay(roundTrip)

		send(r.Limit(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
			var workers sync.WaitGroup
			for range 200 {
				workers.Go(func() {
					_, err := r.Decide(request.Context(), "", func(d *service.Decision) error { return d.Put(funded{"a", 1}) })
					assert.NoError(t, err)
				})
			}
			workers.Wait()
		})), "POST /", strings.Repeat(" ", 1_000_000))

		require.Equal(t, []string{"a|200"}, r.rows(2, allWallets))
	})
}

func TestReactionsRunWhileQueriesHoldAllConnections(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s = s.clocked()
		phoned := make(chan struct{}, 1)
		r := s.start(withAlarms(ring, service.Effect("phone", func(context.Context, string, alarmRung) (any, error) {
			parallel.Wake(phoned)
			return nil, nil
		}))...)
		r.put(s.alarmIn(week, "first", 1))

		ctx, cancel := context.WithCancel(t.Context())
		var queries sync.WaitGroup
		defer queries.Wait()
		defer cancel()
		var running atomic.Int32
		for range 40 {
			queries.Go(func() {
				_ = r.Read(ctx, func(context.Context, service.View) error {
					running.Add(1)
					<-ctx.Done()
					return nil
				})
			})
		}
		soon(t, "the queries run", func() bool { return running.Load() >= 7 })

		require.NoError(t, r.tryPut(s.alarmIn(-time.Hour, "second", 1)))
		soon(t, "the timer has caused its effect", func() bool { return len(phoned) > 0 })
	})
}
