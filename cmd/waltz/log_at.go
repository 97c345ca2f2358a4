package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/waltz"
)

func newLogAt() *command {
	cmd := newCommand(runLogAt, &cobra.Command{
		Use:   "at TIME",
		Short: "Print the ID of the first transaction at or after a time",
		Long: `Print the ID of the first transaction that was committed at or after a time. Write TIME
as in 2026-01-31T12:00:00Z, as a date in UTC, or as a duration: 90m means 90 minutes
ago, and 7d a week ago. If there is no
such transaction, the command prints the ID that the next one will get. If the log
has discarded the transactions of that time, the command fails and names the first ID.`,
		Example: `  waltz log at --log waltz://127.0.0.1:7171 --partition 0 2026-01-31T12:00:00Z
  waltz log at --log file:///var/tmp/waltz 1h30m`,
		Args: cobra.ExactArgs(1),
	})
	logFlags(cmd)
	partitionFlag(cmd)
	return cmd
}

type atResult struct {
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
	Time          time.Time       `json:"time"`
}

func runLogAt(ctx context.Context, cmd *invocation, args []string) error {
	p, err := partition(cmd)
	if err != nil {
		return err
	}
	t, err := notation.Time(args[0], time.Now())
	if err != nil {
		return usagef("time %v", err)
	}
	return askLog(ctx, cmd, func(ctx context.Context, c *waltz.Client) error {
		id, err := c.At(ctx, p, t)
		if err != nil {
			return err
		}
		return printObject(cmd, atResult{p, id, t.UTC()})
	})
}
