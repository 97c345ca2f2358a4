package taskcmd

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

func listCommand() Command {
	return Command{
		Name:  "list",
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
reaction began. Above them is a line for each column of timers and each schedule that is
due and has no task yet.

With --log, the tasks have their subjects. --subject prints the open, the failing and the
dead-lettered tasks of one subject.`,
		Example: `  waltz reaction list --db sqlite:///var/tmp/shop.db
  waltz reaction list --db postgres://app@localhost/app --reaction charge --output json
  waltz reaction list --subject customer-17 --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz reaction list --open --db postgres://app@localhost/app --log waltz://127.0.0.1:7171`,
		ReadOnly: true,
		run:      (*Call).list,
		define: func(cmd *Call, f *flag.FlagSet) {
			cmd.selectionFlags(f)
			f.BoolVar(&cmd.open, "open", false, "print the open tasks instead; needs --log")
			f.IntVar(&cmd.limit, "limit", 1000, "print at most this many tasks")
		},
	}
}

// Listing is the result of the command list.
type Listing struct {
	Tasks []taskJSON `json:"tasks"`
	More  bool       `json:"more"` // there are more than the limit
	// Failing has the reactions whose tasks have failed, and will be tried again.
	Failing []failingJSON `json:"failing,omitempty"`
	// Held has the services whose reactions wait for their release after a restore.
	Held []string `json:"held,omitempty"`

	// These are only for --subject. The open tasks include the failing ones.
	Open     []tasks.OpenTask `json:"open,omitzero"`
	MoreOpen bool             `json:"more_open,omitempty"`
	Unknown  []tasks.Unknown  `json:"unknown,omitempty"`
}

// subjectJSON is the subject of a task. It is missing without the log.
type subjectJSON struct {
	Subject string `json:"subject,omitempty"`
	task    reaction.Task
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
	subjectJSON
}

func (cmd *Call) list(ctx context.Context) error {
	if cmd.limit < 1 {
		return usage.Errorf("--limit %d: want 1 or more", cmd.limit)
	}
	hasLog := cmd.Dial != nil
	if cmd.open && !hasLog {
		return usage.Errorf("--open needs --log: open tasks are only in the log")
	}
	if cmd.subject != "" && !hasLog {
		return usage.Errorf("--subject needs --log: subjects are only in the log")
	}
	return cmd.onTasks(ctx, func(t *tasks.Set) (err error) {
		var out Listing
		switch {
		case cmd.open:
			return listOpenTasks(ctx, cmd, t, cmd.limit)
		case hasLog:
			err = searching(ctx, cmd, t, func(c *waltz.Client, status func(string)) (err error) {
				out, err = cmd.findWithSubjects(ctx, t, c, status)
				return err
			})
		default:
			out, err = cmd.find(ctx, t)
		}
		if err != nil {
			return err
		}
		warnOfHeld(cmd, out.Held)
		warnOfUnknownSubjects(cmd, out.Unknown)
		return cmd.printTasks(out)
	})
}

// find returns what the database alone knows.
func (cmd *Call) find(ctx context.Context, t *tasks.Set) (Listing, error) {
	out := Listing{Tasks: []taskJSON{}, Failing: failingTasks(ctx, cmd.Stderr, t)}
	err := t.Each(ctx, func(l reaction.Listed) bool {
		if out.More = len(out.Tasks) == cmd.limit; !out.More {
			f := t.LastFailure(ctx, &l)
			out.Tasks = append(out.Tasks, taskJSON{t.ServiceOf(l.Lane), l.Reaction, l.Partition, l.ID, l.Round, f.Attempts, f.At, f.Error, subjectJSON{task: l.Task}})
		}
		return !out.More
	})
	if err == nil {
		out.Held, err = t.Held(ctx)
	}
	return out, err
}

// findWithSubjects is like find, and adds what the log knows.
func (cmd *Call) findWithSubjects(ctx context.Context, t *tasks.Set, c *waltz.Client, status func(string)) (out Listing, err error) {
	var open tasks.OpenList
	if cmd.subject != "" {
		if open, err = t.Match(ctx, c, status); err != nil {
			return out, err
		}
		warnOfBehind(cmd, open.Behind)
	}
	if out, err = cmd.find(ctx, t); err != nil {
		return out, err
	}
	out.Open = open.Tasks[:min(len(open.Tasks), cmd.limit)]
	out.MoreOpen = len(open.Tasks) > cmd.limit
	out.Unknown = t.Unknown()
	for i := 0; i < len(out.Tasks) && err == nil; i++ {
		out.Tasks[i].Subject, err = t.SubjectOf(ctx, c, out.Tasks[i].task)
	}
	for i := 0; i < len(out.Failing) && err == nil; i++ {
		out.Failing[i].Subject, err = t.SubjectOf(ctx, c, out.Failing[i].task)
	}
	if err != nil { // the list is right without them
		warnf(cmd, "some subjects are not shown: %v", err)
	}
	return out, nil
}

