package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/logbench"
	"github.com/waltz-log/waltz/waltz"
)

func newBench() *command {
	return newGroup(&cobra.Command{
		Use:     "bench",
		Short:   "Measure a log, appliers, sinks, capture and services",
		Example: "  waltz bench append --log waltz://127.0.0.1:7171 --inflight 256 --duration 10s",
	}, newBenchAppend(), newBenchRead(), newBenchApply(), newBenchSink(), newBenchViews(), newBenchCapture(), newBenchService())
}

// benchLogFlags are the flags of a benchmark that writes to a log of its own, unless
// --log names one.
func benchLogFlags(cmd *command) {
	optionalLogFlags(cmd)
	cmd.Flag("log").Usage += " (default: a temporary log)"
}

// onBenchLog calls do with the log that --log names. If there is none, it uses a
// temporary log in the folder.
func onBenchLog(ctx context.Context, cmd *invocation, folder string, partitions int, do func(c *waltz.Client) error) error {
	if cmd.log != "" {
		return onLog(ctx, cmd, do)
	}
	return bench.WithLog(folder, partitions, func(addr string) error {
		c, err := waltz.Dial(ctx, addr, waltz.Options{Schemes: []waltz.Scheme{embedded.NewScheme(embedded.Options{Mode: embedded.OpenOrCreate})}})
		if err != nil {
			return err
		}
		return errors.Join(do(c), c.Close())
	})
}

// measuredLog returns the log for bench append and bench read.
func measuredLog(ctx context.Context, cmd *invocation, c *waltz.Client, partitions int) logbench.Log {
	return logbench.Log{
		Client: c, Address: cmd.log, Partitions: partitions,
		Profile: cmd.process.profile, Notes: cmd.stderr,
		Progress: func(line func() string) func() { return progress(ctx, cmd.stderr, line) },
	}
}

// benchPartitions returns how many partitions to use: n, or all if n is 0. It fails if
// the log has fewer than n.
func benchPartitions(c *waltz.Client, n int) (int, error) {
	switch {
	case n == 0:
		return c.Partitions(), nil
	case n > c.Partitions():
		return 0, fmt.Errorf("--partitions %d: the log has %d", n, c.Partitions())
	}
	return n, nil
}
