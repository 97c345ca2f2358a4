// Package serve has what every HTTP program with transaction contexts needs around them: the order of its shutdown,
// its readiness, and the status for the error of a run. Each part works alone, and the program keeps its own main.
// Package [applier/service] has its own ones.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package serve

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/crosssite"
	"github.com/waltz-log/waltz/internal/base/httpstop"
)

// Options say what [Run] runs. Handler and either Address or Listener are required.
type Options struct {
	// Address is the host:port to listen on, unless Listener is set.
	Address  string
	Listener net.Listener
	Handler  http.Handler
	// TrustedOrigins has the other sites whose pages may write, such as https://shop.example.com, or "*" for all.
	// Default: a browser's write from another origin gets 403.
	TrustedOrigins []string
	// Background has the functions that requests depend on, such as the method Run of a view. Each must run until
	// its context ends, and then return nil.
	Background []func(context.Context) error
	// Shutdown finishes the decisions that are still running after the last request. Pass the method Shutdown of
	// a txcontext.Runner. Default: none.
	Shutdown func(context.Context) error
	// Draining is called when the shutdown begins. Pass [Readiness.Drain]. Default: none.
	Draining func()
	// RequestMax is the deadline of each request's context. Default 5s.
	RequestMax time.Duration
	// StopDelay is how long the port stays open after Draining, so that a load balancer can notice. It takes at most
	// half of DrainMax. There is no delay if nobody has ever connected, or if signal.NotifyContext has ended the
	// context for SIGINT. Default 3s. With a negative value, there is none.
	StopDelay time.Duration
	// DrainMax limits the shutdown, including StopDelay. Default 10s, or twice StopDelay if that is longer.
	DrainMax time.Duration
}

// Run serves HTTP until ctx ends, or until a function of the background fails. When ctx ends, it keeps serving for
// [Options.StopDelay]. Then it answers the requests that it has accepted, and finishes their decisions. It ends the
// background last, because decisions may be waiting for the view.
func Run(ctx context.Context, o Options) error {
	o.RequestMax = cmp.Or(o.RequestMax, 5*time.Second)
	o.StopDelay = cmp.Or(o.StopDelay, httpstop.DelayDefault)
	o.DrainMax = cmp.Or(o.DrainMax, max(10*time.Second, 2*o.StopDelay))
	origins, err := crosssite.New(o.TrustedOrigins)
	if err != nil {
		return err
	}
	o.Handler = sameSite(origins, o.Handler)
	if o.Listener == nil {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", o.Address)
		if err != nil {
			return err
		}
		o.Listener = listener
	}

	return While(context.WithoutCancel(ctx), func(running context.Context) error {
		s := newServer(o)
		failed := make(chan error, 1)
		go func() { failed <- s.Serve(o.Listener) }()

		select {
		case err := <-failed:
			return fmt.Errorf("serve HTTP: %w", err)
		case <-running.Done():
		case <-ctx.Done():
		}

		if interrupted(ctx) { // somebody is waiting at a terminal
			o.StopDelay = 0
		}
		err := s.drain(running, o)
		<-failed //nolint:errcheck // the drain has ended the server
		return err
	}, o.Background...)
}

// interrupted reports whether signal.NotifyContext has ended ctx for SIGINT. Only the text of the cause tells that.
func interrupted(ctx context.Context) bool {
	cause := context.Cause(ctx)
	return cause != nil && strings.HasPrefix(cause.Error(), os.Interrupt.String()+" signal")
}

// While calls work, and runs the functions of background until work returns. The first error ends everything.
func While(ctx context.Context, work func(context.Context) error, background ...func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan error, len(background))
	for _, run := range background {
		go func() {
			err := run(ctx)
			if err != nil {
				cancel(err)
			}
			ended <- err
		}()
	}

	err := work(ctx)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause // the error that has ended the work
	}

	cancel(nil)
	for range background {
		if failed := <-ended; err == nil {
			err = failed
		}
	}
	return err
}
