package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func newReactionRetry() *command {
	return askingCommand(reaction.Retry, &cobra.Command{
		Use:   "retry",
		Short: "Ask the service for one more attempt at dead-lettered tasks",
		Long: `Ask the service for one more attempt at dead-lettered tasks. An effect gets the same
idempotency key as before. A task that fails again is dead-lettered again.

The request goes through the log. If no instance of the service runs, the next one that
starts answers it. The command waits for the result, and fails if a task is left.`,
		Example: `  waltz reaction retry --db postgres://app@localhost/app --log waltz://127.0.0.1:7171 --all
  waltz reaction retry --db postgres://app@localhost/app --log waltz://127.0.0.1:7171 --subject customer-17
  waltz reaction retry --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction charge --partition 0 --id 4711`,
	})
}

func newReactionDiscard() *command {
	return askingCommand(reaction.Discard, &cobra.Command{
		Use:   "discard",
		Short: "Discard dead-lettered tasks, or all tasks of a subject",
		Long: `Discard dead-lettered tasks. The log records that as their outcome, so they never run
again, and this can't be undone. Find out first what the provider has done: an attempt
whose answer was lost may have had its effect.

The request goes through the log. If no instance of the service runs, the next one that
starts answers it. The command waits for the result, and fails if a task is left.

--subject discards all unfinished tasks of a subject, such as an erased customer: also
those that are failing, delayed or not yet attempted. The command fails if there are
tasks whose subject is not known, after it has discarded the others.

--open discards one task that is not dead-lettered, such as one that a provider has done
before a restore.

With either flag, the command writes the outcomes itself, so it also works while the
service is stopped or held. An attempt that has already begun is not canceled.`,
		Example: `  waltz reaction discard --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --subject customer-17
  waltz reaction discard --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction mail --partition 0 --id 4711`,
	})
}

// askingFlags are the flags of retry and discard.
type askingFlags struct {
	taskFlags
	step reaction.Step
	all  bool
	open bool
	wait time.Duration
}

func askingCommand(step reaction.Step, about *cobra.Command) *command {
	flags := askingFlags{step: step}
	cmd := newCommand(flags.run, about)
	cmd.Args = cobra.NoArgs
	flags.addTaskFlags(cmd)
	logFlags(cmd)
	f := cmd.Flags()
	f.Int64Var(&flags.id, "id", -1, "ID of the cause")
	f.BoolVar(&flags.all, "all", false, "all tasks that the other flags select")
	if step == reaction.Discard {
		f.BoolVar(&flags.open, "open", false, "the task of --id is open, and not dead-lettered")
	}
	f.DurationVar(&flags.wait, "wait", time.Minute, "how long to wait for the next result; 0 only asks")
	return cmd
}

func (flags *askingFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if err := checkID(cmd, flags.id); err != nil {
		return err
	}
	flags.all = flags.all || cmd.given("subject")
	switch {
	case flags.open && flags.all:
		return usagef("--open is for one task, and needs --id; --subject covers open tasks without it")
	case flags.all == (flags.id >= 0):
		return usagef("want either --id or --all or --subject; to see the tasks: waltz reaction list%s", sameFlag("db", cmd.db))
	case flags.wait < 0:
		return usagef("--wait %s: want 0 or more", flags.wait)
	}
	return flags.onTasks(ctx, cmd, flags.id, func(t *tasks.Set) error {
		switch {
		case flags.step == reaction.Discard && (flags.open || flags.subject != ""):
			return flags.discardNow(ctx, cmd, t)
		case flags.subject != "":
			err := searching(ctx, cmd, t, func(c *waltz.Client, status func(string)) error { return t.MatchDead(ctx, c, status) })
			if err != nil {
				return err
			}
		}
		r, err := t.NewRequest(ctx)
		switch {
		case err != nil:
			return err
		case !flags.all && r.Asked == 0:
			return fmt.Errorf("no task of transaction %d is set aside; to see those that are: waltz reaction list%s", flags.id, sameFlag("db", cmd.db))
		case !flags.all && r.Asked > 1:
			return usagef("--id %d names %d tasks: choose one with --service, --reaction and --partition", flags.id, r.Asked)
		}
		if err := onLog(ctx, cmd, func(c *waltz.Client) error { return r.Send(ctx, c, flags.step) }); err != nil {
			return err
		}
		if flags.wait == 0 {
			return printAsked(cmd, r.Result, t.Unknown())
		}
		return awaitTasks(ctx, cmd, r, t.Unknown(), flags.wait)
	})
}

// awaitTasks prints the result when no task waits any more, or when none has ended for some time.
func awaitTasks(ctx context.Context, cmd *invocation, r *tasks.Request, unknown []tasks.Unknown, most time.Duration) error {
	show, stop := statusLine(ctx, cmd.stderr, "")
	err := r.Await(ctx, most, show)
	stop()
	if err != nil {
		return err
	}
	switch err := printAsked(cmd, r.Result, unknown); {
	case err != nil:
		return err
	case r.Waiting > 0:
		return fmt.Errorf("%d of %d tasks have no result after --wait %s: the request stays in the log; check that an instance with this reaction runs on this database", r.Waiting, r.Asked, most)
	case r.Failed > 0:
		return fmt.Errorf("%d of %d tasks have failed again; to see why: waltz reaction list%s", r.Failed, r.Asked, sameFlag("db", cmd.db))
	}
	return nil
}
