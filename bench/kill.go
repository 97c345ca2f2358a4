package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/waltz"
)

const (
	killInFlight = 256
	killStretch  = 5 * time.Second        // time for measuring one rate of appends
	killSlice    = 100 * time.Millisecond // time for finding out whether the rate has recovered
	backMax      = 30 * time.Second       // longest wait for the rate to recover
)

// killStorage kills a storage under load and starts it again. It prints how that affected the
// appends, and how fast the storage caught up.
func (o options) killStorage(ctx context.Context, c *localcluster.Cluster, stdout io.Writer) (err error) {
	client, err := waltz.Dial(ctx, c.Address, waltz.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	victim := c.Storages[len(c.Storages)-1]
	if _, err := client.HighWaterMark(ctx, 0); err != nil { // no append must wait for the partition to open
		return err
	}
	tx := waltz.Transaction{Data: make([]byte, o.size)}
	a := bench.Start(ctx, killInFlight, func() bench.Call {
		return func(ctx context.Context) error {
			_, err := client.Append(ctx, 0, tx)
			return err
		}
	})
	defer a.Stop()
	before := a.Run(killStretch)
	if _, err := victim.Kill(ctx); err != nil {
		return err
	}
	afterKill := untilRate(a, before/2)
	down := a.Run(killStretch)
	missing, err := client.HighWaterMark(ctx, 0)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := start(ctx, c); err != nil {
		return err
	}
	recovered := time.Since(began)
	afterReturn := untilRate(a, before/2)
	records, caughtUp, err := catchUp(ctx, client, victim, missing)
	if err != nil {
		return err
	}
	back := a.Run(killStretch)
	if err := a.Drain(); err != nil {
		return err
	}
	fmt.Fprintf(stdout, `
Then %s was killed, with %d appends under way, and started again.
Appends a second:    %.0f before, %.0f without it, %.0f when it was back
Half that rate:      %v after the kill, %v after the start
The slowest append:  %v
Started in %v, and copied the %d transactions it had missed in %v.

Every append was answered: the clients saw no error while a storage was dead.
`, victim.Name, killInFlight, before, down, back, afterKill.Round(time.Millisecond), afterReturn.Round(time.Millisecond),
		a.Tally().Quantile(100).Round(time.Millisecond), recovered.Round(time.Millisecond), records, caughtUp.Round(time.Millisecond))
	return nil
}

// untilRate returns how long a load takes to reach a rate, but about backMax at most.
func untilRate(l *bench.Load, rate float64) time.Duration {
	for began := time.Now(); ; {
		if l.Run(killSlice) >= rate || time.Since(began) > backMax || l.Err() != nil {
			return time.Since(began)
		}
	}
}

// catchUp waits until a restarted storage has all transactions up to missing. It returns
// how many the storage had to copy, and how long that took.
func catchUp(ctx context.Context, client *waltz.Client, p *localcluster.Process, missing waltz.ID) (records int64, took time.Duration, err error) {
	key := client.LogID()
	s, err := storageclient.New(storageclient.Options{Address: p.Address, ClusterKey: key})
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	first, began := waltz.None, time.Now()
	for {
		replicas, err := s.Replicas(ctx, 0)
		if err != nil || len(replicas) == 0 {
			return 0, 0, errors.Join(errors.New("the storage does not tell of its replica"), err)
		}
		last := replicas[0].Promise.Last
		if first < 0 {
			first = last
		}
		if last >= missing {
			return int64(last - first), time.Since(began), nil
		}
		time.Sleep(2 * time.Millisecond)
	}
}
