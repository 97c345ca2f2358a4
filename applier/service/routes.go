package service

import (
	"net/http"
	"strings"
)

// debugPages are the patterns that packages register on http.DefaultServeMux when they are
// imported, each with its package. Waltz can't avoid these imports: Prometheus's client imports
// expvar, whose page shows the command line, and gRPC imports golang.org/x/net/trace.
var debugPages = map[string]string{
	"GET /debug/vars": "expvar",
	"/debug/vars":     "expvar", // with GODEBUG=httpmuxgo121=1
	"/debug/requests": "golang.org/x/net/trace",
	"/debug/events":   "golang.org/x/net/trace",
}

// DefaultHandler returns a handler that serves [http.DefaultServeMux] without the pages that
// Waltz's dependencies register there: /debug/vars, which shows the command line with its
// passwords, /debug/requests and /debug/events.
//
// [Service.Serve] and [Service.Limit] hide these pages themselves. Use DefaultHandler instead of
// nil in a server of your own, and instead of http.DefaultServeMux inside middleware:
//
//	http.ListenAndServe(address, service.DefaultHandler())
//
// To serve one of the pages, register its handler, such as expvar.Handler, on a mux of your own.
func DefaultHandler() http.Handler { return withoutDebugPages(http.DefaultServeMux) }

// withoutDebugPages returns a handler that answers 404 where handler would serve a debug page of
// http.DefaultServeMux. A nil handler stands for that mux.
func withoutDebugPages(handler http.Handler) http.Handler {
	if handler == nil {
		handler = http.DefaultServeMux
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if reachesDebugPage(handler, r) {
			http.NotFound(w, r)
			return
		}
		handler.ServeHTTP(w, r)
	})
}

// reachesDebugPage reports whether handler passes a request to a debug page of
// http.DefaultServeMux. It follows muxes inside muxes, but can't look into other handlers.
func reachesDebugPage(handler http.Handler, r *http.Request) bool {
	mux, is := handler.(*http.ServeMux)
	if !is {
		return false
	}
	next, pattern := mux.Handler(r)
	if owner, listed := debugPages[pattern]; listed && mux == http.DefaultServeMux {
		return declaredIn(owner, next)
	}
	return reachesDebugPage(next, r)
}

// declaredIn reports whether a handler is a function of a package. A program that does not link
// that package may use the same pattern for a page of its own.
func declaredIn(importPath string, handler http.Handler) bool {
	f, is := handler.(http.HandlerFunc)
	if !is {
		return false
	}
	return strings.HasPrefix(functionName(f), importPath+".")
}
