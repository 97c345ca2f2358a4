package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/patterns"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// handlerChecks checks the HTTP handlers that a program makes between Open and Run. Run returns the
// refusals, before the instance applies anything or takes over. A handler that is made later stops nothing.
type handlerChecks struct {
	mu       sync.Mutex
	closed   bool
	refusals []error
	muxes    []*http.ServeMux
}

// addRequest checks the type of a request.
func (h *handlerChecks) addRequest(e *environment, t reflect.Type) {
	h.addBody(e, t)

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	if fields := fingerprint.Untagged(t); len(fields) > 0 {
		h.refusals = append(h.refusals, fmt.Errorf("service %s: the request %s seems to have a secret in %s, and the log would keep a hash that confirms a guess: "+
			"give each such field the tag `waltz:\"secret\"`, or `waltz:\"notsecret\"` if it is no secret", e.name, t, strings.Join(fields, ", ")))
	}
}

// addBody is the part of addRequest that also applies to a request of which the log keeps no hash.
func (h *handlerChecks) addBody(e *environment, t reflect.Type) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := e.extension.CheckRequest(t); err != nil && !h.closed {
		h.refusals = append(h.refusals, err)
	}
}

// muxesMax limits the known muxes, because a program may make a mux for each request.
const muxesMax = 16

// addRouter remembers a handler if it is a mux. Other handlers don't tell their routes.
func (h *handlerChecks) addRouter(handler http.Handler) {
	if handler == nil {
		handler = http.DefaultServeMux
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if mux, is := handler.(*http.ServeMux); is && len(h.muxes) < muxesMax {
		h.muxes = xslices.AppendNew(h.muxes, mux)
	}
}

// routes reports whether a known mux passes a request to a pattern.
func (h *handlerChecks) routes(r *http.Request, pattern string) bool {
	return slices.ContainsFunc(h.knownMuxes(), func(mux *http.ServeMux) bool {
		_, matched := mux.Handler(r)
		return matched == pattern
	})
}

func (h *handlerChecks) knownMuxes() []*http.ServeMux {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.muxes
}

// close ends the checks, and returns why the instance must not run.
func (h *handlerChecks) close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	return errors.Join(h.refusals...)
}

// warnOfGoneRoutes logs the patterns that have idempotency keys, and that no mux serves.
func (h *handlerChecks) warnOfGoneRoutes(ctx context.Context, d *decider) {
	muxes := h.knownMuxes()
	if len(muxes) == 0 {
		return
	}
	var samples []string
	// The result is only a hint, and the applier reports a database that fails.
	_ = d.tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) (err error) {
		samples, err = patterns.Keys{State: viewstate.On(v.Conn(), v.Dialect), Service: d.name}.Samples(ctx)
		return err
	})
	for _, pattern := range d.tables.metadata.Checked.Patterns {
		samples = append(samples, pattern+":")
	}
	for _, text := range samples {
		if !slices.ContainsFunc(muxes, func(mux *http.ServeMux) bool { return !patterns.Gone(mux, text) }) {
			pattern, _, _ := strings.Cut(text, ":")
			d.logger.Once("gone route", pattern, "a pattern with idempotency keys is not in the mux: if another route has replaced the pattern, "+
				"a request that is repeated there commits again; keep the old route until its callers have stopped retrying", "pattern", pattern)
		}
	}
}
