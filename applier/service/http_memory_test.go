package service_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

// withBudget starts a service whose requests have 64 MiB, which is room for 15 of the largest bodies.
func withBudget(t *testing.T, change func(*service.Options)) *running {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(128 << 20))
	return onSQLite(t, 1).with(change).start(bank...)
}

func takes(r *running, d time.Duration) http.Handler {
	return service.Reply(r.Service, http.StatusOK, func(*http.Request, struct{}) (any, error) {
		time.Sleep(d)
		return true, nil
	})
}

func TestBodiesWaitForMemory(t *testing.T) {
	body := strings.Repeat(" ", 1_000_000)
	for admitAll, want := range map[bool]time.Duration{false: 3 * time.Second, true: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			route := takes(withBudget(t, func(o *service.Options) { o.AdmitAll = admitAll }), time.Second)
			began := time.Now()

			var callers sync.WaitGroup
			for range 40 {
				callers.Go(func() { assert.Equal(t, "200 true", send(route, "POST /", body)) })
			}
			callers.Wait()

			require.Equal(t, want, time.Since(began))
		})
	}
}

func TestABodyThatGetsNoMemoryInTimeIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := withBudget(t, func(*service.Options) {})
		route := takes(r, 11*time.Second)
		body := strings.Repeat(" ", 1_000_000)

		arrive(16, func(n int) {
			if answer := send(route, "POST /", body); n == 15 {
				assert.Regexp(t, "^503 .*overloaded", answer)
			}
		})

		require.EqualValues(t, 1, r.Stats().Refused)
	})
}

func TestASlowSenderHoldsOnlyWhatItHasSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		route := takes(withBudget(t, func(*service.Options) {}), 0)
		var senders sync.WaitGroup
		for range 45 {
			from, to := io.Pipe()
			senders.Go(func() {
				for range 100 {
					io.WriteString(to, strings.Repeat(" ", 2000))
					time.Sleep(50 * time.Millisecond)
				}
				to.Close()
			})
			senders.Go(func() {
				answer := httptest.NewRecorder()
				route.ServeHTTP(answer, httptest.NewRequest("POST", "/", from))
				assert.Equal(t, http.StatusOK, answer.Code)
			})
		}
		time.Sleep(time.Second)

		began := time.Now()
		assert.Equal(t, "200 true", send(route, "POST /", strings.Repeat(" ", 1_000_000)))
		assert.Zero(t, time.Since(began))
		senders.Wait()
	})
}

func TestStalledSendersAreCutOffWhenMemoryIsShort(t *testing.T) {
	r := withBudget(t, func(o *service.Options) { o.RequestMax = time.Hour })
	server := httptest.NewServer(takes(r, 0))
	defer server.Close()

	const senders = 80
	answers := make(chan int, senders)
	var all sync.WaitGroup
	defer all.Wait()
	for range senders {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", server.Listener.Addr().String())
		require.NoError(t, err)
		defer conn.Close()
		all.Go(func() {
			fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n%s", strings.Repeat(" ", 999_000))
			if answer, err := http.ReadResponse(bufio.NewReader(conn), nil); err == nil {
				answer.Body.Close()
				answers <- answer.StatusCode
			}
		})
	}

	// Were they not cut off, no memory would be free before RequestMax, which is longer than the test may take.
	require.Equal(t, http.StatusServiceUnavailable, <-answers)
	require.NotZero(t, r.Stats().Refused)
	require.Equal(t, "200 true", send(takes(r, 0), "POST /", strings.Repeat(" ", 1_000_000)))
}
