package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/examples/ledger/api"
	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func serveCommand() *cobra.Command {
	var flags command.Flags
	var server serve.Options
	var inFlight int
	c := &cobra.Command{
		Use:   "serve",
		Short: "Serve the ledger as JSON over HTTP",
		Long: `Serve the routes that /openapi.yaml describes. Several instances can serve one log, on the
same database or on different ones, and any of them may be killed.

After SIGTERM, /readyz fails, and the process keeps serving for 3 seconds so that a load
balancer can notice. It answers the requests that it has accepted, and ends with 0.`,
		Example: "  ledger serve --log waltz://127.0.0.1:7171 --db sqlite:///tmp/bank/view.db",
		Args:    command.Arguments(0, "log", "db"),
		RunE: func(c *cobra.Command, _ []string) error {
			if _, _, err := net.SplitHostPort(server.Address); err != nil {
				return command.Usagef("--listen: want host:port")
			}
			if server.RequestMax <= 0 || server.DrainMax <= 0 || inFlight < 1 {
				return command.Usagef("--request-max, --drain and --in-flight: want more than 0")
			}
			o, err := flags.Options(c)
			if err != nil {
				return err
			}
			o.Runner.InFlightMax = inFlight
			return runServe(c, o, server)
		},
	}
	flags.AddService(c)
	c.Flags().StringVar(&server.Address, "listen", "127.0.0.1:8080", "host:port to serve on; with port 0, the system chooses one")
	c.Flags().DurationVar(&server.RequestMax, "request-max", 5*time.Second, "how long a request may take, with all waits")
	c.Flags().DurationVar(&server.DrainMax, "drain", 10*time.Second, "how long to wait for running requests when the process is stopped")
	c.Flags().IntVar(&inFlight, "in-flight", 1024, "how many writes may be under way; further ones wait")
	command.OutputFlag(c, "table", "json")
	return c
}

func runServe(c *cobra.Command, o service.Options, server serve.Options) (err error) {
	if server.Listener, err = net.Listen("tcp", server.Address); err != nil {
		return err
	}
	defer server.Listener.Close()

	circuit, registry := &api.Circuit{}, prometheus.NewRegistry()
	o.Client.Hooks, o.Runner.Hooks = circuit.Hooks(), countRuns(registry)
	s, err := service.Open(c.Context(), o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()

	a := &api.API{
		Ledger: s.Ledger, Circuit: circuit, Answers: serve.Answers{Fault: s.Fault, Logger: o.Logger},
		Readiness: &serve.Readiness{Log: s.Log, View: s.Applier}, Gate: admission.New(admission.Options{RequestMax: server.RequestMax}),
	}
	routes := a.Routes()
	registry.MustRegister(metrics.New(s.Applier), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	routes.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	server.Handler, server.Background = countRequests(registry, routes), s.Background()
	server.Draining, server.Shutdown = a.Readiness.Drain, s.Runner.Shutdown

	address := "http://" + server.Listener.Addr().String()
	served := map[string]any{"address": address, "partitions": s.Log.Partitions()}
	if err := command.Print(c, served, fmt.Sprintf("serving %s, described at %[1]s/openapi.yaml", address)); err != nil {
		return err
	}
	return serve.Run(c.Context(), server)
}

func countRequests(registry *prometheus.Registry, next http.Handler) http.Handler {
	requests := promauto.With(registry).NewCounterVec(prometheus.CounterOpts{Name: "ledger_http_requests_total", Help: "Requests answered."}, []string{"code", "method"})
	return promhttp.InstrumentHandlerCounter(requests, next)
}

func countRuns(registry *prometheus.Registry) txcontext.Hooks {
	add, byOutcome := promauto.With(registry), []string{"outcome"}
	appends := add.NewCounterVec(prometheus.CounterOpts{Name: "waltz_client_appends_total", Help: "Appends, by outcome."}, byOutcome)
	runs := add.NewCounterVec(prometheus.CounterOpts{Name: "ledger_runs_total", Help: "Transaction contexts, by outcome."}, byOutcome)
	retries := add.NewCounter(prometheus.CounterOpts{Name: "ledger_retries_total", Help: "Executions that were repeated after a conflict."})
	seconds := add.NewHistogram(prometheus.HistogramOpts{Name: "ledger_run_seconds", Help: "Time of a transaction context until its outcome."})
	return txcontext.Hooks{
		Appended: func(_ waltz.Partition, _ time.Duration, err error) {
			outcome := txcontext.OutcomeOf(err).String()
			if _, is := errors.AsType[*waltz.LockConflictError](err); is {
				outcome = "conflict"
			}
			appends.WithLabelValues(outcome).Inc()
		},
		Retried: func(waltz.Partition, error, time.Duration) { retries.Inc() },
		Ended: func(_ txcontext.Result, took time.Duration, err error) {
			runs.WithLabelValues(txcontext.OutcomeOf(err).String()).Inc()
			seconds.Observe(took.Seconds())
		},
	}
}
