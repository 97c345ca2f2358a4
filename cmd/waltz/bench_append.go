package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/lab/bench/logbench"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

func newBenchAppend() *command {
	var l appendLoad
	cmd := newCommand(l.run, &cobra.Command{
		Use:   "append",
		Short: "Measure appends: rate, latency, conflicts, flushes and CPU",
		Long: `Append transactions, and measure how fast the log answers. There are always
--inflight appends under way: when one is answered, the next one begins. Each takes
--locks write locks, which are chosen at random from --lock-space. An append that is
refused because of a lock conflict is counted in conflicts and in no other figure. It
is not repeated.

Without --log, the command measures a temporary log in the folder --disk.

Before and after the load, the command measures the disk under --disk. It writes and
flushes 2,000 blocks of 4 KiB, one after the other: first into a file that is already
filled with zeros, then into a file that grows. fdatasyncs_per_sec comes from the disk's
own counter, which counts the flushes of all processes on the machine.

cpu_us_per_tx is the CPU time for one transaction, in microseconds. It adds up this
process and the server, if there is one server, on this machine. cpu_us_per_tx_of shows
each process alone, and also the processes that --cpu-of names by their addresses.`,
		Example: `  waltz bench append --log waltz://127.0.0.1:7171 --size 512 --inflight 1 --duration 10s --disk /var/tmp
  waltz bench append --disk /var/tmp --inflight 256 --locks 1 --output json`,
		Args: cobra.NoArgs,
	})
	benchLogFlags(cmd)
	f := cmd.Flags()
	f.IntVar(&l.Size, "size", 512, "bytes of data in each transaction")
	f.IntVar(&l.Inflight, "inflight", 1, "number of appends under way at a time")
	f.IntVar(&l.partitions, "partitions", 0, "number of partitions to append to, from partition 0 on; 0 means all")
	f.IntVar(&l.Locks, "locks", 0, "number of write locks that each transaction takes")
	f.Uint64Var(&l.LockSpace, "lock-space", 1_000_000, "number of different locks in each partition")
	f.DurationVar(&l.Duration, "duration", 10*time.Second, "how long to measure")
	f.DurationVar(&l.Warmup, "warmup", time.Second, "how long to run before measuring")
	f.StringVar(&l.Disk, "disk", os.TempDir(), "folder on the disk to measure, such as the log's own folder")
	f.StringSliceVar(&l.CPUOf, "cpu-of", nil, "other processes on this machine whose CPU time to measure, name=host:port,...")
	f.StringVar(&cmd.process.profile, "profile", "", "write a CPU profile of this process to this file")
	return cmd
}

// appendLoad says what the benchmark appends.
type appendLoad struct {
	logbench.Appends
	partitions int
}

func (l *appendLoad) run(ctx context.Context, cmd *invocation, _ []string) error {
	if err := l.check(); err != nil {
		return err
	}
	return onBenchLog(ctx, cmd, l.Disk, max(l.partitions, 1), func(c *waltz.Client) (err error) {
		if l.partitions, err = benchPartitions(c, l.partitions); err != nil {
			return err
		}
		if err := l.fits(c.Limits()); err != nil {
			return err
		}
		figures, err := measuredLog(ctx, cmd, c, l.partitions).Append(ctx, l.Appends)
		if err != nil {
			return err
		}
		return printObject(cmd, figures)
	})
}

func (l *appendLoad) check() error {
	if l.Size < 0 || l.Inflight < 1 || l.partitions < 0 || l.Locks < 0 || l.LockSpace < 1 || l.Duration <= 0 || l.Warmup < 0 {
		return usagef("want --size, --partitions, --locks and --warmup from 0, --inflight and --lock-space from 1, --duration above 0")
	}
	if l.Size > record.DataMax || l.Locks > record.LocksMax-1 {
		return usagef("--size %d --locks %d: no log takes more than %d bytes and %d locks", l.Size, l.Locks, record.DataMax, record.LocksMax-1)
	}
	return errors.Join(checkPartitions(l.partitions, 0), checkCPUOf(l.CPUOf))
}

// fits returns an error if the load exceeds the limits of the log.
func (l *appendLoad) fits(limits waltz.Limits) error {
	switch {
	case limits.DataBytesMax > 0 && int64(l.Size) > limits.DataBytesMax:
		return fmt.Errorf("--size %d: the log takes at most %d bytes", l.Size, limits.DataBytesMax)
	case limits.LocksMax > 0 && l.Locks > limits.LocksMax:
		return fmt.Errorf("--locks %d: the log takes at most %d in one transaction", l.Locks, limits.LocksMax)
	}
	return nil
}

// checkCPUOf checks the values of --cpu-of, a list of name=host:port.
func checkCPUOf(list []string) error {
	for _, entry := range list {
		_, addr, _ := strings.Cut(entry, "=")
		if checkAddress("cpu-of", addr) != nil {
			return usagef("--cpu-of %q: want name=host:port", safeurl.Show(entry))
		}
	}
	return nil
}
