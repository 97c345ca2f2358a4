package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// voidCommand returns the command that declares a transaction void.
func (in *inspector) voidCommand(p waltz.Partition, id waltz.ID) string {
	return fmt.Sprintf(`waltz log void --partition %d --id %d %s --reason "${WHY:?}"`, p, id, cmp.Or(in.o.LogFlags, `--log "$LOG"`))
}

// offerVoid names the command for the first dead letter of a view on which decisions are made.
func (in *inspector) offerVoid(v *View) {
	i := slices.IndexFunc(v.rows, func(r driver.Row) bool { return r.Open > 0 && r.Holes == 0 })
	if i < 0 || v.kind == "sink" {
		return
	}
	const text = "Only if its first dead letter was a mistake, and must count for no reader, declare that transaction void:"
	v.add(Note, text, in.voidCommand(v.rows[i].Partition, v.rows[i].FirstOpen))
}

// judgeVoids adds the void transactions that a view has applied.
func (v *View) judgeVoids(ctx context.Context, db viewdb.DB) error {
	applied, err := db.State().AppliedVoids(ctx, v.stored())
	if err != nil || len(applied) == 0 {
		return err
	}

	text := fmt.Sprintf("It has applied the transaction %d:%d, which an operator has declared void since", applied[0].Partition, applied[0].ID)
	if more := len(applied) - 1; more > 0 {
		text += fmt.Sprintf(", and %d more", more)
	}
	text += ". So its tables are wrong. "

	command := "waltz dead list --discarded " + v.flags
	switch v.kind {
	case "sink":
		text += "This builds new ones from the log:"
		command = v.repair + " --force"
	case "service":
		text += "Deploy a higher Version. This lists the void transactions:"
	default:
		text += "Stop its instances, and rebuild it in a new schema or database. This lists the void transactions:"
	}
	v.addWith(runbook.DeadLetters, Bad, text, command)
	return nil
}
