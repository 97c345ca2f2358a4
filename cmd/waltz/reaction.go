package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/waltz"
)

func newReaction() *command {
	return newGroup(&cobra.Command{
		Use:   "reaction",
		Short: "List, retry and discard effects, timers and follow-ups that keep failing",
		Long: `A reaction is what a service does after a commit: an effect, a timer or a follow-up. It
has a task for each transaction that causes it. For a timer in a column, an instant of a
schedule and a row of a fan-out, that is a record which says that it is due. A task that
keeps failing is dead-lettered, and waits until an operator retries or discards it. Other
tasks continue.

A task can have a subject, such as a customer: see ReactionOptions.Subject. For a timer
in a column and a row of a fan-out, the default is the key of the row.

The commands also find the later versions of a service, and read the one that has the most
transactions. If the versions follow different logs, as after a restore, only those count
that follow --log, or without it the log of the highest version.`,
		Example: "  waltz reaction list --db postgres://app@localhost/app",
	}, newReactionList(), newReactionRetry(), newReactionDiscard(), newReactionDeadLetter(), newReactionRelease())
}

// taskFlags are the flags that select tasks.
type taskFlags struct {
	service   string
	reaction  string
	partition int
	id        int64
	subject   string
}

func (flags *taskFlags) addTaskFlags(cmd *command) {
	dbFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.service, "service", "", "name of the service (default: all)")
	f.StringVar(&flags.reaction, "reaction", "", "name of the reaction (default: all)")
	f.IntVar(&flags.partition, "partition", -1, "partition of the cause (default: all)")
	f.StringVar(&flags.subject, "subject", "", "only the tasks of this subject, such as a customer; needs --log (default: all)")
}

// onTasks calls do with the tasks that the flags select. id is that of their cause, or -1 for all.
func (flags *taskFlags) onTasks(ctx context.Context, cmd *invocation, id int64, do func(*tasks.Set) error) error {
	if cmd.given("subject") && flags.subject == "" { // an unset variable in a script must not select everything
		return usagef("--subject is empty: name a subject, or leave the flag out")
	}
	letters, err := openLetters(ctx, cmd)
	if err != nil {
		return err
	}
	rows, err := letters.Rows(ctx, flags.service)
	if err = errors.Join(err, letters.Close()); err != nil {
		return err
	}
	o := tasks.Options{Reaction: flags.reaction, Partition: flags.partition, ID: waltz.ID(id), Subject: flags.subject, Limit: cmd.withTimeout, Notes: cmd.stderr}
	o.LogID = func() (string, error) {
		if cmd.log == "" {
			return "", nil
		}
		c, err := dial(ctx, cmd)
		if err != nil {
			return "", err
		}
		return c.LogID(), c.Close()
	}
	return tasks.With(letters, rows, o, func(t *tasks.Set) error {
		if flags.service != "" && len(t.Services()) == 0 {
			return fmt.Errorf("the database has no service %q; to see what there is: %s", flags.service, listCommand(cmd))
		}
		return do(t)
	})
}
