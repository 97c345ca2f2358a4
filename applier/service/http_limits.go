package service

import (
	"context"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"
)

// unlimitedKey finds an unlimited in the context of a request.
type unlimitedKey struct{}

// unlimited is a request before [Service.Limit], and before the middleware inside it.
type unlimited struct {
	ctx    context.Context
	writer http.ResponseWriter
}

func unlimitedOf(w http.ResponseWriter, r *http.Request) unlimited {
	if outer, is := r.Context().Value(unlimitedKey{}).(unlimited); is {
		return outer
	}
	return unlimited{r.Context(), w}
}

func (u unlimited) setBodyDeadline(t time.Time) {
	_ = http.NewResponseController(u.writer).SetReadDeadline(t) // it fails only without access to a connection
}

// Limit returns a handler whose requests end after [Options.RequestMax], also if their body stalls. After a panic,
// the caller gets 500, and the panic continues. [Service.Serve] does that for all.
// In another server, use it for handlers of your own that call [Service.Read] or [Entity.Get].
//
// Like Serve, it takes nil for http.DefaultServeMux, and hides the debug pages of that mux.
func (s *Service) Limit(handler http.Handler) http.Handler {
	s.current().handlers.addRouter(handler)
	handler = withoutDebugPages(handler)

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		before := unlimitedOf(w, r)
		deadline := time.Now().Add(s.current().requestMax)
		if awaitsBody(r) {
			before.setBodyDeadline(deadline) // the server removes it at the end of the body
		}

		ctx, cancel := context.WithDeadline(context.WithValue(r.Context(), unlimitedKey{}, before), deadline)
		defer cancel()
		defer answerPanic(w)
		handler.ServeHTTP(w, r.WithContext(ctx))
	})
}

// awaitsBody reports whether a request has a body that no middleware has replaced or parsed. A deadline that is set
// after the end of the body would cancel all later requests of the connection.
func awaitsBody(r *http.Request) bool {
	return r.ContentLength != 0 && r.PostForm == nil && r.Body != nil && strings.HasPrefix(reflect.TypeOf(r.Body).String(), "*http.")
}

// answerPanic must be deferred. It sends a complete, empty answer, which adds nothing to an answer that has begun.
// The panic then makes the server log it and close the connection, so half an answer never looks complete.
func answerPanic(w http.ResponseWriter) {
	value := recover()
	if value == nil {
		return
	}
	defer panic(value) // also if the writer panics, as it may after Hijack

	if value != http.ErrAbortHandler { //nolint:errorlint // the server compares in the same way
		w.Header().Set("Content-Length", "0")
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusInternalServerError)
		_ = http.NewResponseController(w).Flush() // it fails if the caller is gone
	}
}

// Stream exempts a route from [Options.RequestMax], such as a stream of events or a large upload. The request's
// context keeps its values, but ends only when the caller leaves or the server shuts down. The handler must return
// then. [Do] and [Table.Get] keep their own limit. Call Stream once for a route, and not for each request.
func Stream(handler http.Handler) http.Handler {
	var shutdowns sync.Map // for each server, a context that ends at its Shutdown

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		before := unlimitedOf(w, r)
		before.setBodyDeadline(time.Time{})

		ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
		defer cancel()
		defer context.AfterFunc(before.ctx, cancel)()

		if server, is := ctx.Value(http.ServerContextKey).(*http.Server); is {
			shutdown, _ := shutdowns.LoadOrStore(server, sync.OnceValue(func() context.Context {
				serving, stop := context.WithCancel(context.Background())
				server.RegisterOnShutdown(stop)
				return serving
			}))
			defer context.AfterFunc(shutdown.(func() context.Context)(), cancel)()
		}

		handler.ServeHTTP(w, r.WithContext(ctx))
	})
}
