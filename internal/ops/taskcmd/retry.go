package taskcmd

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func retryCommand() Command {
	return Command{
		Name:  "retry",
		Short: "Ask the service for one more attempt at dead-lettered tasks",
		Long: `Ask the service for one more attempt at dead-lettered tasks. An effect gets the same
idempotency key as before. A task that fails again is dead-lettered again.

The request goes through the log. If no instance of the service runs, the next one that
starts answers it. The command waits for the result, and fails if a task is left.`,
		Example: `  waltz reaction retry --db postgres://app@localhost/app --log waltz://127.0.0.1:7171 --all
  waltz reaction retry --db postgres://app@localhost/app --log waltz://127.0.0.1:7171 --subject customer-17
  waltz reaction retry --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction charge --partition 0 --id 4711`,
		step:   reaction.Retry,
		run:    (*Call).ask,
		define: (*Call).askingFlags,
	}
}

func discardCommand() Command {
	return Command{
		Name:  "discard",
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
before a restore, or the event that blocks a subscription.

With either flag, the command writes the outcomes itself, so it also works while the
service is stopped or held. An attempt that has already begun is not canceled.`,
		Example: `  waltz reaction discard --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --subject customer-17
  waltz reaction discard --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction mail --partition 0 --id 4711`,
		step:   reaction.Discard,
		run:    (*Call).ask,
		define: (*Call).askingFlags,
	}
}

func (cmd *Call) askingFlags(f *flag.FlagSet) {
	cmd.selectionFlags(f)
	f.Int64Var(&cmd.id, "id", -1, "ID of the cause")
	f.BoolVar(&cmd.all, "all", false, "all tasks that the other flags select")
	if cmd.step == reaction.Discard {
		f.BoolVar(&cmd.open, "open", false, "the task of --id is open, and not dead-lettered")
	}
	f.DurationVar(&cmd.wait, "wait", time.Minute, "how long to wait for the next result; 0 only asks")
}

func (cmd *Call) ask(ctx context.Context) error {
	cmd.all = cmd.all || cmd.Given("subject")
	switch {
	case cmd.open && cmd.all:
		return usage.Errorf("--open is for one task, and needs --id; --subject covers open tasks without it")
	case cmd.all == (cmd.id >= 0):
		return usage.Errorf("want either --id or --all or --subject; to see the tasks: waltz reaction list")
	case cmd.wait < 0:
		return usage.Errorf("--wait %s: want 0 or more", cmd.wait)
	}
	return cmd.onTasks(ctx, func(t *tasks.Set) error {
		switch {
		case cmd.step == reaction.Discard && (cmd.open || cmd.subject != ""):
			return cmd.discardNow(ctx, t)
		case cmd.subject != "":
			err := searching(ctx, cmd, t, func(c *waltz.Client, status func(string)) error { return t.MatchDead(ctx, c, status) })
			if err != nil {
				return err
			}
		}
		r, err := t.NewRequest(ctx)
		switch {
		case err != nil:
			return err
		case !cmd.all && r.Asked == 0 && cmd.step == reaction.Discard:
			return fmt.Errorf("no task of transaction %d is set aside; to discard one that is failing or waiting: waltz reaction discard%s --id %[1]d --open", cmd.id, cmd.sameSelection())
		case !cmd.all && r.Asked == 0:
			return fmt.Errorf("no task of transaction %d is set aside; to see those that are: waltz reaction list", cmd.id)
		case r.Asked == 0 && cmd.step == reaction.Discard:
			warnf(cmd, "--all covers only dead-lettered tasks, and an open one needs --id and --open; to see those: waltz reaction list --open")
		case !cmd.all && r.Asked > 1:
			return usage.Errorf("--id %d names %d tasks: choose one with --service, --reaction and --partition", cmd.id, r.Asked)
		}
		if err := cmd.OnLog(ctx, func(c *waltz.Client) error { return r.Send(ctx, c, cmd.step) }); err != nil {
			return err
		}
		if cmd.wait == 0 {
			return printAsked(cmd, r.Result, t.Unknown())
		}
		return awaitTasks(ctx, cmd, r, t.Unknown(), cmd.wait)
	})
}

// awaitTasks prints the result when no task waits any more, or when none has ended for some time.
func awaitTasks(ctx context.Context, cmd *Call, r *tasks.Request, unknown []tasks.Unknown, most time.Duration) error {
	show, stop := cmd.Progress(ctx, "")
	err := r.Await(ctx, most, show)
	stop()
	if err != nil {
		return err
	}
	switch err := printAsked(cmd, r.Result, unknown); {
	case err != nil:
		return err
	case r.Waiting > 0:
		return fmt.Errorf("%d of %d tasks have no result after --wait %s: the request stays in the log; check that an instance with this reaction runs on this database, and that the reaction is not paused", r.Waiting, r.Asked, most)
	case r.Failed > 0:
		return fmt.Errorf("%d of %d tasks have failed again; to see why: waltz reaction list", r.Failed, r.Asked)
	}
	return nil
}
