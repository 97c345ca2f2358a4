package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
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

// tasks are those of a database that are set aside, and that the flags select.
type tasks struct {
	logs      map[string]string      // the ID of each service's log
	versions  map[string][]viewdb.DB // the databases of each service, that with the most transactions first
	reaction  string
	partition int
	id        waltz.ID // None: all
}

func onTasks(cmd *cobra.Command, do func(*tasks) error) (err error) {
	name := cmd.Flag("service").Value.String()
	t := &tasks{logs: map[string]string{}, versions: map[string][]viewdb.DB{}, reaction: cmd.Flag("reaction").Value.String(), id: waltz.None}
	if t.partition, err = cmd.Flags().GetInt("partition"); err != nil {
		return err
	}
	letters, err := openLetters(cmd)
	if err != nil {
		return err
	}
	rows, err := letters.Rows(cmd.Context(), name)
	if err = errors.Join(err, letters.Close()); err != nil {
		return err
	}
	places, err := oneLogEach(cmd, taskPlaces(letters, rows))
	if err != nil {
		return err
	}
	if name != "" && len(places) == 0 {
		return fmt.Errorf("the database has no service %q; to see what there is: %s", name, listCommand(cmd))
	}
	return t.open(places, do)
}

// open opens the databases of some places, and calls do.
func (t *tasks) open(places []*taskPlace, do func(*tasks) error) error {
	if len(places) == 0 {
		return do(t)
	}
	p := places[0]
	return viewdb.With(p.address, func(db viewdb.DB) error {
		t.logs[p.service] = cmp.Or(t.logs[p.service], p.logID)
		t.versions[p.service] = append(t.versions[p.service], db)
		return t.open(places[1:], do)
	})
}

// keepFollowers leaves out the services that follow another log, and says so. It fails if none is left.
func (t *tasks) keepFollowers(cmd *cobra.Command, c *waltz.Client) error {
	for _, service := range slices.Sorted(maps.Keys(t.logs)) {
		if t.logs[service] != c.LogID() {
			fmt.Fprintf(cmd.ErrOrStderr(), "leaving out %s, which follows the log %s\n", service, t.logs[service])
			delete(t.logs, service)
		}
	}
	if len(t.logs) == 0 {
		return fmt.Errorf("no service of this database follows the log %s: check --log, or after a restore start the service first", c.LogID())
	}
	return nil
}

// lastFailure returns the latest failure of a task that any version has stored.
func (t *tasks) lastFailure(ctx context.Context, l *reaction.Listed) reaction.Failure {
	last := l.Failure
	for _, db := range t.versions[l.Service][1:] {
		found, _ := db.State().Failures(ctx, []string{l.DoneKey()}) // the list is right without it
		if f := found[l.DoneKey()]; f.At.After(last.At) {
			last = f
		}
	}
	return last
}

// selects reports whether the flags select a task.
func (t *tasks) selects(task reaction.Task) bool {
	return (t.reaction == "" || task.Reaction == t.reaction) && (t.partition < 0 || int(task.Partition) == t.partition) && (t.id == waltz.None || task.ID == t.id)
}

// each calls visit for the tasks, until it returns false.
func (t *tasks) each(ctx context.Context, visit func(reaction.Listed) bool) error {
	more := true
	for _, service := range slices.Sorted(maps.Keys(t.logs)) {
		db := t.versions[service][0]
		err := reaction.List(ctx, db.Pool, db.Dialect, service, func(l reaction.Listed) bool {
			if t.selects(l.Task) {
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
