package main

import (
	"errors"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// runs has the metrics of transaction contexts, and serves them with those of the view.
type runs struct {
	http.Handler
	ended   *prometheus.HistogramVec
	retried prometheus.Counter
}

func newMetrics(view *View) *runs {
	registry := prometheus.NewRegistry()
	r := &runs{
		Handler: promhttp.HandlerFor(registry, promhttp.HandlerOpts{}),
		ended: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "stock_run_seconds", Help: "How long transaction contexts took, by outcome.",
		}, []string{"outcome"}),
		retried: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "stock_retried_total", Help: "Executions that were repeated, because a lock was lost or the view was too old.",
		}),
	}
	registry.MustRegister(r.ended, r.retried, metrics.New(view))
	return r
}

func (r *runs) hooks() txcontext.Hooks {
	return txcontext.Hooks{
		Retried: func(waltz.Partition, error, time.Duration) { r.retried.Inc() },
		Ended: func(_ txcontext.Result, took time.Duration, err error) {
			r.ended.WithLabelValues(outcomeOf(err)).Observe(took.Seconds())
		},
	}
}

func outcomeOf(err error) string {
	var declined *txcontext.DeclinedError
	var unknown *waltz.UnknownError
	switch {
	case err == nil:
		return "committed"
	case errors.As(err, &declined):
		return "declined"
	case errors.As(err, &unknown):
		return "unknown"
	}
	return "failed"
}
