package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
)

// serveService serves a service without package app, so that it can have either edition.
func serveService(ctx context.Context, o service.Options, routes func(*service.Service, *http.ServeMux), events ...service.Event) error {
	setEdition(&o)
	o.Log = os.Getenv("WALTZ_LOG")
	switch db := os.Getenv("WALTZ_DB"); {
	case strings.HasPrefix(db, "postgres"):
		o.Database = postgres.At(db)
	case strings.HasPrefix(db, "mysql"):
		o.Database = mysql.At(db)
	default:
		o.Database = sqlite.At(db)
	}

	s, err := service.Open(ctx, o, events...)
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", s.Ready)
	routes(s, mux)
	return s.Serve(ctx, os.Args[len(os.Args)-1], mux)
}

// put is the decision that commits its request.
func put[Event any](d *service.Decision, event Event) error { return d.Put(event) }

// callProvider tells the provider at the variable PROVIDER of an order. Status 400 is final, and other failures are not.
func callProvider(ctx context.Context, order, key string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("PROVIDER")+"/"+order, nil)
	if err != nil {
		return err
	}
	r.Header.Set("Idempotency-Key", key)

	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()

	switch answer.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusBadRequest:
		return service.Invalid(errors.New("the card is unknown"))
	}
	return errors.New(answer.Status)
}
