package main

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/waltz"
)

const partitions = 2

// sinks has the name and the file of each sink.
var sinks = []struct{ name, file string }{
	{"balances", "examples/reports/balances.yaml"},
	{"summary", "internal/test/democluster/summary.yaml"},
}

func (d *demo) startLog(ctx context.Context) (err error) {
	d.chapter("The log", `
The log is the authority on what has happened. It has partitions, and each numbers its transactions
from 0. One server owns a partition, orders its transactions, and writes them to the storage nodes.
ZooKeeper records which server that is.`)

	d.say("Starting ZooKeeper, 3 storage nodes and 2 servers.")
	d.cluster, err = localcluster.New(localcluster.Options{
		Dir: d.dir, Waltz: filepath.Join(d.bin, "waltz"),
		Storages: 3, Replicas: 3, Servers: 2, Partitions: partitions, Temporary: true,
	})
	if err != nil {
		return err
	}

	// A clean stop is not needed, because the data is deleted.
	for _, p := range d.cluster.All() {
		d.onClose(func() error {
			ctx, cancel := context.WithTimeout(context.Background(), stepMax)
			defer cancel()
			_, err := p.Kill(ctx)
			return err
		})
	}
	if err := d.cluster.Start(ctx); err != nil {
		return err
	}

	d.log, err = waltz.Dial(ctx, d.cluster.Address, waltz.Options{Schemes: []waltz.Scheme{zk.Scheme}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	d.onClose(d.log.Close)

	// A partition tells its end only when it takes transactions.
	if _, err := d.logEnd(ctx); err != nil {
		return err
	}
	d.say("The log is at %s, and has %d partitions.", d.cluster.Address, partitions)
	return nil
}

func (d *demo) startDatabases(context.Context) error {
	d.chapter("Two ledgers and two sinks", `
The ledger (examples/ledger) moves money between accounts. It runs twice here, on two databases, and
the two never call each other. Each has an applier, which writes the log's transactions to SQL tables.
A sink is an applier that is described by a YAML file instead of Go code.`)

	d.say("Starting PostgreSQL and MariaDB.")
	postgres, err := dbtest.StartPostgreSQL()
	if err != nil {
		return err
	}
	d.onClose(postgres.Close)

	mariadb, err := dbtest.StartMariaDB()
	if err != nil {
		return err
	}
	d.onClose(mariadb.Close)

	if err := d.addLedger("PostgreSQL", postgres); err != nil {
		return err
	}
	if err := d.addLedger("MariaDB", mariadb); err != nil {
		return err
	}
	d.reports, err = d.createDatabase(postgres, "reports")
	return err
}

func (d *demo) startLedgers(ctx context.Context) error {
	for _, l := range d.ledgers {
		if err := d.startLedger(ctx, l); err != nil {
			return err
		}
		d.say("The %s has created its tables with goose, and serves %s.", l.name, l.url())
	}
	return nil
}

func (d *demo) startSinks(ctx context.Context) (err error) {
	args := []string{"sink", "run"}
	for _, s := range sinks {
		args = append(args, s.file)
	}
	d.sinks, err = d.start("sinks", d.waltzCommand(args...))
	if err != nil {
		return err
	}

	for _, s := range sinks {
		err := process.Until(ctx, d.sinks.Alive, func(ctx context.Context) error {
			_, err := d.reports.marks(ctx, s.name)
			return err
		})
		if err != nil {
			return fmt.Errorf("start the sink %s: %w", s.name, err)
		}
		d.say("The sink %s writes to PostgreSQL.", s.file)
	}
	return nil
}
