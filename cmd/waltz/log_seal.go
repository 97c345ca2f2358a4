package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/waltz"
)

func newLogSeal() *command {
	cmd := newCommand(sealing(true).run, &cobra.Command{
		Use:   "seal",
		Short: "Make a log refuse all appends, so that it can be moved",
		Long: `Make a log refuse all appends, also after a restart. It can still be read. The command
ends when no append can commit any more, and prints where the partitions end.

To move the log, continue with waltz backup run and waltz restore --move-from.
waltz log unseal undoes the seal.`,
		Example: "  waltz log seal --log file:///var/lib/ledger",
		Args:    cobra.NoArgs,
	})
	logFlags(cmd)
	return cmd
}

func newLogUnseal() *command {
	cmd := newCommand(sealing(false).run, &cobra.Command{
		Use:   "unseal",
		Short: "Let a sealed log accept appends again",
		Long: `Let a sealed log accept appends again. If the log has moved, and a program has used the
new log, move that one back: this log lacks its transactions, and views refuse it.`,
		Example: "  waltz log unseal --log file:///var/lib/ledger",
		Args:    cobra.NoArgs,
	})
	logFlags(cmd)
	return cmd
}

type sealResult struct {
	ClusterKey     string     `json:"cluster_key"`
	Sealed         bool       `json:"sealed"`
	HighWaterMarks []waltz.ID `json:"high_water_marks"`
}

// sealing tells whether a command seals the log, or unseals it.
type sealing bool

func (sealed sealing) run(ctx context.Context, cmd *invocation, _ []string) error {
	return askLog(ctx, cmd, func(ctx context.Context, c *waltz.Client) (err error) {
		r := sealResult{ClusterKey: c.LogID(), Sealed: bool(sealed)}
		if sealed {
			r.HighWaterMarks, err = c.Seal(ctx)
		} else if err = c.Unseal(ctx); err == nil {
			r.HighWaterMarks, err = logscan.Ends(ctx, c)
		}
		switch {
		case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
			return fmt.Errorf("%w. Some partitions may be sealed: run the command again", err)
		case err != nil:
			return err
		}
		return printObject(cmd, r)
	})
}