func (cmd *Call) printTasks(out Listing) error {
	if cmd.JSON {
		return printObject(cmd, out)
	}
	if cmd.subject != "" {
		if err := printOpen(cmd.Stdout, out.Open, out.MoreOpen); err != nil {
			return err
		}
		fmt.Fprintln(cmd.Stdout)
	}
	if err := printFailing(cmd.Stdout, out.Failing); err != nil {
		return err
	}
	if len(out.Tasks) == 0 {
		_, err := fmt.Fprintln(cmd.Stdout, "no task is set aside")
		return err
	}
	w := newTable(cmd.Stdout)
	subjects := subjectColumn(slices.ContainsFunc(out.Tasks, func(t taskJSON) bool { return t.Subject != "" }))
	fmt.Fprintln(w, "SERVICE\tREACTION\tPARTITION\tID\tRETRIES\tFAILED\t"+subjects.cell("SUBJECT")+"ERROR")
	for _, t := range out.Tasks {
		failed, text := t.FailedAt.Format(time.RFC3339), oneLine(t.Error)
		if t.FailedAt.IsZero() {
			failed, text = "-", "(not in this database: a retry shows it)"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%s\t%s%s\n", t.Service, t.Reaction, t.Partition, t.TransactionID, t.Retries, failed, subjects.cell(t.Subject), text)
	}
	if out.More {
		fmt.Fprintln(w, "there are more: raise --limit")
	}
	when := "When the error is mended"
	if cmd.Dial == nil {
		when += ", with the log's address in WALTZ_LOG"
		fmt.Fprintln(w, "to see the subjects of tasks, add --log")
	}
	fmt.Fprintf(w, "\n%s: %s%s --all\n", when, cmd.Complete("waltz reaction retry"), cmd.sameSelection())
	return w.Flush()
}

// sameSelection repeats the flags that select tasks.
func (cmd *Call) sameSelection() string {
	same := shell.Flag("service", cmd.service) + shell.Flag("reaction", cmd.reaction) + shell.Flag("subject", cmd.subject)
	if cmd.Given("partition") {
		same += fmt.Sprint(" --partition ", cmd.partition)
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
	subjectJSON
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
			all = append(all, failingJSON{service, f.Last.Reaction, f.Tasks, f.Last.Partition, f.Last.ID, f.Failure.At, f.Failure.Error, subjectJSON{task: f.Last}})
		}
	}
	return all
}

func printFailing(out io.Writer, all []failingJSON) error {
	if len(all) == 0 {
		return nil
	}
	w := newTable(out)
	subjects := subjectColumn(slices.ContainsFunc(all, func(f failingJSON) bool { return f.Subject != "" }))
	fmt.Fprintln(w, "SERVICE\tREACTION\tFAILING TASKS\tLAST FAILURE\t"+subjects.cell("SUBJECT")+"ERROR")
	for _, f := range all {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s%s\n", f.Service, f.Reaction, f.Tasks, f.FailedAt.Format(time.RFC3339), subjects.cell(f.Subject), oneLine(f.Error))
	}
	fmt.Fprint(w, "The service tries these again by itself, and sets them aside after their last attempt.\n"+
		"A subscription keeps trying, and the status names its event.\n\n")
	return w.Flush()
}

func listOpenTasks(ctx context.Context, cmd *Call, t *tasks.Set, limit int) error {
	var out tasks.OpenList
	err := searching(ctx, cmd, t, func(c *waltz.Client, status func(string)) (err error) {
		out, err = t.FindOpen(ctx, c, limit, status)
		return err
	})
	if err != nil {
		return err
	}
	warnOfHeld(cmd, out.Held)
	warnOfBehind(cmd, out.Behind)
	warnOfUnknownSubjects(cmd, out.Unknown)
	if cmd.JSON {
		return printObject(cmd, out)
	}

	for _, m := range out.Missed {
		fmt.Fprintf(cmd.Stdout, "%s/%s (%s) has been due since %s, and no instance has recorded its task: %s\n",
			m.Service, m.Reaction, m.Source, m.Due.Format(time.RFC3339), cmd.Complete("see waltz status"))
	}
	if len(out.Missed) > 0 && len(out.Tasks) == 0 {
		return nil
	}
	return printOpen(cmd.Stdout, out.Tasks, out.More)
}

func warnOfBehind(cmd *Call, behind int64) {
	if behind > 0 {
		fmt.Fprintf(cmd.Stderr, "the database lacks %d transactions, so the list may be out of date: let an instance catch up, also one with HoldReactions\n", behind)
	}
}

func printOpen(out io.Writer, all []tasks.OpenTask, more bool) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "no task is open")
		return err
	}
	w := newTable(out)
	subjects := subjectColumn(slices.ContainsFunc(all, func(t tasks.OpenTask) bool { return t.Subject != "" }))
	fmt.Fprintln(w, "SERVICE\tREACTION\tPARTITION\tID\tTIME\t"+subjects.cell("SUBJECT")+"KEY OF THE CAUSE")
	for _, t := range all {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s%s\n", t.Service, t.Reaction, t.Partition, t.TransactionID, t.Time.Format(time.RFC3339), subjects.cell(t.Subject), oneLine(t.Key))
	}
	if more {
		fmt.Fprintln(w, "there are more: raise --limit")
	}
	return w.Flush()
}

func newTable(out io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(out, 0, 0, 2, ' ', 0) }

func oneLine(s string) string { return strings.NewReplacer("\n", `\n`, "\t", `\t`).Replace(s) }
