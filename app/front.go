package app

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/httpserver"
	"github.com/waltz-log/waltz/internal/base/parallel"
)

// front answers requests from the moment at which the port is bound, when there is no service yet.
type front struct {
	server  *httpserver.Server
	bodyMax time.Duration
	hasLog  atomic.Bool
	waiting *admission.Gate // bounds the requests that wait for the start

	started chan struct{}    // closed when the next two fields are final
	service *service.Service // nil if the start has failed
	routes  http.Handler
}

// ServeHTTP puts /readyz in front of the program's routes and their middleware.
func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/readyz" {
		f.ready(w, r)
		return
	}
	if !f.awaitStart(w, r) {
		refuse(w, "the instance has not started, and has not read this request: send it again")
		return
	}

	// The body's time begins now, because the request may have waited. The server removes the deadline after the body.
	if r.ContentLength != 0 {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(f.bodyMax))
	}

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
	switch {
	case f.hasService():
		f.server.InUse.Store(true) // the balancer may be asking on the port of the metrics
		f.service.Ready(w, r)
	case f.hasLog.Load():
		refuse(w, "the instance is starting: opening and checking the tables")
	default:
		refuse(w, "the instance is starting: waiting for the log")
	}
}

// refuse answers while there is no service.
func refuse(w http.ResponseWriter, reason string) {
	_ = httpserver.WriteJSON(w, http.StatusServiceUnavailable, map[string]string{"error": reason}) // text can always be encoded
}
