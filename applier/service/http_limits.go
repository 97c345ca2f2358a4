package service

import (
	"context"
	"errors"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// unlimitedKey finds an unlimited in the context of a request.
type unlimitedKey struct{}

// unlimited is a request before [Service.Limit], and before the middleware inside it.
type unlimited struct {
	ctx    context.Context
	writer http.ResponseWriter
	stream bool // its body has no deadline

	bodyBytes int          // as its header announces
	charged   *atomic.Bool // a decision has counted them
}

func unlimitedOf(w http.ResponseWriter, r *http.Request) unlimited {
	if outer, is := r.Context().Value(unlimitedKey{}).(unlimited); is {
		return outer
	}
	return unlimited{ctx: r.Context(), writer: w, bodyBytes: int(r.ContentLength), charged: new(atomic.Bool)}
}

func (u unlimited) setBodyDeadline(t time.Time) {
	if !u.stream {
		_ = http.NewResponseController(u.writer).SetReadDeadline(t) // it fails only without access to a connection
	}
}

// Limit returns a handler whose requests end after [Options.RequestMax]. In those requests, [Do] and
// [Service.Decide] turn a panic of the decision into an error with [CodeInternal]. [Service.Serve] does that for all.
// In another server, use it for handlers of your own that call [Service.Read] or [Entity.Get], and set
// the server's ReadTimeout, so that a stalled body times out.
//
// Like Serve, it refuses writes from other sites, takes nil for http.DefaultServeMux, and hides the debug pages of that mux.
func (s *Service) Limit(handler http.Handler) http.Handler {
	s.current().handlers.addRouter(handler)
	handler = withoutDebugPages(handler)

	return s.sameSite(func(w http.ResponseWriter, r *http.Request) {
		ctx := context.WithValue(withLogin(r.Context(), r), unlimitedKey{}, unlimitedOf(w, r))
		ctx, cancel := context.WithTimeout(ctx, s.current().requestMax)
		defer cancel()
		handler.ServeHTTP(w, r.WithContext(ctx))
	})
}

// errPanicked stands for a panic, which is logged with its stack.
var errPanicked = errors.New("there is a mistake in the service, see its log")

// recoverForHTTP must be deferred by a decision whose error is errPanicked until it returns. Without it, the HTTP
// server would close the connection and send no answer. Other callers get the panic.
func (d *decider) recoverForHTTP(ctx context.Context, handled bool, err *error) {
	if errors.Is(*err, errPanicked) && (handled || ctx.Value(unlimitedKey{}) != nil) {
		d.logger.Error("a decision has panicked", "panic", recover(), "stack", string(debug.Stack()))
	}
}

// callLimited calls a function of a route within RequestMax, and turns its panic into an error.
func callLimited[T any](s *Service, r *http.Request, f func(*http.Request, T) (any, error), argument T) (_ any, err error) {
	in := s.current()
	ctx, cancel := context.WithTimeout(r.Context(), in.requestMax)
	defer cancel()
	defer func() {
		if value := recover(); value != nil {
			in.logger.Error("a route has panicked", "panic", value, "stack", string(debug.Stack()))
			err = errPanicked
		}
	}()

	return f(r.WithContext(context.WithValue(ctx, patternKey{}, r.Pattern)), argument)
}

// Stream exempts a route from [Options.RequestMax], such as a stream of events or a large upload. The request's
// context keeps its values, but ends only when the caller leaves or the server shuts down. The handler must return
// then, and a shutdown breaks the connection. [Do] and [Table.Get] keep their own limit.
// Call Stream once for a route, and not for each request.
func Stream(handler http.Handler) http.Handler {
	var shutdowns sync.Map // for each server, a context that ends at its Shutdown

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		before := unlimitedOf(w, r)
		before.setBodyDeadline(time.Time{})

		exempt := unlimited{ctx: before.ctx, stream: true}
		ctx, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(r.Context()), unlimitedKey{}, exempt))
		defer cancel()
		defer context.AfterFunc(before.ctx, cancel)()

		serving := context.Background()
		if server, is := ctx.Value(http.ServerContextKey).(*http.Server); is {
			shutdown, _ := shutdowns.LoadOrStore(server, sync.OnceValue(func() context.Context {
				serving, stop := context.WithCancel(context.Background())
				server.RegisterOnShutdown(stop)
				return serving
			}))
			serving = shutdown.(func() context.Context)()
		}

		// A read of the body ignores the context. The writer must not be used after this handler has returned.
		defer parallel.Start(ctx, func(ctx context.Context) {
			select {
			case <-serving.Done():
				cancel()
				before.setBodyDeadline(time.Now())
			case <-ctx.Done():
			}
		})()

		handler.ServeHTTP(w, r.WithContext(ctx))
		if serving.Err() != nil {
			panic(http.ErrAbortHandler) // otherwise half an answer would look complete
		}
	})
}
