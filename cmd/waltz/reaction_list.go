package main

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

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
	return onTasks(cmd, func(t *tasks) error {
		if hasLog {
			err := onLog(cmd, func(c *waltz.Client) error {
				if err := t.keepFollowers(cmd, c); err != nil || !open {
					return err
				}
				return listOpenTasks(cmd, c, t, limit)
			})
			if err != nil || open {
				return err
			}
		}
		out := tasksResult{Tasks: []taskJSON{}, Failing: t.failing(cmd)}
		err := t.each(cmd.Context(), func(l reaction.Listed) bool {
			if out.More = len(out.Tasks) == limit; !out.More {
				l.Failure = t.lastFailure(cmd.Context(), &l)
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
