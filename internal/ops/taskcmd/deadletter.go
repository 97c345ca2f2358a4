package taskcmd

import (
	"context"
	"flag"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func deadLetterCommand() Command {
	return Command{
		Name:  "dead-letter",
		Short: "Dead-letter an open task, so that it does not run",
		Long: `Dead-letter an open task, so that it does not run. Then retry or discard it like any
other. To see the open tasks: waltz reaction list --open

The command writes to the log itself, so it also works while the service is stopped or its
reactions are held. An attempt that has already begun is not canceled, and its outcome
counts.`,
		Example:  `  waltz reaction dead-letter --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction charge --partition 0 --id 4711`,
		Required: []string{"reaction", "id"},
		run:      (*Call).deadLetter,
		define: func(cmd *Call, f *flag.FlagSet) {
			cmd.reactionFlags(f)
			f.IntVar(&cmd.partition, "partition", 0, "partition of the cause")
			f.Int64Var(&cmd.id, "id", -1, "ID of the cause")
		},
	}
}

type deadLetteredResult struct {
	Service       string          `json:"service"`
	Reaction      string          `json:"reaction"`
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
}

func (cmd *Call) deadLetter(ctx context.Context) error {
	return cmd.onTasks(ctx, func(t *tasks.Set) error {
		if len(t.Services()) != 1 {
			return usage.Errorf("the database has %d services and views: choose one with --service", len(t.Services()))
		}
		lane := t.Lane(t.Services()[0], cmd.reaction, waltz.Partition(cmd.partition))
		task := reaction.Task{Lane: lane, ID: waltz.ID(cmd.id)}
		err := cmd.OnLog(ctx, func(c *waltz.Client) error {
			ctx, cancel := cmd.Limit(ctx)
			defer cancel()
			return t.DeadLetter(ctx, c, task)
		})
		if err != nil {
			return err
		}
		return printObject(cmd, deadLetteredResult{t.ServiceOf(lane), task.Reaction, task.Partition, task.ID})
	})
}
