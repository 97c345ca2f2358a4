package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/internal/text/prompt"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

const voidAdvice = `If another service has applied the transaction, it is better to fix the column or handler
that refuses it, or to commit an event that compensates it, because later transactions
may depend on it. Those stay, and each view or sink that has applied it needs a rebuild.

The transaction keeps its idempotency key, so book it again with a new one. Effects that
have run are not undone. The events that reactions have committed because of it stay, and
their open tasks will run, as may its own. So first pause those reactions. Then find such
tasks with waltz reaction list --open, and end them with waltz reaction discard --open.`

type logVoidFlags struct {
	id     int64
	reason string
	view   string
	yes    bool
	again  bool

	keepLater bool
}

func newLogVoid() *command {
	var flags logVoidFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "void",
		Short: "Declare, for all readers, that a transaction never happened",
		Long: `Append a record that declares a transaction void. Every view, service and sink that has
not applied the transaction skips it, also in a rebuild. One that has stopped before it
continues after a restart. This can't be undone, so the command shows the transaction, and
asks. Where the log has roles, it needs read, append and admin.

` + voidAdvice + `

The command lists the later transactions that have taken one of the same locks for write
or append, and needs --keep-later if there are any. If one of them must go, too, declare
it void first. The log does not remember who has only read.

With --discards-of, the command declares void what waltz dead discard has discarded in one
view, with the reasons that were given then. It leaves out the kinds that the view does
not handle, because those may be another team's.`,
		Example: `  waltz log void --log waltz://127.0.0.1:7171 --partition 0 --id 4711 --reason booked_again_by_hand
  waltz log void --log waltz://127.0.0.1:7171 --discards-of stock --db postgres://app@localhost/stock`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)
	partitionFlag(cmd)

	f := cmd.Flags()
	f.Int64Var(&flags.id, "id", -1, "ID of the transaction")
	f.StringVar(&flags.reason, "reason", "", "why the transaction is void; the log keeps this forever, so name no person")
	f.StringVar(&flags.view, "discards-of", "", "name of a view whose discarded transactions become void, instead of --id")
	f.StringVar(&cmd.db, "db", "", "database of that view: sqlite://file, postgres://user:pw@host/db or mysql://user:pw@host:port/db")
	f.BoolVar(&flags.again, "again", false, "append a record even if the transaction is void already, for a view that has missed the first one")
	f.BoolVar(&flags.keepLater, "keep-later", false, "continue although later transactions have one of the same locks, and may depend on this one")
	f.BoolVar(&flags.yes, "yes", false, "don't ask; needed without a terminal")
	fromVariables(cmd, "db")
	return cmd
}

type voidResult struct {
	Transactions []voidJSON `json:"transactions"`
}

type voidJSON struct {
	Partition waltz.Partition `json:"partition"`
	recordJSON
	Kind   string    `json:"kind"`
	Reason string    `json:"reason"`
	Record *waltz.ID `json:"record"` // null: it is not void

	Later      []laterJSON `json:"later"` // the first ones
	LaterCount int         `json:"later_count"`
}

// laterJSON is a later transaction with one of the same locks.
type laterJSON struct {
	recordJSON
	Kind string `json:"kind"`
}

func (flags *logVoidFlags) check(cmd *invocation) error {
	switch ofView := flags.view != ""; {
	case ofView && (cmd.given("id") || cmd.given("reason") || cmd.given("partition")):
		return usagef("--discards-of takes the transactions and reasons from the view: leave out --partition, --id and --reason")
	case ofView && cmd.db == "":
		return usagef("--discards-of needs --db, or WALTZ_DB")
	case !ofView && !cmd.given("id"):
		return usagef("waltz log void needs --id, or --discards-of")
	case !ofView && strings.TrimSpace(flags.reason) == "":
		return usagef("waltz log void needs --reason")
	}
	return checkID(cmd, flags.id)
}

func (flags *logVoidFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if err := flags.check(cmd); err != nil {
		return err
	}

	return onLog(ctx, cmd, func(c *waltz.Client) error {
		all, err := flags.plan(ctx, cmd, c)
		if err != nil {
			return err
		}

		for i := range all {
			if flags.again {
				all[i].Record = waltz.None
			}
		}

		failure := flags.declare(ctx, cmd, c, all)
		out := voidResult{Transactions: []voidJSON{}}
		for _, v := range all {
			one := voidJSON{Partition: v.Partition, recordJSON: toJSON(v.Committed), Kind: v.Kind, Reason: v.Reason, Later: []laterJSON{}, LaterCount: v.LaterCount}
			for _, l := range v.Later {
				one.Later = append(one.Later, laterJSON{toJSON(l.Committed), l.Kind})
			}
			if v.Record != waltz.None {
				one.Record = &v.Record
			}
			out.Transactions = append(out.Transactions, one)
		}
		return errors.Join(failure, printResult(cmd, out, out.print))
	})
}

