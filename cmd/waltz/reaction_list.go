package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func newReactionList() *cobra.Command {
	cmd := &cobra.Command{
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
		RunE: runReactionList,
	}
	taskFlags(cmd)
	logFlags(cmd)
	log := cmd.Flag("log")
	log.Usage = strings.TrimSuffix(log.Usage, " (required)")
	log.Annotations = nil
	cmd.Flags().Bool("open", false, "print the open tasks instead; needs --log")
	cmd.Flags().Int("limit", 1000, "print at most this many tasks")
	return cmd
}

type tasksResult struct {
	Tasks []taskJSON `json:"tasks"`
	More  bool       `json:"more"` // there are more than the limit
	// Failing has the reactions whose tasks have failed, and will be tried again.
	Failing []failingJSON `json:"failing,omitempty"`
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

func runReactionList(cmd *cobra.Command, _ []string) error {
	limit, err := cmd.Flags().GetInt("limit")
	if err != nil {
		return err
	}
	if limit < 1 {
		return usagef("--limit %d: want 1 or more", limit)
	}
	open, _ := cmd.Flags().GetBool("open")
	if open {
		if err := loadAddress(cmd, "log"); err != nil {
			return err
		}
	}
	hasLog := cmd.Flag("log").Value.String() != ""
	if open && !hasLog {
		return usagef("--open needs --log: open tasks are only in the log")
	}
	return onTasks(cmd, -1, func(t *tasks.Set) error {
		if hasLog {
			err := onLog(cmd, func(c *waltz.Client) error {
				if err := t.KeepFollowers(c); err != nil || !open {
					return err
				}
				return listOpenTasks(cmd, c, t, limit)
			})
			if err != nil || open {
				return err
			}
		}
		out := tasksResult{Tasks: []taskJSON{}, Failing: failingTasks(cmd, t)}
		err := t.Each(cmd.Context(), func(l reaction.Listed) bool {
			if out.More = len(out.Tasks) == limit; !out.More {
				l.Failure = t.LastFailure(cmd.Context(), &l)
				out.Tasks = append(out.Tasks, taskJSON{l.Service, l.Reaction, l.Partition, l.ID, l.Round, l.Failure.Attempts, l.Failure.At, l.Failure.Error})
			}
			return !out.More
		})
		if err != nil {
			return err
		}
		return printTasks(cmd, out)
	})
}

func printTasks(cmd *cobra.Command, out tasksResult) error {
	f, err := format(cmd)
	if err != nil {
		return err
	}
	if f == "json" {
		return printObject(cmd, out)
	}
	if err := printFailing(cmd.OutOrStdout(), out.Failing); err != nil {
		return err
	}
	if len(out.Tasks) == 0 {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "no task is set aside")
		return err
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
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
	fmt.Fprintf(w, "\nWhen the error is mended: waltz reaction retry%s --log <address>%s --all\n", sameFlag(cmd, "db"), sameSelection(cmd))
	return w.Flush()
}

// sameSelection repeats the flags that select tasks.
func sameSelection(cmd *cobra.Command) string {
	flags := sameFlag(cmd, "service") + sameFlag(cmd, "reaction")
	if cmd.Flags().Changed("partition") {
		flags += sameFlag(cmd, "partition")
	}
	return flags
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
func failingTasks(cmd *cobra.Command, t *tasks.Set) []failingJSON {
	all := []failingJSON{}
	for _, service := range t.Services() {
		found, err := t.Failing(cmd.Context(), service)
		if err != nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "the failing tasks of %s are not known: %v\n", service, err)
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
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SERVICE\tREACTION\tFAILING TASKS\tLAST FAILURE\tERROR")
	for _, f := range all {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", f.Service, f.Reaction, f.Tasks, f.FailedAt.Format(time.RFC3339), oneLine(f.Error))
	}
	fmt.Fprint(w, "The service tries these again by itself, and sets them aside after their last attempt.\n\n")
	return w.Flush()
}

func listOpenTasks(cmd *cobra.Command, c *waltz.Client, t *tasks.Set, limit int) error {
	show, stop := statusLine(cmd.Context(), cmd.ErrOrStderr(), "searching")
	out, err := t.FindOpen(cmd.Context(), c, limit, show)
	stop()
	if err != nil {
		return err
	}
	if out.Behind > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "the database lacks %d transactions, so the list may be out of date: let an instance catch up, also one with HoldReactions\n", out.Behind)
	}
	f, err := format(cmd)
	if err != nil {
		return err
	}
	if f == "json" {
		return printObject(cmd, out)
	}
	if len(out.Tasks) == 0 {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "no task is open")
		return err
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SERVICE\tREACTION\tPARTITION\tID\tTIME\tKEY OF THE CAUSE")
	for _, t := range out.Tasks {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\n", t.Service, t.Reaction, t.Partition, t.TransactionID, t.Time.Format(time.RFC3339), oneLine(t.Key))
	}
	if out.More {
		fmt.Fprintln(w, "there are more: raise --limit")
	}
	return w.Flush()
}
