package app

import (
	"encoding/json"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
)

// front answers requests from the moment at which the port is bound, when there is no service yet.
type front struct {
	bodyMax time.Duration
	hasLog  atomic.Bool
	waiting *admission.Gate // bounds the requests that wait for the start

	started chan struct{}    // closed when the next two fields are final
	service *service.Service // nil if the start has failed
	routes  http.Handler

	inUse    atomic.Bool // a balancer may be sending requests here
	stopping atomic.Bool
}

// ServeHTTP puts /readyz in front of the program's routes and their middleware.
func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Closing an idle connection would race with a proxy's next request. So each answer ends its own connection.
	if f.stopping.Load() {
		w.Header().Set("Connection", "close")
	}

	if r.URL.Path == "/readyz" {
		f.ready(w, r)
		return
	}
	if !f.awaitStart(w, r) {
		w.Header().Set("Retry-After", "1")
		answer(w, http.StatusServiceUnavailable, "error", "the instance has not started, and has not read this request: send it again")
		return
	}

	// The body's time begins now, because the request may have waited. The server removes the deadline after the body.
	if r.ContentLength != 0 {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(f.bodyMax))
	}

	f.inUse.Store(true)
	f.routes.ServeHTTP(w, r)
}

// awaitStart reports whether there is a service for a request.
func (f *front) awaitStart(w http.ResponseWriter, r *http.Request) bool {
	if f.hasService() {
		return true
	}

	if place, err := f.waiting.Enter(r.Context(), admission.Request{Bytes: admission.RequestBytes}); err == nil {
		defer place.Leave()
		if r.ProtoMajor == 2 { // its deadline can't be renewed once it has passed
			_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
		}
		select {
		case <-f.started:
		case <-r.Context().Done():
		}
	}

	return f.hasService()
}

func (f *front) hasService() bool { return parallel.Closed(f.started) && f.service != nil }

// ready serves /readyz on both ports.
func (f *front) ready(w http.ResponseWriter, r *http.Request) {
	var err error
	switch {
	case f.hasService():
		err = f.service.Check(r.Context())
	case f.hasLog.Load():
		err = errors.New("the instance is starting: opening and checking the tables")
	default:
		err = errors.New("the instance is starting: waiting for the log")
	}
	if err != nil {
		answer(w, http.StatusServiceUnavailable, "error", err.Error())
		return
	}

	f.inUse.Store(true)
	answer(w, http.StatusOK, "ready", true)
}

// answer writes a JSON object with one member.
func answer(w http.ResponseWriter, status int, name string, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{name: value}) // it fails only if the caller is gone
}
