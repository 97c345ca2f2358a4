package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
)

// viewWorker applies the log to an SQLite view until it is stopped. With j.ToEnd it ends
// when the view has everything that was in the log when the worker started. With
// j.CrashAt it kills itself when it reaches j.CrashStage for the n-th time.
func viewWorker(ctx context.Context, j job) error {
	client, err := j.dial(ctx)
	if err != nil {
		return err
	}
	o := applier.Options{}
	if j.CrashAt > 0 {
		o.BatchTransactionsMax = 3
		o.Hooks.Stage = crash(j.CrashStage, j.CrashAt)
	}
	view, err := openBank(ctx, client, j.View, o)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- view.Run(running) }()
	if j.ToEnd {
		err = reached(ctx, client, view)
		stop()
	}
	return errors.Join(<-ended, err, view.Close(), client.Close())
}

// crash kills this process when it reaches a stage for the n-th time.
func crash(stage driver.Stage, n int) func(waltz.Partition, driver.Stage) {
	var reached atomic.Int64
	return func(_ waltz.Partition, s driver.Stage) {
		if s == stage && int(reached.Add(1)) == n {
			fmt.Println("crash")
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {} // wait until the signal has killed this process
		}
	}
}

// reached waits until the view has everything that is in the log now.
func reached(ctx context.Context, client *waltz.Client, view *sqlite.View) error {
	for i := range client.Partitions() {
		p := waltz.Partition(i)
		mark, err := client.HighWaterMark(ctx, p)
		if err != nil {
			return err
		}
		if mark == waltz.None {
			continue
		}
		if err := view.WaitFor(ctx, p, mark); err != nil {
			return err
		}
	}
	return nil
}
