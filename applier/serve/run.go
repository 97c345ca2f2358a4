// Package serve has what every HTTP program with transaction contexts needs around them: the order of its shutdown,
// its readiness, and the status for the error of a run. Each part works alone, and the program keeps its own main.
// Package [applier/service] has its own ones.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package serve

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/crosssite"
	"github.com/waltz-log/waltz/internal/base/httpserver"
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
	// half of DrainMax. There is no delay if nobody has ever connected, or after SIGINT. Default 3s. With a negative
	// value, there is none, and Run takes no signal.
	StopDelay time.Duration
	// DrainMax limits the shutdown, including StopDelay. Requests that are still running then are cut off, which is
	// logged. Default 10s, or twice StopDelay if that is longer.
	DrainMax time.Duration
}

// Run serves HTTP until ctx ends, or until a function of the background fails. When ctx ends, it keeps serving for
// [Options.StopDelay]. Then it answers the requests that it has accepted, and finishes their decisions. It ends the
// background last, because decisions may be waiting for the view.
//
// Run also ends at SIGINT, whatever ctx is, and then without the delay.
func Run(ctx context.Context, o Options) error {
	o.RequestMax = cmp.Or(o.RequestMax, 5*time.Second)
	o.DrainMax = cmp.Or(o.DrainMax, max(10*time.Second, 2*o.StopDelay))
	server, err := newServer(o)
	if err != nil {
		return err
	}
	if o.Listener == nil {
		o.Listener, err = new(net.ListenConfig).Listen(ctx, "tcp", o.Address)
		if err != nil {
			return err
		}
	}

	begin := sync.OnceValue(func() time.Time {
		if o.Draining != nil {
			o.Draining()
		}
		return time.Now()
	})
	stop := httpserver.Stop{Begin: begin, Delay: o.StopDelay, RequestMax: o.DrainMax, Max: o.DrainMax}
	return While(context.WithoutCancel(ctx), func(running context.Context) error {
		if err := server.Run(ctx, running, o.Listener, stop); err != nil || o.Shutdown == nil {
			return err
		}
		ctx, cancel := context.WithDeadline(running, begin().Add(o.DrainMax))
		defer cancel()
		return o.Shutdown(ctx)
	}, o.Background...)
}

// newServer returns a server that limits each request, and answers 403 to a browser's write from another site.
func newServer(o Options) (*httpserver.Server, error) {
	origins, err := crosssite.New(o.TrustedOrigins)
	if err != nil {
		return nil, err
	}

	server := httpserver.New(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := origins.Check(r); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), o.RequestMax)
		defer cancel()
		o.Handler.ServeHTTP(w, r.WithContext(ctx))
	}), slog.Default())
	server.MaxHeaderBytes = 16 << 10
	server.ReadTimeout = httpserver.HeaderMax + o.RequestMax
	server.WriteTimeout = server.ReadTimeout + o.RequestMax
	return server, nil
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
