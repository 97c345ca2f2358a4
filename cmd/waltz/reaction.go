package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/waltz"
)

func newReaction() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reaction",
		Short: "List, retry and discard effects, timers and follow-ups that keep failing",
		Long: `A reaction is what a service does after a commit: an effect, a timer or a follow-up. It
has a task for each transaction that causes it. For a timer in a column, an instant of a
schedule and a row of a fan-out, that is a record which says that it is due. A task that
keeps failing is dead-lettered, and waits until an operator retries or discards it. Other
tasks continue.

The commands also find the later versions of a service, and read the one that has the most
transactions. If the versions follow different logs, as after a restore, only those count
that follow --log, or without it the log of the highest version.`,
		Example: "  waltz reaction list --db postgres://app@localhost/app",
	}
	asGroup(cmd)
	cmd.AddCommand(newReactionList(), newReactionRetry(), newReactionDiscard(), newReactionDeadLetter())
	return cmd
}

// taskFlags are the flags that select tasks.
func taskFlags(cmd *cobra.Command) {
	dbFlags(cmd)
	f := cmd.Flags()
	f.String("service", "", "name of the service (default: all)")
	f.String("reaction", "", "name of the reaction (default: all)")
	f.Int("partition", -1, "partition of the cause (default: all)")
}

// onTasks calls do with the tasks that the flags select. id is that of their cause, or -1 for all.
func onTasks(cmd *cobra.Command, id int64, do func(*tasks.Set) error) error {
	name := cmd.Flag("service").Value.String()
	p, _ := cmd.Flags().GetInt("partition")
	letters, err := openLetters(cmd)
	if err != nil {
		return err
	}
	rows, err := letters.Rows(cmd.Context(), name)
	if err = errors.Join(err, letters.Close()); err != nil {
		return err
	}
	o := tasks.Options{Reaction: cmd.Flag("reaction").Value.String(), Partition: p, ID: waltz.ID(id), Limit: limitOf(cmd), Notes: cmd.ErrOrStderr()}
	o.LogID = func() (string, error) {
		if cmd.Flag("log").Value.String() == "" {
			return "", nil
		}
		c, err := dial(cmd)
		if err != nil {
			return "", err
		}
		return c.LogID(), c.Close()
	}
	return tasks.With(letters, rows, o, func(t *tasks.Set) error {
		if name != "" && len(t.Services()) == 0 {
			return fmt.Errorf("the database has no service %q; to see what there is: %s", name, listCommand(cmd))
		}
		return do(t)
	})
}
