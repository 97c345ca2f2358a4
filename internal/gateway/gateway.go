// Package gateway serves a log over HTTP and JSON.
package gateway

import (
	_ "embed"
	"net/http"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/waltz"
)

// The defaults of [Options].
const (
	TimeoutDefault = 10 * time.Second
	FeedsDefault   = 256
)

// Options are the limits of a gateway. The zero value works.
type Options struct {
	// Timeout is how long a request waits for the log. Default: [TimeoutDefault].
	Timeout time.Duration
	// FeedsMax is the number of feeds that may be open at once. Default: [FeedsDefault].
	FeedsMax int
	// Stop ends all feeds when it is closed, so that a server can shut down. Other requests go on.
	// Default: a feed ends only with its request.
	Stop <-chan struct{}
}

//go:embed openapi.yaml
var openAPI string

// New returns the handler of all paths below /v1/. It does not ask who the caller is.
func New(_ *waltz.Client, _ Options) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		body, err := yaml.YAMLToJSON([]byte(openAPI))
		if err != nil {
			problem.New(http.StatusInternalServerError, "internal", "%v", err).Write(w)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(body)
	})
	return mux
}
