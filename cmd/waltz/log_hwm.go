package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

func newLogHWM() *command {
	cmd := newCommand(runLogHWM, &cobra.Command{
		Use:   "hwm",
		Short: "Print the high-water mark: the ID of the last committed transaction, or -1 for none",
		Long: `Print the high-water mark: the ID of the last committed transaction, or -1 for none.

If the log was trimmed, the command also prints the first transaction that can be read,
and the local start: the first one that the storage nodes have.`,
		Example: `  waltz log hwm --log waltz://127.0.0.1:7171
  waltz log hwm --log waltz://127.0.0.1:7171 --partition 3 --output json`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)
	cmd.Flags().Int32Var(&cmd.partition, "partition", 0, "partition, from 0 (default: all)")
	return cmd
}

type hwmsResult struct {
	Partitions     int        `json:"partitions"`
	HighWaterMarks []waltz.ID `json:"high_water_marks"`
	// These are present if any partition was trimmed.
	Firsts      []waltz.ID `json:"firsts,omitempty"`
	LocalStarts []waltz.ID `json:"local_starts,omitempty"`
}

// boundsResult is hwmResult for a partition that was trimmed.
type boundsResult struct {
	Partition     waltz.Partition `json:"partition"`
	HighWaterMark waltz.ID        `json:"high_water_mark"`
	First         waltz.ID        `json:"first"`
	LocalStart    waltz.ID        `json:"local_start"`
}

func runLogHWM(ctx context.Context, cmd *invocation, _ []string) error {
	p, err := partition(cmd)
	if err != nil {
		return err
	}
	return askLog(ctx, cmd, func(ctx context.Context, c *waltz.Client) error {
		if !cmd.given("partition") {
			return allHWMs(ctx, cmd, c)
		}
		b, err := c.Bounds(ctx, p)
		if err != nil {
			return err
		}
		if b.LocalStart > 0 {
			return printObject(cmd, boundsResult{p, b.HighWaterMark, b.First, b.LocalStart})
		}
		return printObject(cmd, hwmResult{p, b.HighWaterMark})
	})
}

func allHWMs(ctx context.Context, cmd *invocation, c *waltz.Client) error {
	all := hwmsResult{Partitions: c.Partitions()}
	for p := range waltz.Partition(c.Partitions()) {
		b, err := c.Bounds(ctx, p)
		if err != nil {
			return err
		}
		all.HighWaterMarks = append(all.HighWaterMarks, b.HighWaterMark)
		all.Firsts = append(all.Firsts, b.First)
		all.LocalStarts = append(all.LocalStarts, b.LocalStart)
	}
	if slices.Max(all.LocalStarts) == 0 {
		all.Firsts = nil
		all.LocalStarts = nil
	}
	return printResult(cmd, all, all.print)
}

func (all hwmsResult) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "partition\thigh_water_mark\t")
	if all.LocalStarts != nil {
		fmt.Fprint(w, "first\tlocal_start\t")
	}
	fmt.Fprintln(w)
	for p, hwm := range all.HighWaterMarks {
		fmt.Fprintf(w, "%d\t%d\t", p, hwm)
		if all.LocalStarts != nil {
			fmt.Fprintf(w, "%d\t%d\t", all.Firsts[p], all.LocalStarts[p])
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}
