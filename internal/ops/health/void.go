package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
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

// judgeVoids adds the void transactions that a view has applied, and those that it lacks although the log has lost their records.
func (in *inspector) judgeVoids(ctx context.Context, v *View, db viewdb.DB) error {
	all, err := db.State().UnsettledVoids(ctx, v.stored())
	var applied, lost []viewstate.UnsettledVoid
	for _, u := range all {
		end := endOf(in.ends, u.Partition)
		if u.Applied {
			applied = append(applied, u)
		} else if u.Record <= u.Mark || end != nil && *end == u.Mark { // the view has come as far as the record should be
			lost = append(lost, u)
		}
	}

	if len(applied) > 0 {
		v.addAppliedVoids(applied)
	}
	if len(lost) > 0 {
		const text = "It has skipped the transaction %s as void, but has not met that record, which the log may have lost in a failover or a restore. " +
			"Then other views keep the transaction. Declare it void again, or else rebuild this view:"
		v.addWith(runbook.DeadLetters, Bad, fmt.Sprintf(text, describeVoids(lost)), in.voidCommand(lost[0].Partition, lost[0].ID)+" --again")
	}
	return err
}

// judgeReplacedVoids is judgeVoids for a version of a service that a later one has replaced. Without a higher Fence,
// its instances are still ready, and those of earlier releases of Waltz even decide.
func (in *inspector) judgeReplacedVoids(ctx context.Context, v *View) {
	f := xslices.Find(in.fleets, func(f fleet) bool { return f.name == v.Name })
	serves := func(b heartbeat.Beat) bool {
		fenced := slices.ContainsFunc(f.alive(), func(other heartbeat.Beat) bool { return other.Fence > b.Fence && other.Waiting == "" })
		return b.Version == v.Version && b.Waiting == "" && !fenced
	}
	if v.Role != Retired || !slices.ContainsFunc(f.alive(), serves) {
		return
	}

	_ = viewdb.With(v.place.Address, func(db viewdb.DB) error { // nothing else about a replaced version is a problem
		all, err := db.State().UnsettledVoids(ctx, v.stored())
		if applied := slices.DeleteFunc(all, func(u viewstate.UnsettledVoid) bool { return !u.Applied }); len(applied) > 0 {
			const text = "It has applied the void transaction %s, and its instances still run on those wrong tables. Stop them."
			v.addWith(runbook.DeadLetters, Bad, fmt.Sprintf(text, describeVoids(applied)), v.details)
		}
		return err
	})
}

func describeVoids(all []viewstate.UnsettledVoid) string {
	text := fmt.Sprintf("%d:%d", all[0].Partition, all[0].ID)
	if len(all) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(all)-1)
	}
	return text
}

func (v *View) addAppliedVoids(all []viewstate.UnsettledVoid) {
	text := fmt.Sprintf("It has applied the transaction %s, which an operator has declared void since. So its tables are wrong. ", describeVoids(all))
	command := "waltz dead list --discarded " + v.flags
	switch {
	case v.kind == "sink" && v.repair != "":
		text += "This builds new ones from the log:"
		command = v.repair + " --force"
	case v.kind == "sink":
		text += "Replace this version by one that was begun after that. This lists the void transactions:"
	case v.kind == "service":
		text += "It refuses decisions in that partition. Deploy a higher Version and Fence. This lists the void transactions:"
	default:
		text += "It refuses decisions in that partition. Stop its instances, and rebuild it in a new schema or database. " +
			"Or repair its rows, and record a verification that passes. This lists the void transactions:"
	}
	v.addWith(runbook.DeadLetters, Bad, text, command)
}