func (flags *logVoidFlags) plan(ctx context.Context, cmd *invocation, c *waltz.Client) ([]viewedit.Voiding, error) {
	if flags.view == "" {
		if c.Partitions() > 1 && !cmd.given("partition") {
			return nil, usagef("the log has %d partitions, and each has its own IDs: add --partition", c.Partitions())
		}
		p, err := partition(cmd)
		if err != nil {
			return nil, err
		}
		_, stop := statusLine(ctx, cmd.stderr, "reading the later transactions")
		defer stop()
		return viewedit.PlanVoid(ctx, c, p, waltz.ID(flags.id), strings.ToValidUTF8(flags.reason, "\uFFFD"))
	}

	var all []viewedit.Voiding
	selected := deadFlags{view: flags.view, partition: -1}
	err := selected.onLetters(ctx, cmd, func(db *servicedb.Letters, rows []driver.Row) (err error) {
		var leftOut []string
		all, leftOut, err = viewedit.PlanVoidDiscards(ctx, c, db, rows)
		for _, text := range leftOut {
			warnf(cmd, "%s", text)
		}
		return err
	})
	return all, err
}

// declare shows the transactions that are not void yet, asks, and appends their records.
func (flags *logVoidFlags) declare(ctx context.Context, cmd *invocation, c *waltz.Client, all []viewedit.Voiding) error {
	open := func(v viewedit.Voiding) bool { return v.Record == waltz.None }
	if !slices.ContainsFunc(all, open) {
		return nil
	}

	fmt.Fprintf(cmd.stderr, "%s\n\n", voidAdvice)
	for _, v := range all {
		if open(v) {
			fmt.Fprintf(cmd.stderr, "transaction %d:%d, of the kind %q, committed at %s, with the key %q:\n  %s\n  reason: %q\n",
				v.Partition, v.ID, v.Kind, v.Time.Format(time.RFC3339), v.Key, previewUpTo(v.Committed, historyPreviewMax), v.Reason)
			printLater(cmd.stderr, v)
		}
	}

	if i := slices.IndexFunc(all, func(v viewedit.Voiding) bool { return v.LaterCount > 0 }); i >= 0 && !flags.keepLater {
		return fmt.Errorf("nothing was declared void: later transactions have a lock of transaction %d:%d, so a rebuild may fail at them: "+
			"commit an event that compensates it, or declare those void first, the last one first; if they are right without it, add --keep-later",
			all[i].Partition, all[i].ID)
	}
	confirmed := flags.yes || !cmd.wantsJSON() && prompt.Yes(ctx, cmd.stdin, cmd.stderr, "This can't be undone. If it never happened, for any reader, type yes: ")
	if !confirmed {
		return errors.New("nothing was declared void: to confirm, type yes at a terminal, or add --yes")
	}

	naming, cancel := cmd.withTimeout(ctx)
	defer cancel()
	// Readers look for records only if the log has this name, or has no room for it.
	if err := c.DeclareKinds(naming, void.Kind); err != nil && !errors.Is(err, waltz.ErrInvalid) {
		return fmt.Errorf("nothing was declared void: run the command again when the log's metadata answers: %w", err)
	}

	for i := range all {
		if !open(all[i]) {
			continue
		}
		limited, cancel := cmd.withTimeout(ctx)
		err := all[i].Append(limited, c, whoami())
		cancel()
		if err != nil {
			return err
		}
	}
	warnf(cmd, "start each view again that has stopped before it; waltz status then names those that need a rebuild: see %s", runbook.DeadLetters.URL())
	return nil
}

// printLater lists the transactions that may depend on one.
func printLater(to io.Writer, v viewedit.Voiding) {
	if v.LaterCount > 0 {
		fmt.Fprintf(to, "  %s with one of its locks:\n", plural.Count(v.LaterCount, "later transaction"))
	}
	for _, l := range v.Later {
		fmt.Fprintf(to, "    %d:%d, of the kind %q: %s\n", l.Partition, l.ID, l.Kind, previewUpTo(l.Committed, historyPreviewMax))
	}
	if more := v.LaterCount - len(v.Later); more > 0 {
		fmt.Fprintf(to, "    and %d more\n", more)
	}
}

func (out voidResult) print(to io.Writer) error {
	var text strings.Builder
	for _, v := range out.Transactions {
		if v.Record != nil {
			fmt.Fprintf(&text, "transaction %d:%d is void, as transaction %d:%d records\n", v.Partition, v.TransactionID, v.Partition, *v.Record)
		}
	}
	if len(out.Transactions) == 0 {
		text.WriteString("the view has no discard that needs a record\n")
	}
	_, err := io.WriteString(to, text.String())
	return err
}
