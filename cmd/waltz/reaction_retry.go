package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func newReactionRetry() *cobra.Command {
	return askingCommand(reaction.Retry, &cobra.Command{
		Use:   "retry",
		Short: "Ask the service for one more attempt at dead-lettered tasks",
		Long: `Ask the service for one more attempt at dead-lettered tasks. An effect gets the same
idempotency key as before. A task that fails again is dead-lettered again.

The request goes through the log. If no instance of the service runs, the next one that
starts answers it. The command waits for the result, and fails if a task is left.`,
		Example: `  waltz reaction retry --db postgres://app@localhost/app --log waltz://127.0.0.1:7171 --all
  waltz reaction retry --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction charge --partition 0 --id 4711`,
	})
}

func newReactionDiscard() *cobra.Command {
	return askingCommand(reaction.Discard, &cobra.Command{
		Use:   "discard",
		Short: "Discard dead-lettered tasks",
		Long: `Discard dead-lettered tasks. The log records that as their outcome, so they never run
again, and this can't be undone. Find out first what the provider has done: an attempt
whose answer was lost may have had its effect.

The request goes through the log. If no instance of the service runs, the next one that
starts answers it. The command waits for the result, and fails if a task is left.`,
		Example: `  waltz reaction discard --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction mail --partition 0 --id 4711`,
	})
}

func askingCommand(step reaction.Step, cmd *cobra.Command) *cobra.Command {
	cmd.Args, cmd.RunE = cobra.NoArgs, func(cmd *cobra.Command, _ []string) error { return runAsking(cmd, step) }
	taskFlags(cmd)
	logFlags(cmd)
	f := cmd.Flags()
	f.Int64("id", -1, "ID of the cause")
	f.Bool("all", false, "all tasks that the other flags select")
	f.Duration("wait", time.Minute, "how long to wait for the next result; 0 only asks")
	return cmd
}

func runAsking(cmd *cobra.Command, step reaction.Step) error {
	id, err := letterID(cmd)
	if err != nil {
		return err
	}
	all, _ := cmd.Flags().GetBool("all")
	wait, _ := cmd.Flags().GetDuration("wait")
	switch {
	case all == (id >= 0):
		return usagef("want either --id or --all; to see the tasks: waltz reaction list%s", sameFlag(cmd, "db"))
	case wait < 0:
		return usagef("--wait %s: want 0 or more", wait)
	}
	return onTasks(cmd, id, func(t *tasks.Set) error {
		r, err := t.NewRequest(cmd.Context())
		switch {
		case err != nil:
			return err
		case !all && r.Asked == 0:
			return fmt.Errorf("no task of transaction %d is set aside; to see those that are: waltz reaction list%s", id, sameFlag(cmd, "db"))
		case !all && r.Asked > 1:
			return usagef("--id %d names %d tasks: choose one with --service, --reaction and --partition", id, r.Asked)
		}
		if err := onLog(cmd, func(c *waltz.Client) error { return r.Send(cmd.Context(), c, step) }); err != nil {
			return err
		}
		if wait == 0 {
			return printObject(cmd, r.Result)
		}
		return awaitTasks(cmd, r, wait)
	})
}

// awaitTasks prints the result when no task waits any more, or when none has ended for some time.
func awaitTasks(cmd *cobra.Command, r *tasks.Request, most time.Duration) error {
	show, stop := statusLine(cmd.Context(), cmd.ErrOrStderr(), "")
	err := r.Await(cmd.Context(), most, show)
	stop()
	if err != nil {
		return err
	}
	switch err := printObject(cmd, r.Result); {
	case err != nil:
		return err
	case r.Waiting > 0:
		return fmt.Errorf("%d of %d tasks have no result after --wait %s: the request stays in the log; check that an instance with this reaction runs on this database", r.Waiting, r.Asked, most)
	case r.Failed > 0:
		return fmt.Errorf("%d of %d tasks have failed again; to see why: waltz reaction list%s", r.Failed, r.Asked, sameFlag(cmd, "db"))
	}
	return nil
}
