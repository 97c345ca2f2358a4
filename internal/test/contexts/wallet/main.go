// Command wallet is the program of the drill in the folder above. Its flags choose its release.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/waltz"
)

type config struct {
	release
	log, db, listen, scratch string
	way                      string
	onlyMigrate              bool
	batchBytes               int
}

func main() {
	var c config
	list := func(name, usage string, to *[]string) {
		flag.Func(name, usage, func(s string) error { *to = append(*to, strings.Fields(s)...); return nil })
	}
	list("kinds", "the kinds that this release handles", &c.kinds)
	list("fees", "those of them that have the field fee", &c.fees)
	list("from-now-on", "those of them whose handlers may come late", &c.fromNowOn)
	list("ignore", "the kinds that this release skips on purpose", &c.ignore)
	flag.StringVar(&c.log, "log", "", "the log")
	flag.StringVar(&c.db, "db", "", "the database of the view")
	flag.StringVar(&c.listen, "listen", "", "address for HTTP requests")
	flag.StringVar(&c.scratch, "verify", "", "replay the log in this empty database, compare the tables, and exit")
	flag.IntVar(&c.batchBytes, "batch-bytes", 0, "limit of a batch's data; 0 is the default")
	flag.StringVar(&c.way, "way", "queries", "on what it decides: queries, values or memory")
	flag.BoolVar(&c.onlyMigrate, "migrate", false, "create or update the tables, and exit")
	flag.Parse()

	run := onMySQL().run
	if postgres.IsURL(c.db) {
		run = onPostgreSQL().run
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(ctx, c); err != nil {
		fmt.Fprintln(os.Stderr, "wallet:", err)
		os.Exit(1) //nolint:forbidigo // this is a program
	}
}

func (d database[Tx, S]) run(ctx context.Context, c config) error {
	pool, err := d.openDB(c.db)
	if err != nil {
		return err
	}
	defer pool.Close()
	schema := c.schema(d.dialect)
	if c.onlyMigrate {
		return schema.Up(ctx, pool)
	}
	if err := schema.Check(ctx, pool); err != nil {
		return err
	}

	client, err := waltz.Dial(ctx, c.log, waltz.Options{Logger: slog.Default()})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()

	options := applier.Options{Name: "wallet", Ignore: c.ignore, SeededTables: []string{"wallets"}, Migrate: applier.MigrateCheck}
	options.BatchBytesMax = c.batchBytes
	if c.way == "values" {
		d.balances = applier.NewValue[Tx, int64, int64]("wallets", "balance").LockedBy(walletLock).PartitionBy(partitionOf)
		d.balance = func(ctx context.Context, _ S, wallet int64) (int64, error) { return d.balances.Get(ctx, wallet) }
	}
	if c.scratch != "" {
		result, err := d.verify(ctx, client, c.db, options, verify.Options{Scratch: c.scratch, Migrate: schema.Up}, d.handlers(c.release)...)
		if err != nil {
			return err
		}
		fmt.Println(result) //nolint:forbidigo // this is a program
		return result.Err()
	}

	view, err := d.open(ctx, client, c.db, options, d.handlers(c.release)...)
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }()
	if c.way != "memory" {
		return serveWallets(ctx, c, client, view, view, d.balance, view.Run)
	}

	// The memory would correct a wrong value when it compares it with the tables, and so hide it from the drill.
	wallets := d.entity()
	remembered, err := memory.New(applier.FromClient(client), view, memory.Options{
		Changes: changesOf(c.release, wallets), CheckEvery: time.Hour, Logger: slog.Default(),
	})
	if err != nil {
		return err
	}
	return serveWallets(ctx, c, client, view, remembered, wallets.Get, view.Run, remembered.Run)
}
