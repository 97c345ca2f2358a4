package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// options of a run. The flags explain them.
type options struct {
	command                           string // empty for one node
	waltz, dir, db, format            string
	duration                          time.Duration
	count, partitions, storages, size int
	kill, details                     bool
}

func parse(args []string, stderr io.Writer) (options, error) {
	o := options{format: "table"}
	if len(args) > 0 && (args[0] == "cluster3" || args[0] == "transfers") {
		o.command, args = args[0], args[1:]
	}
	f := flag.NewFlagSet("bench "+cmp.Or(o.command, "[cluster3|transfers]"), flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.dir, "dir", os.TempDir(), "folder on the disk to measure")
	f.DurationVar(&o.duration, "duration", 5*time.Second, "how long each case is measured")
	f.IntVar(&o.count, "count", 1, "how often each case is measured")
	if o.command == "cluster3" {
		o.partitions = 1
		f.IntVar(&o.storages, "storages", 3, "storages, each with a replica of every partition")
		f.BoolVar(&o.kill, "kill", false, "also kill a storage under load and bring it back")
	}
	if o.command == "transfers" {
		f.StringVar(&o.db, "db", "", "address of a PostgreSQL database; its tables are not touched")
	} else {
		f.StringVar(&o.waltz, "waltz", "bin/waltz", "the waltz binary to measure")
		f.IntVar(&o.partitions, "partitions", o.partitions, "partitions of the log; 0 measures with 1 and with 64")
		f.IntVar(&o.size, "size", 512, "bytes of data in each transaction")
		f.StringVar(&o.format, "format", o.format, "table or bench")
		f.BoolVar(&o.details, "details", false, "also print the disk's fdatasync and the CPU of each process")
	}
	switch err := f.Parse(args); {
	case err != nil:
		return o, err
	case f.NArg() > 0:
		return o, errors.New("want cluster3, transfers or nothing, and then only flags")
	case o.format != "table" && o.format != "bench":
		return o, fmt.Errorf("-format %q: want table or bench", o.format)
	case o.duration <= 0 || o.count < 1 || o.command == "cluster3" && o.storages < 1 || o.partitions < 0 || o.size < 0:
		return o, errors.New("want -duration above 0, -count and -storages from 1, -partitions and -size from 0")
	}
	return o, nil
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if o.command == "transfers" {
		return o.compareTransfers(ctx, stdout, stderr)
	}
	if err := o.measureLogs(ctx, stdout, stderr); err != nil || !o.kill {
		return err
	}
	return o.onCluster(ctx, max(o.partitions, 1), func(c *localcluster.Cluster) error { return o.killStorage(ctx, c, stdout) })
}
