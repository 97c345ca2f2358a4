// Command stock runs a warehouse that never sells more than it has.
package main

import (
	"context"
	"embed"
	"encoding/json/v2"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

//go:embed migrations
var files embed.FS

var schema = migrations.Program{Dialect: migrations.Postgres, Files: files, Folder: "migrations"}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	listen := flag.String("listen", "127.0.0.1:8080", "the address for HTTP")
	migrate := flag.Bool("migrate", false, "only run the migrations")
	scratch := flag.String("verify", "", "only verify the tables, in this empty database")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	address := os.Getenv("WALTZ_DB")
	db, err := postgres.OpenDB(address)
	if err != nil {
		return err
	}
	defer db.Close()
	if *migrate {
		return schema.Up(ctx, db)
	}
	if err := schema.Check(ctx, db); err != nil {
		return err
	}

	client, err := waltz.Dial(ctx, os.Getenv("WALTZ_LOG"), waltz.Options{Schemes: []waltz.Scheme{pglog.Scheme}})
	if err != nil {
		return err
	}
	defer client.Close()

	options := applier.Options{Name: "stock"}
	if *scratch != "" {
		result, err := postgres.Verify(ctx, client, address, options, verify.Options{Scratch: *scratch, Migrate: schema.Up}, handlers()...)
		if err != nil {
			return err
		}
		fmt.Println(result)
		return result.Err()
	}

	view, err := postgres.Open(ctx, client, address, options, handlers()...)
	if err != nil {
		return err
	}
	defer view.Close()
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	if err != nil {
		return err
	}

	answers := serve.Answers{Fault: view.Database().Fault}
	ready := &serve.Readiness{Log: client, View: view}
	mux := http.NewServeMux()
	mux.Handle("POST /deliveries", handle[Delivery](runner, answers))
	mux.Handle("POST /orders", handle[Order](runner, answers))
	mux.Handle("GET /readyz", ready)
	return serve.Run(ctx, serve.Options{
		Address: *listen, Handler: mux, Background: []func(context.Context) error{view.Run},
		Shutdown: runner.Shutdown, Draining: ready.Drain,
	})
}

type decider interface {
	decide(context.Context, *postgres.Snapshot, *txcontext.Builder) error
}

func handle[R decider](runner *txcontext.Runner[*postgres.Snapshot], answers serve.Answers) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request R
		if err := json.UnmarshalRead(http.MaxBytesReader(w, r.Body, 1024), &request, json.RejectUnknownMembers(true)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		result, err := runner.Run(r.Context(), txcontext.Work[*postgres.Snapshot]{
			Key: r.Header.Get("Idempotency-Key"), Request: request, Execute: request.decide,
		})
		answers.Write(w, map[string]any{"id": result.ID, "repeat": result.AlreadyDone}, err)
	}
}
