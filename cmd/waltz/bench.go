package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/logbench"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/text/fileurl"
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
	cmd.createsLog = true
	cmd.Flag("log").Usage += " (default: a temporary log)"
	disposableFlags(cmd)
}

// disposableFlags adds the flags of [checkDisposable].
func disposableFlags(cmd *command) {
	cmd.Flags().Bool("disposable", false, "confirm that nobody needs the log of --log, although it has transactions")
}

// checkDisposable protects a log that somebody may need. A benchmark's transactions can't be removed, and their
// headers may be those of an application.
func checkDisposable(ctx context.Context, cmd *invocation, c *waltz.Client) error {
	if disposable, _ := cmd.flagSet.GetBool("disposable"); disposable {
		return nil
	}
	ctx, cancel := withLogTimeout(ctx)
	defer cancel()
	ends, err := logscan.Ends(ctx, c)
	if err == nil && slices.Max(ends) >= 0 {
		err = errors.New("the log has transactions, and would keep those of the benchmark forever: remove --log to use a temporary log, or add --disposable if nobody needs this log")
	}
	return err
}

// isSharedFolder reports whether an address is that of a folder whose log is served on its socket.
func isSharedFolder(ctx context.Context, address string) bool {
	u, err := url.Parse(fileurl.Standard(address))
	return err == nil && u.Scheme == embedded.Scheme.Name && embedded.IsShared(ctx, fileurl.Path(u))
}

// onBenchLog calls do with the log that --log names. If there is none, it uses a
// temporary log in the folder.
func onBenchLog(ctx context.Context, cmd *invocation, folder string, partitions int, do func(c *waltz.Client) error) error {
	if cmd.log != "" {
		return onLog(ctx, cmd, func(c *waltz.Client) error {
			if err := checkDisposable(ctx, cmd, c); err != nil {
				return err
			}
			return do(c)
		})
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
