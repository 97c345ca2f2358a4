package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func newReactionDeadLetter() *command {
	var flags taskFlags
	cmd := newCommand(flags.runReactionDeadLetter, &cobra.Command{
		Use:   "dead-letter",
		Short: "Dead-letter an open task, so that it does not run",
		Long: `Dead-letter an open task, so that it does not run. Then retry or discard it like any
other. To see the open tasks: waltz reaction list --open

The command writes to the log itself, so it also works while the service is stopped or its
reactions are held. An attempt that has already begun is not canceled, and its outcome
counts.`,
		Example: `  waltz reaction dead-letter --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction charge --partition 0 --id 4711`,
		Args:    cobra.NoArgs,
	})
	dbFlags(cmd)
	logFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.service, "service", "", "name of the service (default: the only one)")
	f.StringVar(&flags.reaction, "reaction", "", "name of the reaction")
	f.IntVar(&flags.partition, "partition", 0, "partition of the cause")
	f.Int64Var(&flags.id, "id", -1, "ID of the cause")
	need(cmd, "reaction", "id")
	return cmd
}

type deadLetteredResult struct {
	Service       string          `json:"service"`
	Reaction      string          `json:"reaction"`
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
}

func (flags *taskFlags) runReactionDeadLetter(ctx context.Context, cmd *invocation, _ []string) error {
	if err := checkID(cmd, flags.id); err != nil {
		return err
	}
	return flags.onTasks(ctx, cmd, flags.id, func(t *tasks.Set) error {
		if len(t.Services()) != 1 {
			return usagef("the database has %d services and views: choose one with --service", len(t.Services()))
		}
		lane := reaction.Lane{Service: t.Services()[0], Reaction: flags.reaction, Partition: waltz.Partition(flags.partition)}
		task := reaction.Task{Lane: lane, ID: waltz.ID(flags.id)}
		err := onLog(ctx, cmd, func(c *waltz.Client) error {
			ctx, cancel := cmd.withTimeout(ctx)
			defer cancel()
			return t.DeadLetter(ctx, c, task)
		})
		if err != nil {
			return err
		}
		return printObject(cmd, deadLetteredResult{task.Service, task.Reaction, task.Partition, task.ID})
	})
}
