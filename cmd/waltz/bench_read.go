package main

import (
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

func newBenchRead() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "read",
		Short: "Measure reading partitions from the start to their high-water mark",
		Long: `Read partitions from their first transaction to the high-water mark that they had when
the benchmark began. Each partition has its own subscriber. A batch is what one call of
the client's method Next returns. batch_p50 and batch_p99 are the numbers of transactions
in a batch, and p50_ms and p99_ms are the times of the calls.`,
		Example: `  waltz bench read --log waltz://127.0.0.1:7171 --partitions 1
  waltz bench read --log file:///var/tmp/waltz --headers-only --output json`,
		Args: cobra.NoArgs,
		RunE: runBenchRead,
	}
	logFlags(cmd)
	f := cmd.Flags()
	f.Int("partitions", 0, "number of partitions to read at a time, from partition 0 on; 0 means all")
	f.Bool("headers-only", false, "read without the transactions' data")
	f.String("profile", "", "write a CPU profile of this process to this file")
	return cmd
}

func runBenchRead(cmd *cobra.Command, _ []string) error {
	n, err := cmd.Flags().GetInt("partitions")
	if err != nil {
		return err
	}
	if err := checkPartitions(n, 0); err != nil {
		return err
	}
	headersOnly, err := cmd.Flags().GetBool("headers-only")
	if err != nil {
		return err
	}
	return onLog(cmd, func(c *waltz.Client) error {
		if n, err = benchPartitions(c, n); err != nil {
			return err
		}
		figures, err := measuredLog(cmd, c, n).Read(cmd.Context(), headersOnly)
		if err != nil {
			return err
		}
		return printObject(cmd, figures)
	})
}
