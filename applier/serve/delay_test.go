//go:build unix

package serve_test

import (
	"context"
	"errors"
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
	terminated := causeOf(t, syscall.SIGTERM) // the first use of package signal must be outside of a bubble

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
		"a cause like SIGINT":  {cause: errors.New("interrupt signal received"), delay: 3 * time.Second},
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

func TestSIGINTStopsWithoutTheDelay(t *testing.T) {
	for name, contextOf := range map[string]func(notified context.Context) context.Context{
		"signal.NotifyContext": func(notified context.Context) context.Context { return notified },
		"a context without a cause": func(notified context.Context) context.Context {
			ctx, cancel := context.WithCancel(context.Background())
			context.AfterFunc(notified, cancel)
			return ctx
		},
		"a context that does not end": context.WithoutCancel,
	} {
		t.Run(name, func(t *testing.T) {
			notified, stop := signal.NotifyContext(t.Context(), os.Interrupt)
			defer stop()
			l := memnet.Listen("instance")
			o := serve.Options{Listener: l, Handler: http.NotFoundHandler(), StopDelay: time.Hour}
			ended := make(chan error, 1)
			go func() { ended <- serve.Run(contextOf(notified), o) }()
			get(t, l)

			require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGINT))

			select {
			case err := <-ended:
				require.NoError(t, err)
			case <-time.After(time.Minute):
				require.Fail(t, "Run still serves")
			}
		})
	}
}
