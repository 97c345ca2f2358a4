// Command stock keeps the stock of a warehouse. It is the program that
// docs/low-level/tutorial.md explains. Its view is in SQLite. With the build
// tag postgres or mysql, the view is in PostgreSQL, or in MariaDB or MySQL.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func main() {
	log := flag.String("log", "", "the log: postgres://user@host/db, file:///absolute/folder or waltz://host:port")
	db := flag.String("db", "", "the database of the view")
	listen := flag.String("listen", "127.0.0.1:8080", "address for HTTP requests")
	onlyMigrate := flag.Bool("migrate", false, "create or update the tables, and exit")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if *onlyMigrate {
		err = migrate(ctx, *db)
	} else {
		err = serve(ctx, *log, *db, *listen)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "stock:", err)
		os.Exit(1)
	}
}

// serve opens the log, the view and the runner, and serves HTTP until ctx ends. Then it
// closes them in the reverse order.
func serve(ctx context.Context, log, db, listen string) (err error) {
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	registry := prometheus.NewRegistry()
	if err = checkTables(ctx, db); err != nil {
		return err
	}
	client, err := waltz.Dial(ctx, log, waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme, pglog.Scheme}, Logger: logger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	view, err := openView(ctx, client, db, applier.Options{
		Name: "stock", Migrate: applier.MigrateCheck, Logger: logger,
	}, handlers()...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{Logger: logger, Hooks: newRuns(registry).hooks()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, runner.Close()) }()
	registry.MustRegister(metrics.New(view))

	a := &api{&Stock{runner, client.PartitionFor}, view, client, logger}
	mux := a.routes()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return run(ctx, view, runner, &http.Server{Handler: mux, ReadHeaderTimeout: requestMax}, listen)
}

// run applies the log and serves HTTP until ctx ends. Then it answers the requests that
// it has already accepted.
func run(ctx context.Context, view *View, runner *txcontext.Runner[Snapshot], server *http.Server, listen string) error {
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	applying, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	applied, served := make(chan error, 1), make(chan error, 1)
	go func() { applied <- view.Run(applying) }()
	go func() { served <- server.Serve(listener) }()
	select {
	case err = <-applied: // the view has stopped: see applier.Policy
		applied <- nil
	case err = <-served:
	case <-ctx.Done():
	}
	drain, cancel := context.WithTimeout(applying, 10*time.Second)
	defer cancel()
	err = errors.Join(err, server.Shutdown(drain), runner.Shutdown(drain))
	stop()
	return errors.Join(err, <-applied)
}
