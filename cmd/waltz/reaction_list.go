package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

type reactionListFlags struct {
	taskFlags
	open  bool
	limit int
}

func newReactionList() *command {
	var flags reactionListFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "list",
		Short: "Print the dead-lettered and the failing tasks with their errors, or the open ones",
		Long: `Print the dead-lettered tasks, with the position of their cause and their last error.
Above them is a line for each reaction whose tasks have failed and will be tried again.
Instances of earlier releases don't store those errors.

The log knows which tasks these are, so every database of the service shows all of them.
An error is only in the database of the instance that has had it, and is lost in a
rebuild. A retry shows it again.

With --open and --log, print the tasks that have no outcome and are not dead-lettered:
timers that wait, and tasks that are held, running or backing off. Each has the position,
time and idempotency key of its cause. After a restore, this reads the log from where each
reaction began.`,
		Example: `  waltz reaction list --db sqlite:///var/tmp/shop.db
  waltz reaction list --db postgres://app@localhost/app --reaction charge --output json
  waltz reaction list --open --db postgres://app@localhost/app --log waltz://127.0.0.1:7171`,
		Args: cobra.NoArgs,
	})
	flags.addTaskFlags(cmd)
	optionalLogFlags(cmd)
	cmd.Flags().BoolVar(&flags.open, "open", false, "print the open tasks instead; needs --log")
	cmd.Flags().IntVar(&flags.limit, "limit", 1000, "print at most this many tasks")
	return cmd
}

type tasksResult struct {
	Tasks []taskJSON `json:"tasks"`
	More  bool       `json:"more"` // there are more than the limit
	// Failing has the reactions whose tasks have failed, and will be tried again.
	Failing []failingJSON `json:"failing,omitempty"`
	// Held has the services whose reactions wait for their release after a restore.
	Held []string `json:"held,omitempty"`
}

type taskJSON struct {
	Service       string          `json:"service"`
	Reaction      string          `json:"reaction"`
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
	Retries       int             `json:"retries"` // by an operator
	// These are missing if the database does not have the error.
	Attempts int       `json:"attempts,omitzero"`
	FailedAt time.Time `json:"failed_at,omitzero"`
	Error    string    `json:"error,omitzero"`
}

func (flags *reactionListFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if flags.limit < 1 {
		return usagef("--limit %d: want 1 or more", flags.limit)
	}
	if flags.open {
		if err := loadAddress(cmd, "log"); err != nil {
			return err
		}
	}
	hasLog := cmd.log != ""
	if flags.open && !hasLog {
		return usagef("--open needs --log: open tasks are only in the log")
	}
	return flags.onTasks(ctx, cmd, -1, func(t *tasks.Set) error {
		if hasLog {
			err := onLog(ctx, cmd, func(c *waltz.Client) error {
				if err := t.KeepFollowers(c); err != nil || !flags.open {
					return err
				}
				return listOpenTasks(ctx, cmd, c, t, flags.limit)
			})
			if err != nil || flags.open {
				return err
			}
		}
		out := tasksResult{Tasks: []taskJSON{}, Failing: failingTasks(ctx, cmd.stderr, t)}
		err := t.Each(ctx, func(l reaction.Listed) bool {
			if out.More = len(out.Tasks) == flags.limit; !out.More {
				l.Failure = t.LastFailure(ctx, &l)
				out.Tasks = append(out.Tasks, taskJSON{l.Service, l.Reaction, l.Partition, l.ID, l.Round, l.Failure.Attempts, l.Failure.At, l.Failure.Error})
			}
			return !out.More
		})
		if err != nil {
			return err
		}
		if out.Held, err = t.Held(ctx); err != nil {
			return err
		}
		warnOfHeld(cmd, out.Held)
		return flags.printTasks(cmd, out)
	})
}

