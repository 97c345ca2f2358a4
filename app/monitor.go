package app

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// monitor serves metrics and probes on an address that callers don't reach. It answers during a long start, too,
// so that no supervisor ends the process.
type monitor struct {
	registry *prometheus.Registry
	server   *http.Server
	serving  sync.WaitGroup
}

// startMonitor serves until stop is called. Without an address, it serves nothing.
func startMonitor(ctx context.Context, address string, ready http.HandlerFunc, logger *slog.Logger) (*monitor, error) {
	m := &monitor{registry: prometheus.NewRegistry()}
	// The default registry has the metrics of Go, of the process and of the application.
	gatherers := prometheus.Gatherers{prometheus.DefaultGatherer, m.registry}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(gatherers, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", ready)
	m.server = newServer(mux, logger)
	if address == "" {
		return m, nil
	}
	listener, err := listen(ctx, "metrics-listen", address)
	if err != nil {
		return nil, err
	}
	m.serving.Go(func() { _ = m.server.Serve(listener) }) // ends when the server is closed
	logger.Info("serving metrics", "address", "http://"+listener.Addr().String()+"/metrics")
	return m, nil
}

func (m *monitor) stop() {
	_ = m.server.Close()
	m.serving.Wait()
}
