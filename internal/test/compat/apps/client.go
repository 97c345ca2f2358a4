package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/waltz"
)

const writersPerPartition = 2

// runClient puts load on the log until it is stopped. It fails if any call does, or if a feed does not have each of
// its appends exactly once.
func runClient(stopped context.Context) error {
	g, ctx := errgroup.WithContext(context.Background())
	c, err := waltz.Dial(ctx, os.Getenv("WALTZ_LOG"), waltz.Options{})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	var appends atomic.Int64
	for i := range writersPerPartition * c.Partitions() {
		w := &writer{
			c: c, partition: waltz.Partition(i % c.Partitions()), appends: &appends,
			answered: map[string]waltz.ID{}, fed: map[string]bool{}, mark: waltz.None,
		}
		g.Go(func() error { return w.run(ctx, stopped) })
	}
	return g.Wait()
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