func (flags *taskFlags) printTasks(cmd *invocation, out tasksResult) error {
	if cmd.wantsJSON() {
		return printObject(cmd, out)
	}
	if err := printFailing(cmd.stdout, out.Failing); err != nil {
		return err
	}
	if len(out.Tasks) == 0 {
		_, err := fmt.Fprintln(cmd.stdout, "no task is set aside")
		return err
	}
	w := newTable(cmd.stdout)
	fmt.Fprintln(w, "SERVICE\tREACTION\tPARTITION\tID\tRETRIES\tFAILED\tERROR")
	for _, t := range out.Tasks {
		failed, text := t.FailedAt.Format(time.RFC3339), oneLine(t.Error)
		if t.FailedAt.IsZero() {
			failed, text = "-", "(not in this database: a retry shows it)"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%s\t%s\n", t.Service, t.Reaction, t.Partition, t.TransactionID, t.Retries, failed, text)
	}
	if out.More {
		fmt.Fprintln(w, "there are more: raise --limit")
	}
	fmt.Fprintf(w, "\nWhen the error is mended: waltz reaction retry%s --log <address>%s --all\n", sameFlag("db", cmd.db), flags.sameSelection(cmd))
	return w.Flush()
}

// sameSelection repeats the flags that select tasks.
func (flags *taskFlags) sameSelection(cmd *invocation) string {
	same := sameFlag("service", flags.service) + sameFlag("reaction", flags.reaction)
	if cmd.given("partition") {
		same += fmt.Sprint(" --partition ", flags.partition)
	}
	return same
}

// failingJSON sums up the failing tasks of a reaction. Position, time and error are those of the last failure.
type failingJSON struct {
	Service       string          `json:"service"`
	Reaction      string          `json:"reaction"`
	Tasks         int             `json:"tasks"`
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
	FailedAt      time.Time       `json:"failed_at"`
	Error         string          `json:"error"`
}

// failingTasks returns the reactions with failing tasks. It only warns of an error, because the list of
// dead-lettered tasks needs no access to the table of errors.
func failingTasks(ctx context.Context, stderr io.Writer, t *tasks.Set) []failingJSON {
	all := []failingJSON{}
	for _, service := range t.Services() {
		found, err := t.Failing(ctx, service)
		if err != nil {
			fmt.Fprintf(stderr, "the failing tasks of %s are not known: %v\n", service, err)
		}
		for _, f := range found {
			all = append(all, failingJSON{service, f.Last.Reaction, f.Tasks, f.Last.Partition, f.Last.ID, f.Failure.At, f.Failure.Error})
		}
	}
	return all
}

func printFailing(out io.Writer, all []failingJSON) error {
	if len(all) == 0 {
		return nil
	}
	w := newTable(out)
	fmt.Fprintln(w, "SERVICE\tREACTION\tFAILING TASKS\tLAST FAILURE\tERROR")
	for _, f := range all {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", f.Service, f.Reaction, f.Tasks, f.FailedAt.Format(time.RFC3339), oneLine(f.Error))
	}
	fmt.Fprint(w, "The service tries these again by itself, and sets them aside after their last attempt.\n\n")
	return w.Flush()
}

func listOpenTasks(ctx context.Context, cmd *invocation, c *waltz.Client, t *tasks.Set, limit int) error {
	show, stop := statusLine(ctx, cmd.stderr, "searching")
	out, err := t.FindOpen(ctx, c, limit, show)
	stop()
	if err != nil {
		return err
	}
	warnOfHeld(cmd, out.Held)
	if out.Behind > 0 {
		fmt.Fprintf(cmd.stderr, "the database lacks %d transactions, so the list may be out of date: let an instance catch up, also one with HoldReactions\n", out.Behind)
	}
	if cmd.wantsJSON() {
		return printObject(cmd, out)
	}
	if len(out.Tasks) == 0 {
		_, err := fmt.Fprintln(cmd.stdout, "no task is open")
		return err
	}
	w := newTable(cmd.stdout)
	fmt.Fprintln(w, "SERVICE\tREACTION\tPARTITION\tID\tTIME\tKEY OF THE CAUSE")
	for _, t := range out.Tasks {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\n", t.Service, t.Reaction, t.Partition, t.TransactionID, t.Time.Format(time.RFC3339), oneLine(t.Key))
	}
	if out.More {
		fmt.Fprintln(w, "there are more: raise --limit")
	}
	return w.Flush()
}
