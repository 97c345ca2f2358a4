package app

import (
	"context"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/waltz-log/waltz/internal/base/httpserver"
)

// startMonitor serves metrics and probes on an address that callers don't reach, until stop is called. It answers
// during a long start, too, so that no supervisor ends the process. Without an address, it serves nothing.
func (p *program) startMonitor(ctx context.Context, registry *prometheus.Registry, ready http.HandlerFunc) (stop func(), _ error) {
	if p.line.metricsListen == "" {
		return func() {}, nil
	}
	listener, err := listen(ctx, "metrics-listen", p.line.metricsListen)
	if err != nil {
		return nil, err
	}

	// The default registry has the metrics of Go, of the process and of the application.
	gatherers := prometheus.Gatherers{prometheus.DefaultGatherer, registry}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(gatherers, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", ready)
	p.logger.Info("serving metrics", "address", "http://"+listener.Addr().String()+"/metrics")
	return httpserver.New(mux, p.logger).Start(listener), nil
}
