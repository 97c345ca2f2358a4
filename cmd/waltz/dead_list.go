package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/waltz"
)

type deadListFlags struct {
	deadFlags
	discarded bool
	limit     int
}

func newDeadList() *command {
	var flags deadListFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "list",
		Short: "Print which views are incomplete, and why",
		Long: `Print which views of a database are incomplete, and their dead letters. Each one has a
state:
  dead        it could not be applied: retry or discard it
  held        it waits behind an earlier dead letter that changes the same data
  retry       a retry was asked for, and no applier has tried it yet
  discarded   it will never be applied

One with the code hole stands for transactions that the log has lost. It can't be retried
or discarded.`,
		Example: `  waltz dead list --db sqlite:///var/tmp/view.db
  waltz dead list --db postgres://app@localhost/app --view ledger --output json`,
		Args: cobra.NoArgs,
	})
	flags.addDeadFlags(cmd)
	cmd.Flags().BoolVar(&flags.discarded, "discarded", false, "also print the dead letters that were discarded")
	cmd.Flags().IntVar(&flags.limit, "limit", 1000, "print at most this many dead letters")
	return cmd
}

type deadResult struct {
	Views   []viewJSON   `json:"views"`
	Letters []letterJSON `json:"letters"`
	More    bool         `json:"more"` // there are more letters than the limit
}

// viewJSON is one partition of a view.
type viewJSON struct {
	View            string          `json:"view"`
	Version         int             `json:"version"`
	Partition       waltz.Partition `json:"partition"`
	HighWaterMark   waltz.ID        `json:"high_water_mark"`
	Dead            int             `json:"dead"`
	Held            int             `json:"held"`
	Skipped         int64           `json:"skipped"`
	IncompleteSince *waltz.ID       `json:"incomplete_since"`        // null: the view is complete
	StandsBefore    *waltz.ID       `json:"stands_before,omitempty"` // an instance has stopped or waits before this transaction
}

type letterJSON struct {
	View      string             `json:"view"`
	Version   int                `json:"version"`
	Partition waltz.Partition    `json:"partition"`
	State     driver.LetterState `json:"state"`
	Kind      string             `json:"kind"`
	ViewKeys  string             `json:"view_keys,omitempty"`
	Class     string             `json:"class"`
	Code      string             `json:"code"`
	Error     string             `json:"error"`
	Attempts  int                `json:"attempts"`
	FailedAt  time.Time          `json:"failed_at"`
	Instance  string             `json:"instance"`
	Reason    string             `json:"reason,omitempty"`
	ChangedBy string             `json:"changed_by,omitempty"`
	recordJSON
}

func toLetterJSON(r driver.Ref, l *applier.Letter, data bool) letterJSON {
	l.Skipped = !data
	return letterJSON{
		View: r.Name, Version: r.Version, Partition: r.Partition, State: l.State, Kind: l.Kind, ViewKeys: l.ViewKeys,
		Class: l.Class, Code: l.Code, Error: l.Text, Attempts: l.Attempts, FailedAt: l.FailedAt, Instance: l.Instance,
		Reason: l.Reason, ChangedBy: l.ChangedBy, recordJSON: toJSON(l.Committed),
	}
}

func (flags *deadListFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if flags.limit < 1 {
		return usagef("--limit %d: want 1 or more", flags.limit)
	}
	return flags.onLetters(ctx, cmd, func(db *servicedb.Letters, rows []driver.Row) error {
		out := deadResult{Views: []viewJSON{}, Letters: []letterJSON{}}
		for _, r := range rows {
			out.Views = append(out.Views, toViewJSON(r))
			q := applier.LetterQuery{Discarded: flags.discarded}
			err := servicedb.EachLetter(ctx, db, r.Ref, q, func(l applier.Letter) bool {
				if out.More = len(out.Letters) == flags.limit; !out.More {
					out.Letters = append(out.Letters, toLetterJSON(r.Ref, &l, false))
				}
				return !out.More
			})
			if err != nil {
				return err
			}
		}
		return printResult(cmd, out, out.print)
	})
}

func toViewJSON(r driver.Row) viewJSON {
	v := viewJSON{
		View: r.Name, Version: r.Version, Partition: r.Partition, HighWaterMark: r.HighWaterMark,
		Dead: r.Open, Held: r.Held, Skipped: r.Skipped,
	}
	if r.FirstOpen != waltz.None {
		v.IncompleteSince = &r.FirstOpen
	}
	if next := r.HighWaterMark + 1; viewedit.StandsBefore(r, next) {
		v.StandsBefore = &next
	}
	return v
}

func (out deadResult) print(to io.Writer) error {
	w := newTable(to)
	for _, v := range out.Views {
		state := "complete"
		if v.IncompleteSince != nil {
			state = fmt.Sprintf("incomplete since transaction %d: %d dead letters, %d of them held", *v.IncompleteSince, v.Dead, v.Held)
		}
		if v.Skipped > 0 {
			state += fmt.Sprintf(", %d skipped", v.Skipped)
		}
		if v.StandsBefore != nil {
			state += fmt.Sprintf(", but it has stopped or waits before transaction %d: see waltz status", *v.StandsBefore)
		}
		fmt.Fprintf(w, "view %s version %d partition %d at %d\t%s\n", v.View, v.Version, v.Partition, v.HighWaterMark, state)
	}
	if len(out.Letters) > 0 {
		fmt.Fprintln(w, "\nVIEW\tVERSION\tPARTITION\tID\tSTATE\tKIND\tCODE\tATTEMPTS\tFAILED\tREASON OR ERROR")
	}
	for _, l := range out.Letters {
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%s\t%s\t%d\t%s\t%s\n",
			l.View, l.Version, l.Partition, l.TransactionID, l.State, oneLine(l.Kind), oneLine(l.Code), l.Attempts, l.FailedAt.Format(time.RFC3339), oneLine(fmt.Sprintf("%.120s", cmp.Or(l.Reason, l.Error))))
	}
	if out.More {
		fmt.Fprintln(w, "there are more: raise --limit")
	}
	return w.Flush()
}
