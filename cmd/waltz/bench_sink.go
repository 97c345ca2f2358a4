package main

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/sinkbench"
	"github.com/waltz-log/waltz/waltz"
)

type benchSinkFlags struct {
	options    sinkbench.Options
	partitions int
}

func newBenchSink() *command {
	var flags benchSinkFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "sink",
		Short: "Compare a declarative sink with hand-written SQL",
		Long: `Append transfers to a log, and measure how fast a declarative sink brings them into two
tables: the balance of each account, and what was booked each day. In the same run,
handlers with hand-written SQL do the same. The two take turns, and the fastest run of
each is reported.

With several partitions, all of them change the same rows. split_tx_per_sec is the rate if
each partition has rows of its own, which are merged when they are read.

The figures in us_per_tx are the time that the parts of the sink take for one transaction.
Transactions are decoded and evaluated while the batch before is being written. The idle
figures are the time from the answer to an append until the tables show the transaction,
the database's own commit included.

Your tables are not touched, as with waltz bench apply. A log that --log names keeps the
transfers, and should be empty at the beginning.`,
		Example: `  waltz bench sink --db postgres://app@localhost/app
  waltz bench sink --log waltz://127.0.0.1:7171 --db sqlite:///var/tmp/bench.db --output json`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	benchLogFlags(cmd)
	dbFlags(cmd)
	f.IntVar(&flags.partitions, "partitions", 1, "number of partitions of a temporary log")
	f.IntVar(&flags.options.Transactions, "transactions", 200_000, "number of transactions, in all partitions together")
	f.IntVar(&flags.options.Rounds, "rounds", 3, "number of runs of each kind")
	f.BoolVar(&flags.options.Decimals, "decimals", false, "amounts are decimals such as 12.34, instead of whole numbers")
	f.StringVar(&cmd.process.profile, "profile", "", "write a CPU profile of this process to this file")
	return cmd
}

func (flags *benchSinkFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	o := flags.options
	if o.Transactions < 1 || o.Rounds < 1 {
		return usagef("--transactions %d --rounds %d: want 1 or more", o.Transactions, o.Rounds)
	}
	if err := checkPartitions(flags.partitions, 1); err != nil {
		return err
	}
	o.Database = cmd.db
	if err := connectDB(ctx, cmd.stderr, o.Database); err != nil {
		return err
	}
	o.Progress = func(what string) { fmt.Fprintln(cmd.stderr, what) }
	return onBenchLog(ctx, cmd, os.TempDir(), flags.partitions, func(c *waltz.Client) error {
		o.Client = c
		var f sinkbench.Figures
		err := bench.Profile(cmd.process.profile, func() (err error) {
			f, err = sinkbench.Run(ctx, o)
			return err
		})
		if err != nil {
			return err
		}
		return printObject(cmd, f)
	})
}
