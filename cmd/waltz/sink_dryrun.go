package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

type sinkDryRunFlags struct {
	from int64
	to   int64
}

func newSinkDryRun() *command {
	var flags sinkDryRunFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "dry-run FILE",
		Short: "Print which rows some transactions would change",
		Long: `Apply some transactions of one partition to the tables as they are now, print the rows
that change, and roll everything back. So you see what changed rules do before you use
them. The tables must exist. Without --from, it begins after the last transaction that
was applied.`,
		Example: "  waltz sink dry-run balances.yaml --from 100 --to 110",
		Args:    cobra.ExactArgs(1),
	})
	sinkFlags(cmd, true)
	partitionFlag(cmd)
	cmd.Flags().Int64Var(&flags.from, "from", -1, "ID of the first transaction (default: the next one)")
	cmd.Flags().Int64Var(&flags.to, "to", -1, "ID of the last transaction (default: the end of the log, but at most 10,000 transactions)")
	return cmd
}

// dryRunMax is the largest number of transactions in a dry run.
const dryRunMax = 10_000

func (flags *sinkDryRunFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	p, err := partition(cmd)
	if err != nil {
		return err
	}
	s, err := loadSink(cmd, args[0])
	if err != nil {
		return err
	}
	if s.Captured() { // it is refused, whatever the log has
		_, err := s.DryRun(ctx, nil, p, 0, 0)
		return err
	}
	if err := sinkExists(s); err != nil {
		return err
	}
	if s, err = s.Current(ctx); err != nil {
		return err
	}
	c, err := reachSink(ctx, cmd, s)
	if err != nil {
		return err
	}
	from, to, err := flags.dryRunRange(ctx, cmd, s, c, p)
	var rows []sinks.Difference
	if err == nil && from <= to {
		rows, err = s.DryRun(ctx, c, p, from, to)
	}
	if err = errors.Join(err, c.Close()); err != nil {
		return err
	}
	if cmd.wantsJSON() {
		return printObject(cmd, struct {
			From waltz.ID           `json:"from"`
			To   waltz.ID           `json:"to"`
			Rows []sinks.Difference `json:"rows"`
		}{from, to, append([]sinks.Difference{}, rows...)})
	}
	if from > to {
		fmt.Fprintln(cmd.stdout, "every transaction of the log was applied: give --from to apply some again")
		return nil
	}
	for _, r := range rows {
		fmt.Fprintf(cmd.stdout, "%s\n", r.Table)
		printRow(cmd.stdout, "-", r.Columns, r.Before)
		printRow(cmd.stdout, "+", r.Columns, r.After)
	}
	fmt.Fprintf(cmd.stdout, "transactions %d to %d would change %s\n", from, to, counted(len(rows), "row"))
	return nil
}

func printRow(stdout io.Writer, sign string, columns, row []string) {
	if row == nil {
		return
	}
	cells := make([]string, len(row))
	for i := range row {
		cells[i] = columns[i] + ": " + oneLine(row[i])
	}
	fmt.Fprintf(stdout, "  %s %s\n", sign, strings.Join(cells, ", "))
}

// dryRunRange returns the first and the last transaction of a dry run.
func (flags *sinkDryRunFlags) dryRunRange(ctx context.Context, cmd *invocation, s *sinks.Sink, c *waltz.Client, p waltz.Partition) (from, to waltz.ID, err error) {
	end, errLog := c.HighWaterMark(ctx, p)
	versions, errDB := s.Versions(ctx)
	if err := errors.Join(errLog, errDB); err != nil {
		return 0, 0, err
	}
	if from = waltz.ID(flags.from); !cmd.given("from") {
		from = 0 // if there is no such version, DryRun says so
		for _, v := range versions {
			for _, at := range v.Partitions {
				if v.Version == s.Version() && at.Partition == p {
					from = at.HighWaterMark + 1
				}
			}
		}
	}
	if to = waltz.ID(flags.to); !cmd.given("to") {
		to = min(end, from+dryRunMax-1)
	}
	if from < 0 || to > end || to-from >= dryRunMax {
		return 0, 0, usagef("--from %d --to %d: want at most %d transactions between 0 and %d", from, to, dryRunMax, end)
	}
	return from, to, nil
}
