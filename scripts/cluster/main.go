// Command cluster starts a whole cluster on this machine, or stops it: ZooKeeper, three storages
// and three servers. Make targets call it.
//
//	go run ./scripts/cluster -dir .cluster up      start what is not running; the last line is its address
//	go run ./scripts/cluster -dir .cluster down    stop it; its data stays in the folder
//
// To begin with an empty log, stop it and delete the folder. Arguments after up are flags of waltz
// restore, such as --from BACKUP, which then makes the log of a new cluster.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/waltz"
)

const dirDefault = ".cluster"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("cluster", flag.ContinueOnError)
	o := localcluster.Options{Storages: 3, Servers: 3, Replicas: 3}
	flags.StringVar(&o.Dir, "dir", dirDefault, "folder of the cluster")
	flags.StringVar(&o.Waltz, "waltz", "bin/waltz", "the program waltz")
	flags.IntVar(&o.Partitions, "partitions", 4, "partitions of a new cluster")
	flags.StringVar(&o.Certs, "certs", "", "a folder of waltz certs, as an absolute path: a new cluster gets TLS and roles")
	if err := flags.Parse(args); err != nil {
		return err
	}
	switch flags.Arg(0) {
	case "up":
		return up(ctx, o, flags.Args()[1:], out)
	case "down":
		c, err := localcluster.Open(o.Dir)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("there is no cluster in %s", o.Dir)
		}
		if err != nil {
			return err
		}
		return c.Stop()
	}
	return errors.New("want up or down")
}

// readyMax is how long the cluster may take until every partition takes transactions.
const readyMax = time.Minute

func up(ctx context.Context, o localcluster.Options, restore []string, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	c, err := localcluster.Open(o.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		c, err = localcluster.New(o)
	}
	if err == nil && len(restore) > 0 {
		err = c.Restore(restore)
	}
	if err != nil {
		return err
	}
	var dead []string
	for _, p := range c.All() {
		if _, running := p.Pid(); !running {
			dead = append(dead, p.Name)
		}
	}
	isNew := len(dead) == len(c.All())
	switch {
	case isNew:
		fmt.Fprintf(out, "starting ZooKeeper, %d storages and %d servers in %s\n", len(c.Storages), len(c.Servers), o.Dir)
	case len(dead) == 0:
		fmt.Fprintf(out, "the cluster in %s is running already\n", o.Dir)
	default:
		fmt.Fprintf(out, "starting what is not running in %s: %s\n", o.Dir, strings.Join(dead, ", "))
	}
	began := time.Now()
	if err = c.Start(ctx); err == nil {
		err = open(ctx, c)
	}
	if err != nil && isNew {
		err = errors.Join(err, c.Stop())
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "every partition takes transactions, after %.1f s; to stop the cluster: %s\n%s\n", time.Since(began).Seconds(), downCommand(o.Dir), c.Address)
	return nil
}

// downCommand returns the command that stops the cluster in a folder.
func downCommand(dir string) string {
	if dir == dirDefault {
		return "make cluster-down"
	}
	return "make cluster-down CLUSTER_DIR=" + dir
}

// open waits until every partition takes transactions. A server tells the high-water mark only if
// it has a store session and a majority of the storages confirms that it still holds.
func open(ctx context.Context, c *localcluster.Cluster) error {
	client, err := waltz.Dial(ctx, c.Address, waltz.Options{Schemes: []waltz.Scheme{zk.Scheme}})
	if err != nil {
		return err
	}
	for p := range waltz.Partition(client.Partitions()) {
		if _, err := client.HighWaterMark(ctx, p); err != nil {
			return errors.Join(fmt.Errorf("partition %d: %w", p, err), client.Close())
		}
	}
	return client.Close()
}
