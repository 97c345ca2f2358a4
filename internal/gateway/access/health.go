package access

import (
	"context"
	"io"
	"net/http"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/waltz-log/waltz/internal/gateway/problem"
)

const (
	healthPath = "/healthz"
	// healthKept is how long the result of a check answers all callers.
	healthKept = time.Second
)

// health answers callers without credentials. So it tells only yes or no, and no number of
// requests makes it ask the log more than once in [healthKept].
type health struct {
	check func(context.Context) error

	flight  singleflight.Group // guards the rest
	well    bool
	checked time.Time
}

func (h *health) isWell(ctx context.Context) bool {
	well, _, _ := h.flight.Do("", func() (any, error) {
		if time.Since(h.checked) >= healthKept {
			h.well = h.check(context.WithoutCancel(ctx)) == nil // other callers wait for it, too
			h.checked = time.Now()
		}
		return h.well, nil
	})
	return well.(bool)
}

func (h *health) serve(w http.ResponseWriter, r *http.Request) *problem.Problem {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return wrongMethod(w.Header(), "GET, HEAD")
	}
	if !h.isWell(r.Context()) {
		w.Header().Set("Retry-After", "1")
		return problem.Unavailable("the gateway can't reach its log")
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, "ok\n") // it fails only if the caller has gone
	return nil
}
