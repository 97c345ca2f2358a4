package taskcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/ops/tasks"
	dbidentity "github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func releaseCommand() Command {
	return Command{
		Name:  "release",
		Short: "Let the reactions of a service run after a restore or a loss",
		Long: `Let the reactions of a service run after a restore. A restore loses the last transactions,
but providers remember what they did. So in a restored log, a service serves
requests, and runs no effect, timer or follow-up before this command.

The same holds when an instance has seen a failover lose the log's last
transactions. This command also ends the report of that loss in "waltz status".

Start the service first. Compare "waltz reaction list --open" with what providers have
done, and end the tasks that must not run again with "waltz reaction discard --open".
Don't release a trial restore that can reach real providers. After a restore with
PostgreSQL's own tools, reactions wait for "waltz log promote".

Running instances continue at once. The release can't be undone. It applies only to this
log, so the reactions wait again after the next restore or loss. "waltz resume" includes
this command, and also finds all other holds. Prefer it: here, a timer that is overdue may
fire before the effect whose result had cancelled it.`,
		Example: `  waltz reaction release --db postgres://app@localhost/app --log waltz://127.0.0.1:7171`,
		run:     (*Call).release,
		define: func(cmd *Call, f *flag.FlagSet) {
			f.StringVar(&cmd.service, "service", "", "name of the service (default: all)")
		},
	}
}

type releasedResult struct {
	Released []string `json:"released"` // services
	WereHeld []string `json:"were_held"`
}

func (cmd *Call) release(ctx context.Context) error {
	return cmd.onTasks(ctx, func(t *tasks.Set) error {
		return cmd.OnLog(ctx, func(c *waltz.Client) error {
			if err := t.KeepFollowers(c); err != nil {
				return err
			}
			held, err := t.Held(ctx)
			if err != nil {
				return err
			}
			cmd.warnOfReceivers(ctx, t, c, held)
			released, err := t.Release(ctx, c)
			v, _ := dbidentity.Of(c).Read(ctx)
			copied := v.Unconfirmed() && v.Record.Policy == dbidentity.Hold
			if err == nil && copied {
				warnf(cmd, "reactions stay held, because the database may be a copy. %s: %s", dbidentity.Advice, dbidentity.Command)
			}
			switch {
			case err != nil:
				return err
			case len(released) == 0:
				return errors.New("the database shows no reactions, so nothing was released: check --db and --service, or let an instance catch up")
			case cmd.JSON:
				return printObject(cmd, releasedResult{released, append([]string{}, held...)})
			}
			for _, service := range released {
				remark := ""
				if copied {
					remark = ", but still wait for " + dbidentity.Command
				} else if !slices.Contains(held, service) {
					remark = "; the database did not show them as held"
				}
				fmt.Fprintf(cmd.Stdout, "the reactions of %s are released%s\n", service, remark)
			}
			return nil
		})
	})
}

// warnOfReceivers warns unless the held services are known to have no subscription.
func (cmd *Call) warnOfReceivers(ctx context.Context, t *tasks.Set, c *waltz.Client, held []string) {
	for _, service := range held {
		if standing, err := t.StandingOf(ctx, c, service); err != nil || len(standing.Subscriptions) > 0 {
			warnf(cmd, "%s", reaction.ReceiverWarning)
			return
		}
	}
}

// warnOfHeld names the command for services whose reactions wait for their release.
func warnOfHeld(cmd *Call, services []string) {
	for _, service := range services {
		warnf(cmd, "the log was restored or has lost transactions, so the reactions of %s are held; when you have checked the open tasks, run %s",
			service, reaction.ResumeCommand)
	}
}

func pauseCommand() Command {
	return Command{
		Name:  "pause",
		Short: "Stop running one reaction, such as while its provider is down",
		Long: `Stop running one reaction in all instances, until it is resumed. Its tasks stay open, and
use up no attempts. An attempt that has already begun is not canceled.

The pause is in the log, so it lasts through restarts and deploys. An instance whose build
of Waltz lacks this command ignores the pause, and runs the tasks.`,
		Example:  "  waltz reaction pause --reaction charge --db postgres://app@localhost/app --log waltz://127.0.0.1:7171",
		Required: []string{"reaction"},
		step:     reaction.Paused,
		run:      (*Call).switchReaction,
		define:   (*Call).reactionFlags,
	}
}

func resumeCommand() Command {
	c := pauseCommand()
	c.Name = "resume"
	c.Short = "Let a paused reaction run again"
	c.Long = "Let a paused reaction run again, with all tasks that have become due meanwhile."
	c.Example = strings.Replace(c.Example, "pause", "resume", 1)
	c.step = reaction.Resumed
	return c
}

func (cmd *Call) switchReaction(ctx context.Context) error {
	return cmd.onTasks(ctx, func(t *tasks.Set) error {
		return cmd.OnLog(ctx, func(c *waltz.Client) error {
			result, err := t.Switch(ctx, c, cmd.step)
			if err != nil {
				return err
			}
			return printObject(cmd, result)
		})
	})
}
