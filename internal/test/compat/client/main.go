// Command client puts load on the log at an address, until it gets SIGTERM. It fails if any call
// does, or if a feed does not have each of its appends exactly once. It compiles with every release.
// Each partition must have a transaction already, because their zero high-water marks differ.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"reflect"
	"sync/atomic"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/waltz"
)

const writersPerPartition = 2

func main() {
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "client:", err)
		os.Exit(1)
	}
}

func run(address string) error {
	stopped, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	g, ctx := errgroup.WithContext(context.Background())
	c, err := dial(ctx, address)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	var appends atomic.Int64
	for i := range writersPerPartition * c.Partitions() {
		w := &writer{c: c, partition: waltz.Partition(i % c.Partitions()), appends: &appends, answered: map[string]waltz.ID{}, fed: map[string]bool{}}
		g.Go(func() error { return w.run(ctx, stopped) })
	}
	return g.Wait()
}

// dial calls waltz.Dial with no options. In the first release, it is variadic.
func dial(ctx context.Context, address string) (*waltz.Client, error) {
	f, args := reflect.ValueOf(waltz.Dial), []reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(address)}
	if !f.Type().IsVariadic() {
		args = append(args, reflect.Zero(f.Type().In(2)))
	}
	results := f.Call(args)
	err, _ := results[1].Interface().(error)
	return results[0].Interface().(*waltz.Client), err
}

// writer appends to a partition, and waits until its feed has each append.
type writer struct {
	c         *waltz.Client
	partition waltz.Partition
	appends   *atomic.Int64
	answered  map[string]waltz.ID // by data
	fed       map[string]bool
	mark      waltz.ID // of the feed
}

func (w *writer) run(ctx, stopped context.Context) error {
	feed, err := w.c.Subscribe(ctx, waltz.SubscribeOptions{Partition: w.partition})
	if err != nil {
		return err
	}
	defer func() { _ = feed.Close() }()
	for stopped.Err() == nil {
		data := rand.Text()
		id, err := w.c.Append(ctx, w.partition, waltz.Transaction{Data: []byte(data)})
		if err != nil {
			return err
		}
		w.answered[data] = id
		end, err := w.c.HighWaterMark(ctx, w.partition)
		if err != nil {
			return err
		}
		if err := w.follow(ctx, feed, end); err != nil {
			return err
		}
		if !w.fed[data] {
			return fmt.Errorf("transaction %d of partition %d is not in the feed up to %d", id, w.partition, end)
		}
		if w.appends.Add(1)%100 == 0 {
			slog.Info("100 more appends")
		}
	}
	return nil
}

// follow reads the feed up to a transaction.
func (w *writer) follow(ctx context.Context, feed *waltz.Subscription, end waltz.ID) error {
	for w.mark < end {
		batch, err := feed.Next(ctx, 1000)
		if err != nil {
			return err
		}
		for _, tx := range batch.Transactions {
			if id, mine := w.answered[string(tx.Data)]; mine {
				if id != tx.ID {
					return fmt.Errorf("transaction %d of partition %d is in the feed as %d", id, w.partition, tx.ID)
				}
				w.fed[string(tx.Data)] = true
			}
		}
		w.mark = batch.HighWaterMark
	}
	return nil
}
