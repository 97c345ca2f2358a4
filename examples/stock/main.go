// Command stock keeps the stock of a warehouse, with transaction contexts and the applier. It is the program that
// docs/contexts/tutorial.md explains. Its view is in SQLite. With the build tag postgres or mysql, the view is in
// PostgreSQL, or in MariaDB or MySQL.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func main() {
	log := flag.String("log", "", "the log: postgres://user@host/db, file:///absolute/folder, waltz://host:port or zk://host:port/path")
	db := flag.String("db", "", "the database of the view")
	listen := flag.String("listen", "127.0.0.1:8080", "address for HTTP requests")
	onlyMigrate := flag.Bool("migrate", false, "create or update the tables, and exit")
	scratch := flag.String("verify", "", "replay the log in this empty database, compare the tables, record the verdict, and exit")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *log, *db, *listen, *scratch, *onlyMigrate); err != nil {
		fmt.Fprintln(os.Stderr, "stock:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, log, db, listen, scratch string, onlyMigrate bool) (err error) {
	pool, err := openDB(db)
	if err != nil {
		return err
	}
	defer pool.Close()
	if onlyMigrate {
		return schema.Up(ctx, pool)
	}
	if err := schema.Check(ctx, pool); err != nil {
		return err
	}

	schemes := []waltz.Scheme{embedded.Scheme, pglog.Scheme, zk.Scheme, zk.TLSScheme(log)}
	client, err := waltz.Dial(ctx, log, waltz.Options{Schemes: schemes})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()

	options := applier.Options{Name: "stock", Migrate: applier.MigrateCheck}
	if scratch != "" {
		result, err := verifyView(ctx, client, db, options, verify.Options{Scratch: scratch, Migrate: schema.Up}, handlers()...)
		if err != nil {
			return err
		}
		fmt.Println(result)
		return result.Err()
	}

	view, err := openView(ctx, client, db, options, handlers()...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	metrics := newMetrics(view)
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{Hooks: metrics.hooks()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, runner.Close()) }()

	ready := &serve.Readiness{Log: client, View: view}
	mux := routes(&Stock{runner, client}, view)
	mux.Handle("GET /readyz", ready)
	mux.Handle("GET /metrics", metrics)
	return serve.Run(ctx, serve.Options{
		Address: listen, Handler: mux, Background: []func(context.Context) error{view.Run},
		Shutdown: runner.Shutdown, Draining: ready.Drain,
	})
}
