//go:build unix

package serve_test

import (
	"context"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/internal/rpc/memnet"
)

// causeOf returns the cause with which package signal ends a context.
func causeOf(t *testing.T, s syscall.Signal) error {
	ctx, stop := signal.NotifyContext(t.Context(), s)
	defer stop()
	require.NoError(t, syscall.Kill(os.Getpid(), s))
	<-ctx.Done()
	return context.Cause(ctx)
}

// get sends a request on a connection of its own, like a load balancer without keep-alive.
func get(t *testing.T, l *memnet.Listener) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return l.Dial(ctx) }
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	answer, err := client.Get("http://instance/")
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())
}

func TestThePortStaysOpenUntilABalancerCanHaveNoticed(t *testing.T) {
	terminated := causeOf(t, syscall.SIGTERM)
	interrupted := causeOf(t, syscall.SIGINT)

	for name, c := range map[string]struct {
		options serve.Options
		cause   error
		unused  bool
		delay   time.Duration
	}{
		"SIGTERM":              {cause: terminated, delay: 3 * time.Second},
		"another cause":        {delay: 3 * time.Second},
		"a long delay":         {options: serve.Options{StopDelay: 15 * time.Second}, delay: 15 * time.Second},
		"a short DrainMax":     {options: serve.Options{DrainMax: 4 * time.Second}, delay: 2 * time.Second},
		"a negative delay":     {options: serve.Options{StopDelay: -1}},
		"SIGINT":               {cause: interrupted},
		"nobody has connected": {cause: terminated, unused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := memnet.Listen("instance")
				draining := make(chan struct{})
				o := c.options
				o.Listener = l
				o.Handler = http.NotFoundHandler()
				o.Draining = func() { close(draining) }
				ctx, stop := context.WithCancelCause(t.Context())
				ended := make(chan error, 1)
				go func() { ended <- serve.Run(ctx, o) }()
				if !c.unused {
					get(t, l)
				}
				synctest.Wait()
				began := time.Now()

				stop(c.cause)
				<-draining
				if c.delay > 0 {
					time.Sleep(c.delay - time.Millisecond) // virtual time
					get(t, l)
					synctest.Wait()
				}

				require.NoError(t, <-ended)
				require.Equal(t, c.delay, time.Since(began))
			})
		})
	}
}
