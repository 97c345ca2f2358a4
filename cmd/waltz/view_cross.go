package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/waltz"
)

type viewCrossFlags struct{ deadFlags }

func newViewCross() *command {
	var flags viewCrossFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "cross",
		Short: "Let a view continue without transactions that the log has lost",
		Long: `Let a view continue without the archived transactions whose loss was accepted. Then start
its process again. Prefer a copy of its database that has them: see waltz view check.

This can't be undone. Each hole becomes a dead letter that can't be retried or discarded.
So the view is incomplete for good, and serves no decisions in those partitions.`,
		Example: `  waltz view cross --db sqlite:///var/tmp/reports.db --view sales --version 2 --log waltz://127.0.0.1:7171`,
		Args:    cobra.NoArgs,
	})
	flags.addDeadFlags(cmd)
	cmd.Flags().Lookup("view").Usage = "name of a service, a sink or an applier's view"
	cmd.Flags().Lookup("version").Usage = "its version, if it has several"
	logFlags(cmd)
	need(cmd, "view")
	return cmd
}

type crossResult struct {
	View         string      `json:"view"`
	Version      int         `json:"version"`
	Transactions int64       `json:"lost_transactions"`
	Holes        waltz.Holes `json:"holes"`
}

func (flags *viewCrossFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	return flags.onLetters(ctx, cmd, func(db *servicedb.Letters, rows []driver.Row) error {
		if len(rows) == 0 || slices.ContainsFunc(rows, func(r driver.Row) bool { return r.Identity != rows[0].Identity }) {
			return usagef("choose one version of one view with --view and --version; to see what there is: waltz dead list")
		}
		return askLog(ctx, cmd, func(ctx context.Context, c *waltz.Client) error {
			holes, err := db.Cross(ctx, c, rows, whoami())
			if err != nil {
				return err
			}
			if len(holes) > 0 {
				warnf(cmd, "the view is incomplete for good; if its process has stopped, start it again")
			}
			return printObject(cmd, crossResult{rows[0].Name, rows[0].Version, holes.Count(), holes})
		})
	})
}
