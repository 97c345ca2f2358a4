package main

import (
	"context"
	"net/http"
	"os"
	"time"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
)

type account struct{ Balance int64 }

type (
	deposited struct{ Amount int64 }
	refunded  deposited
)

// runWallet serves a program on app.Main with one account. Several services can run it on one log, and then share
// that account. The variable SERVICE is its name. With the variable REFUNDS, it declares a second kind.
// The variable VERSION is the version of its tables.
func runWallet(context.Context) error {
	accounts := service.NewTable[string, account]("accounts")
	add := func(w *service.Writes, amount int64) {
		accounts.Upsert(w, "a1", func(a *account) { a.Balance += amount })
	}

	double := func(d *service.Decision, _ struct{}) error {
		a, err := accounts.Read(d, "a1")
		if err != nil {
			return err
		}
		return d.Put(deposited{Amount: a.Balance})
	}

	events := []service.Event{service.Apply("deposited", func(w *service.Writes, e deposited) { add(w, e.Amount) }, accounts)}
	if os.Getenv("REFUNDS") != "" {
		events = append(events, service.Apply("refunded", func(w *service.Writes, e refunded) { add(w, -e.Amount) }, accounts))
	}

	app.Main(service.Options{Name: os.Getenv("SERVICE"), Version: number("VERSION"), RequestMax: time.Minute}, func(s *service.Service, mux *http.ServeMux) {
		mux.Handle("POST /deposits", service.Handle(s, put[deposited]))
		mux.Handle("POST /refunds", service.Handle(s, put[refunded]))
		mux.Handle("POST /doublings", service.Handle(s, double))
	}, events...)
	return nil
}
