package main

import (
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/service"
)

// routes returns the shop's handler. The parameter "caller" names the caller of a request.
func routes(s *service.Service) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.ForServices(s))

	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /readyz", s.Ready)
	mux.Handle("POST /items", service.Handle(s, stock))
	mux.Handle("POST /sales", service.Respond(s, sell))
	mux.Handle("POST /visits", service.Handle(s, visit))
	mux.Handle("POST /orders", service.Handle(s, place))
	mux.HandleFunc("GET /items/{store}/{number}", func(w http.ResponseWriter, r *http.Request) {
		number, err := strconv.ParseInt(r.PathValue("number"), 10, 64)
		if err != nil {
			s.Answer(w, nil, service.Invalid(err))
			return
		}
		row, err := items.Get(r.Context(), s, itemKey{Store: r.PathValue("store"), Number: number})
		s.Answer(w, row, err)
	})
	mux.HandleFunc("GET /orders/{order}", func(w http.ResponseWriter, r *http.Request) {
		row, err := orders.Get(r.Context(), s, r.PathValue("order"))
		s.Answer(w, row, err)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if caller := r.URL.Query().Get("caller"); caller != "" {
			r = r.WithContext(service.WithCaller(r.Context(), caller))
		}
		mux.ServeHTTP(w, r)
	})
}
