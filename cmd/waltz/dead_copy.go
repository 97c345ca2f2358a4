package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/viewedit"
)

type deadCopyFlags struct{ view, to, toView string }

func newDeadCopy() *command {
	var flags deadCopyFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "copy",
		Short: "Make a rebuild of a view skip the transactions that were discarded",
		Long: `Copy the discards of a view to the schema or database in which it is being rebuilt. Run
this after the migrations and before the first start there, and again before you switch.

This is only for transactions that this view alone does without. For all others, use
waltz log void --discards-of, after which no rebuild needs this command.

The exit code is 1 if the new view has applied a discarded transaction already.`,
		Example: `  waltz dead copy --view stock --db postgres://app@localhost/stock --to-db postgres://app@localhost/stock_new`,
		Args:    cobra.NoArgs,
	})
	dbFlags(cmd)
	cmd.Flags().StringVar(&flags.view, "view", "", "name of the view")
	cmd.Flags().StringVar(&flags.to, "to-db", "", "database of the new view, in the form of --db")
	cmd.Flags().StringVar(&flags.toView, "to-view", "", "name of the new view, if it is not that of --view")
	need(cmd, "view", "to-db")
	return cmd
}

func (flags *deadCopyFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	for _, address := range []string{cmd.db, flags.to} {
		if err := connectDB(ctx, cmd.stderr, address); err != nil {
			return err
		}
	}

	from := viewedit.Place{View: flags.view, Address: cmd.db}
	to := viewedit.Place{View: cmp.Or(flags.toView, flags.view), Address: flags.to}
	copied, err := viewedit.CopyDiscards(ctx, from, to)
	if err != nil {
		return blameSchema(ctx, flags.to, err)
	}
	if err := printObject(cmd, copied); err != nil {
		return err
	}
	if !copied.Started {
		warnf(cmd, "the new database has no view %s yet, as is normal before its first start: the discards count only for a view with that name", to.View)
	}
	if len(copied.TooLate) > 0 {
		return fmt.Errorf("the new view has passed the discarded transactions %s: discard those that are its dead letters; if it has applied one, empty its database and begin again; "+
			"if the log was restored, those beyond its backup's end need nothing",
			strings.Join(copied.TooLate, ", "))
	}
	return nil
}
