package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/reaction"
	"github.com/waltz-log/waltz/internal/viewdb"
	"github.com/waltz-log/waltz/waltz"
)

func newReaction() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reaction",
		Short: "List, retry and discard effects, timers and follow-ups that keep failing",
		Long: `A reaction is what a service does after a commit: an effect, a timer or a follow-up. It
has a task for each transaction that causes it. A task that keeps failing is
dead-lettered, and waits until an operator retries or discards it. Other tasks continue.`,
		Example: "  waltz reaction list --db postgres://app@localhost/app",
	}
	asGroup(cmd)
	cmd.AddCommand(newReactionList(), newReactionRetry(), newReactionDiscard())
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

// tasks are those of a database that are set aside, and that the flags select.
type tasks struct {
	db        viewdb.DB
	logs      map[string]string // the ID of each service's log
	reaction  string
	partition int
	id        waltz.ID // None: all
}

func onTasks(cmd *cobra.Command, do func(*tasks) error) (err error) {
	ctx, addr, name := cmd.Context(), cmd.Flag("db").Value.String(), cmd.Flag("service").Value.String()
	t := &tasks{logs: map[string]string{}, reaction: cmd.Flag("reaction").Value.String(), id: waltz.None}
	if t.partition, err = cmd.Flags().GetInt("partition"); err != nil {
		return err
	}
	if err := connectDB(cmd, addr); err != nil {
		return err
	}
	letters, err := openLetters(ctx, addr)
	if err != nil {
		return err
	}
	rows, err := letters.Rows(ctx, name)
	if err = errors.Join(err, letters.Close()); err != nil {
		return blameSchema(ctx, addr, fmt.Errorf("read waltz_high_water_marks: %w", err))
	}
	for i := range rows {
		if rows[i].Version == 1 { // the versions of a service have a database each
			t.logs[rows[i].Name] = rows[i].LogID
		}
	}
	if name != "" && len(t.logs) == 0 {
		return fmt.Errorf("the database has no service %q; to see what there is: %s", name, listCommand(cmd))
	}
	return viewdb.With(addr, func(db viewdb.DB) error {
		t.db = db
		return do(t)
	})
}

// each calls visit for the tasks, until it returns false.
func (t *tasks) each(ctx context.Context, visit func(reaction.Listed) bool) error {
	more := true
	for _, service := range slices.Sorted(maps.Keys(t.logs)) {
		err := reaction.List(ctx, t.db.Pool, t.db.Dialect, service, func(l reaction.Listed) bool {
			if (t.reaction == "" || l.Reaction == t.reaction) && (t.partition < 0 || int(l.Partition) == t.partition) && (t.id == waltz.None || l.ID == t.id) {
				more = visit(l)
			}
			return more
		})
		if err != nil || !more {
			return err
		}
	}
	return nil
}
