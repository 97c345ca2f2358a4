package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/waltz"
)

const (
	killInFlight = 256
	killStretch  = 5 * time.Second        // time for measuring one rate of appends
	killSlice    = 100 * time.Millisecond // time for finding out whether the rate has recovered
	backMax      = 30 * time.Second       // longest wait for the rate to recover
)

// killed kills a storage under load and starts it again. It prints how that affected the
// appends, and how fast the storage caught up.
func killed(ctx context.Context, o options, c *cluster, stdout io.Writer) (err error) {
	client, err := waltz.Dial(ctx, "waltz://"+c.server.addr, waltz.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	victim := c.storages[len(c.storages)-1]
	a := startAppending(ctx, client, o.size, killInFlight)
	before := a.rate(killStretch)
	if err := victim.end(syscall.SIGKILL); err != nil {
		return err
	}
	afterKill := a.until(before/2, killSlice, backMax)
	down := a.rate(killStretch)
	missing, err := client.HighWaterMark(ctx, 0)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := c.run(ctx, victim); err != nil {
		return err
	}
	recovered := time.Since(began)
	afterReturn := a.until(before/2, killSlice, backMax)
	records, caughtUp, err := catchUp(ctx, client, victim, missing)
	if err != nil {
		return err
	}
	back := a.rate(killStretch)
	slowest, err := a.stop()
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, `
Then storage %s was killed, with %d appends under way, and started again.
Appends a second:    %.0f before, %.0f without it, %.0f when it was back
Half that rate:      %v after the kill, %v after the start
The slowest append:  %v
Started in %v, and copied the %d transactions it had missed in %v.

Every append was answered: the clients saw no error while a storage was dead.
`, victim.name, killInFlight, before, down, back, afterKill.Round(time.Millisecond), afterReturn.Round(time.Millisecond),
		slowest.Round(time.Millisecond), recovered.Round(time.Millisecond), records, caughtUp.Round(time.Millisecond))
	return nil
}

// catchUp waits until a restarted storage has all transactions up to missing. It returns
// how many the storage had to copy, and how long that took.
func catchUp(ctx context.Context, client *waltz.Client, p *process, missing waltz.ID) (records int64, took time.Duration, err error) {
	key := client.LogID()
	s, err := storageclient.New(storageclient.Options{Address: p.addr, ClusterKey: key})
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
