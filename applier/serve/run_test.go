package serve_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/serve"
)

// A drain may begin at any moment of a request. The server still answers every request that
// was sent on an open connection. So a client that closes its connection when the server says
// so always gets its answers.
func TestDrainAnswersWhatItTook(t *testing.T) {
	t.Parallel()
	for run := range 5 {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			var draining atomic.Bool
			work := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(w, r.Body)
			})
			o := serve.Options{Listener: l, Handler: work, RequestMax: time.Second, StopDelay: -1, DrainMax: 5 * time.Second, Draining: func() { draining.Store(true) }}
			asked, ask := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- serve.Run(asked, o) }()

			var answered atomic.Int64
			var clients sync.WaitGroup
			for range 32 {
				clients.Go(func() { untilTold(t, "http://"+l.Addr().String(), &answered) })
			}
			require.Eventually(t, func() bool { return answered.Load() > 500 }, 20*time.Second, time.Millisecond)
			ask()
			clients.Wait()
			require.NoError(t, <-ended)
			require.True(t, draining.Load())
		})
	}
}

func TestOnlyTrustedSitesMayWrite(t *testing.T) {
	t.Parallel()
	const origin = "https://shop.example.com"
	require.ErrorContains(t, serve.Run(t.Context(), serve.Options{TrustedOrigins: []string{origin + "/cart"}}), "TrustedOrigins")

	for trusted, want := range map[string]int{"": http.StatusForbidden, "https://other.example.com": http.StatusForbidden, origin: http.StatusOK, "*": http.StatusOK} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		o := serve.Options{Listener: l, Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), TrustedOrigins: strings.Fields(trusted), StopDelay: -1}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- serve.Run(ctx, o) }()

		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+l.Addr().String(), nil)
		require.NoError(t, err)
		request.Header.Set("Origin", origin)
		request.Close = true
		answer, err := http.DefaultClient.Do(request)
		stop()

		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, want, answer.StatusCode, trusted)
		require.NoError(t, <-ended)
	}
}

// untilTold sends requests on one connection until an answer says "Connection: close". The
// transport can't send these requests again by itself, so a lost one is noticed.
func untilTold(t *testing.T, url string, answered *atomic.Int64) {
	transport := &http.Transport{MaxConnsPerHost: 1}
	defer transport.CloseIdleConnections()
	for n := 0; ; n++ {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, struct{ io.Reader }{strings.NewReader("hello")})
		if err != nil {
			t.Error(err)
			return
		}
		res, err := transport.RoundTrip(req)
		if err != nil {
			t.Errorf("request %d: %v", n, err)
			return
		}
		text, err := io.ReadAll(res.Body)
		_ = res.Body.Close()
		if err != nil || string(text) != "hello" {
			t.Errorf("request %d: answered %q: %v", n, text, err)
			return
		}
		answered.Add(1)
		if res.Close {
			return
		}
	}
}

func TestTheBackgroundOutlivesRequestsAndDecisions(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, signal := context.WithCancel(t.Context())
	steps := make(chan string, 3)
	draining := make(chan struct{})
	ended := make(chan error, 1)
	go func() {
		ended <- serve.Run(ctx, serve.Options{
			Listener: l, StopDelay: -1, Draining: func() { close(draining) },
			Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				signal()
				<-draining
				_, hasDeadline := r.Context().Deadline()
				steps <- fmt.Sprint("request ", hasDeadline, r.Context().Err())
			}),
			Shutdown: func(context.Context) error { steps <- "decisions"; return nil },
			Background: []func(context.Context) error{func(ctx context.Context) error {
				<-ctx.Done()
				steps <- "background"
				return nil
			}},
		})
	}()

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+l.Addr().String(), nil)
	require.NoError(t, err)
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())

	require.NoError(t, <-ended)
	require.Equal(t, []string{"request true <nil>", "decisions", "background"}, []string{<-steps, <-steps, <-steps})
}

func TestAFailureOfTheBackgroundEndsTheServer(t *testing.T) {
	stopped := errors.New("the view has stopped")
	fail := func(context.Context) error { return stopped }

	err := serve.Run(t.Context(), serve.Options{Address: "127.0.0.1:0", Handler: http.NotFoundHandler(), Background: []func(context.Context) error{fail}})

	require.ErrorIs(t, err, stopped)
}
