package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/waltz"
)

func newDeadDiscard() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "discard",
		Short: "Discard a dead letter permanently, and record why",
		Long: `Discard a dead letter: the view will never have the effects of this transaction.
The dead letter stays in the table as a record, with the reason. It no longer makes the
view incomplete, and the transactions that were held behind it are applied.`,
		Example: `  waltz dead discard --db sqlite:///var/tmp/view.db --view ledger --partition 0 --id 4711 --reason booked_by_hand`,
		Args:    cobra.NoArgs,
		RunE:    runDeadDiscard,
	}
	deadFlags(cmd)
	idFlag(cmd)
	cmd.Flags().String("reason", "", "why the dead letter is discarded; this is kept with the dead letter")
	need(cmd, "id", "reason")
	return cmd
}

type discardResult struct {
	TransactionID waltz.ID `json:"transaction_id"`
	Discarded     bool     `json:"discarded"`
	Reason        string   `json:"reason"`
}

func runDeadDiscard(cmd *cobra.Command, _ []string) error {
	reason := strings.ToValidUTF8(cmd.Flag("reason").Value.String(), "\uFFFD")
	return onLetter(cmd, func(db driver.Letters, r driver.Row, id waltz.ID) error {
		found, err := db.Discard(cmd.Context(), r.Ref, id, reason, whoami())
		if err != nil {
			return fmt.Errorf("view %s: discard letter %d of partition %d: %w", r.Name, id, r.Partition, err)
		}
		if !found {
			return servicedb.NoLetter(cmd.Context(), db, r, id)
		}
		return printObject(cmd, discardResult{id, true, reason})
	})
}
