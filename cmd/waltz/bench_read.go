package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

type benchReadFlags struct {
	partitions  int
	headersOnly bool
}

func newBenchRead() *command {
	var flags benchReadFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "read",
		Short: "Measure reading partitions from the start to their high-water mark",
		Long: `Read partitions from their first transaction to the high-water mark that they had when
the benchmark began. Each partition has its own subscriber. A batch is what one call of
the client's method Next returns. batch_p50 and batch_p99 are the numbers of transactions
in a batch, and p50_ms and p99_ms are the times of the calls.`,
		Example: `  waltz bench read --log waltz://127.0.0.1:7171 --partitions 1
  waltz bench read --log file:///var/tmp/waltz --headers-only --output json`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)
	f := cmd.Flags()
	f.IntVar(&flags.partitions, "partitions", 0, "number of partitions to read at a time, from partition 0 on; 0 means all")
	f.BoolVar(&flags.headersOnly, "headers-only", false, "read without the transactions' data")
	f.StringVar(&cmd.process.profile, "profile", "", "write a CPU profile of this process to this file")
	return cmd
}

func (flags *benchReadFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if err := checkPartitions(flags.partitions, 0); err != nil {
		return err
	}
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		n, err := benchPartitions(c, flags.partitions)
		if err != nil {
			return err
		}
		figures, err := measuredLog(ctx, cmd, c, n).Read(ctx, flags.headersOnly)
		if err != nil {
			return err
		}
		return printObject(cmd, figures)
	})
}
