package main

import (
	"errors"
	"net/http"

	"github.com/waltz-log/waltz/applier/service"
)

type account struct{ Balance int64 }

type payment struct {
	Account string
	Amount  int64
}

// deposited has the new balance, so a deposit that was decided on an outdated row loses money.
type deposited struct {
	Account   string
	Balance   int64
	DecidedBy string
}

type refunded payment

var accounts = service.NewTable[string, account]("accounts")

func accountEvents(refunds bool) []service.Event {
	events := []service.Event{
		service.Apply("deposited", func(w *service.Writes, e deposited) { accounts.Put(w, e.Account, account{e.Balance}) }, accounts),
	}
	if !refunds {
		return events
	}

	return append(events, service.Apply("refunded", func(w *service.Writes, e refunded) {
		accounts.Update(w, e.Account, func(a *account) { a.Balance -= e.Amount })
	}, accounts))
}

func accountRoutes(s *service.Service, mux *http.ServeMux) {
	mux.Handle("POST /deposits", service.Route(s, http.StatusOK, deposit, nil))
	mux.Handle("POST /refunds", service.Handle(s, func(d *service.Decision, r refunded) error { return d.Put(r) }))
	mux.Handle("GET /accounts/{id}", service.Reply(s, http.StatusOK, func(r *http.Request, _ struct{}) (any, error) {
		a, err := accounts.Get(r.Context(), s, r.PathValue("id"))
		return a.Balance, err
	}))
}

func deposit(d *service.Decision, p payment) (deposited, error) {
	a, err := accounts.Read(d, p.Account)
	if err != nil && !errors.Is(err, service.ErrNotFound) {
		return deposited{}, err
	}
	return deposited{Account: p.Account, Balance: a.Balance + p.Amount, DecidedBy: builtWith}, nil
}
