package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

type deadDiscardFlags struct {
	deadFlags
	reason   string
	repaired bool
}

func newDeadDiscard() *command {
	var flags deadDiscardFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "discard",
		Short: "Discard a dead letter permanently, and record why",
		Long: `Discard a dead letter: the view will never have the effects of this transaction.
The dead letter stays in the table as a record, with the reason. It no longer makes the
view incomplete, and the transactions that were held behind it are applied.

A discard means that this view can do without the transaction. All other views, services
and sinks keep it, and so does a rebuild in another database. If the transaction must
count for nobody, as in a view on which decisions are made, use waltz log void instead.

With --log, the command also discards the transaction before which a view has stopped or
waits. That is recorded in the same way. Then start a stopped view again.

--repaired ends the alarm of a service or sink that had applied a void transaction. For a
view with handlers, a verification that passes does that. So the flag is refused there,
unless --log shows that the log lacks transactions which a verification needs.`,
		Example: `  waltz dead discard --db sqlite:///var/tmp/view.db --view ledger --partition 0 --id 4711 --reason booked_by_hand`,
		Args:    cobra.NoArgs,
	})
	flags.addDeadFlags(cmd)
	flags.addIDFlag(cmd)
	optionalLogFlags(cmd)
	cmd.Flags().StringVar(&flags.reason, "reason", "", "why the dead letter is discarded; this is kept with the dead letter")
	cmd.Flags().BoolVar(&flags.repaired, "repaired", false, "the transaction is void, and you have repaired by hand a service, a sink or an unverifiable view that had applied it: end that alarm")
	need(cmd, "id", "reason")
	return cmd
}

type discardResult struct {
	TransactionID waltz.ID `json:"transaction_id"`
	Discarded     bool     `json:"discarded"`
	Reason        string   `json:"reason"`
}

func (flags *deadDiscardFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	reason := strings.ToValidUTF8(flags.reason, "\uFFFD")
	return flags.onLetter(ctx, cmd, func(db *servicedb.Letters, r driver.Row, id waltz.ID) error {
		if flags.repaired {
			if err := recordRepair(ctx, cmd, db, r.Ref, id, reason); err != nil {
				return err
			}
			return printObject(cmd, discardResult{id, true, reason})
		}
		if viewedit.StandsBefore(r, id) {
			return discardNext(ctx, cmd, db, r, reason)
		}
		found, err := db.Discard(ctx, r.Ref, id, reason, whoami())
		if err != nil {
			return fmt.Errorf("view %s: discard letter %d of partition %d: %w", r.Name, id, r.Partition, err)
		}
		if !found {
			return servicedb.NoLetter(ctx, db, r, id)
		}
		warnOfOtherReaders(cmd, db, r, id)
		return printObject(cmd, discardResult{id, true, reason})
	})
}

// recordRepair carries out --repaired.
func recordRepair(ctx context.Context, cmd *invocation, db *servicedb.Letters, r driver.Ref, id waltz.ID, reason string) error {
	address := db.Address(r)
	r.Version, _ = db.Stored(r)
	if cmd.log == "" {
		return viewedit.Repaired(ctx, nil, address, r, id, reason, whoami())
	}

	return askLog(ctx, cmd, func(ctx context.Context, c *waltz.Client) error {
		return viewedit.Repaired(ctx, c, address, r, id, reason, whoami())
	})
}

// discardNext discards the transaction before which a view stands.
func discardNext(ctx context.Context, cmd *invocation, db *servicedb.Letters, r driver.Row, reason string) error {
	id := r.HighWaterMark + 1
	if cmd.log == "" {
		return usagef("view %s stands before transaction %d, which is no dead letter yet: to discard it, add --log", r.Name, id)
	}

	address := db.Address(r.Ref)
	r.Version, _ = db.Stored(r.Ref)
	err := askLog(ctx, cmd, func(ctx context.Context, c *waltz.Client) error {
		return viewedit.DiscardNext(ctx, c, address, r, reason, whoami())
	})
	if err != nil {
		return err
	}

	if !viewstate.IsAwaited(r.Code) {
		warnf(cmd, "the view has stopped: start its process again")
	}
	warnOfOtherReaders(cmd, db, r, id)
	return printObject(cmd, discardResult{id, true, reason})
}

// warnOfOtherReaders says that a discard reaches only one view.
func warnOfOtherReaders(cmd *invocation, db *servicedb.Letters, r driver.Row, id waltz.ID) {
	warnf(cmd, "unless the transaction is void, all other views, services and sinks keep it, and so does a rebuild in another database; "+
		"if it must count for nobody: waltz log void --partition %d --id %d --reason WHY", r.Partition, id)

	v := db.Service(r.Ref)
	if v == nil || !v.HasPeers {
		return
	}
	warnf(cmd, "this has discarded the transaction only in %s; if another site or service has applied it to the same tables, the copies now differ, "+
		"and the status reports that once an instance runs: see %s", v.Copy(), runbook.ServicesDisagree.URL())
}
