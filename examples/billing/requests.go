package main

import (
	"errors"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

var prices = map[string]int64{"basic": 900, "pro": 2900}

type order struct {
	Plan  string
	Start time.Time
}

func subscribe(d *service.Decision, o order) (Subscribed, error) {
	if prices[o.Plan] == 0 || o.Start.Before(d.Now().AddDate(0, 0, -7)) {
		return Subscribed{}, service.Invalid(errors.New("want the plan basic or pro, and a start at most a week ago"))
	}
	last, found, err := invoicesOf.First(d, d.Caller(), service.Range[string]{Descending: true})
	if err != nil {
		return Subscribed{}, err
	}
	if found && !last.Row.Paid {
		return Subscribed{}, service.Decline(errors.New("pay your last invoice first"))
	}
	return Subscribed{ID: d.NewID(), Customer: d.Caller(), Plan: o.Plan, Start: o.Start}, nil
}

func cancel(d *service.Decision, _ struct{}) error {
	active, err := activeOf.Read(d, d.Caller())
	if err != nil {
		return err // 404 without an active subscription
	}
	return d.Put(Canceled{ID: active.Key})
}

func routes(s *service.Service, mux *http.ServeMux) {
	mux.Handle("POST /customers/{customer}/subscribe", asCustomer(service.Route(s, 200, subscribe, nil)))
	mux.Handle("POST /customers/{customer}/cancel", asCustomer(service.Handle(s, cancel)))
	mux.Handle("GET /customers/{customer}/invoices", listInvoices(s))
	mux.Handle("GET /revenue/{plan}", showRevenue(s))
}

// asCustomer trusts the path. A public service authenticates the caller here.
func asCustomer(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx := service.WithCaller(r.Context(), r.PathValue("customer"))
		next.ServeHTTP(w, r.WithContext(ctx))
	}
}

func listInvoices(s *service.Service) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		newest := service.Range[string]{Descending: true, Limit: 20, Cursor: r.FormValue("cursor")}
		page, err := invoicesOf.Get(r.Context(), s, r.PathValue("customer"), newest)
		s.Answer(w, page, err)
	}
}
