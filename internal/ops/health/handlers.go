package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

// This file has the findings that only views with handlers have, and not services or sinks.

// stored returns the view as its database names it.
func (v *View) stored() viewstate.View {
	return viewstate.View{Name: v.Name, Version: v.rows[0].Version}
}

// viewCommand returns a command of the group waltz view for this version.
func (in *inspector) viewCommand(v *View, verb string) string {
	return fmt.Sprintf("waltz view %s %s --version %d %s", verb, shell.Quote(v.Name), v.stored().Version, dbFlag(v.place, in.source.environ...))
}

// discardCommand returns the command that discards the transaction after a mark.
func (in *inspector) discardCommand(v *View, r driver.Row) string {
	return fmt.Sprintf(`waltz dead discard %s --partition %d --id %d %s --reason "${WHY:?}"`,
		v.flags, r.Partition, r.HighWaterMark+1, cmp.Or(in.o.LogFlags, `--log "$LOG"`))
}

// explainSecondView returns the text and the command for a view that was refused beside another one.
func (in *inspector) explainSecondView(v *View) (text, command string) {
	text = "It was refused, and has applied nothing, because another view has applied the same kinds in this schema. " +
		"If the two share no table, set applier.Options.OwnTables. "
	const renamed = "If it is that view under a new name, deploy the former name again, and remove the new one"

	i := slices.IndexFunc(in.dropped, func(d droppedVersion) bool { return d.place == v.place })
	if i < 0 {
		return text + renamed + ":", in.viewCommand(v, "drop")
	}

	// The marks don't tell which view was in the way.
	if slices.ContainsFunc(in.Views, func(o View) bool { return o.place == v.place && o.Name != v.Name }) {
		text += renamed + ", unless the former one was dropped. "
	}
	remedy, command := in.droppedRemedy(in.dropped[i])
	return text + remedy, command
}

// droppedVersion is a version that waltz view drop has removed, and whose tables may still be filled.
type droppedVersion struct {
	viewstate.View
	place viewdb.Place
}

// droppedRemedy says how a view can begin in spite of a dropped version.
func (in *inspector) droppedRemedy(d droppedVersion) (text, command string) {
	text = fmt.Sprintf("Version %d of view %s was dropped, and no view may apply the log to its tables again. "+
		"Rebuild it in a new schema or database. Or drop or empty those tables, and only then confirm that:", d.Version, d.Name)
	return text, fmt.Sprintf("waltz view drop %s --version %d --tables-empty %s", shell.Quote(d.Name), d.Version, dbFlag(d.place, in.source.environ...))
}

// judgeKinds adds the transactions that a view waits before, and the kinds that it has missed.
func (in *inspector) judgeKinds(ctx context.Context, v *View, db viewdb.DB) error {
	if v.kind != "view" {
		return nil
	}
	facts, err := db.State().OptionalKindFacts(ctx, v.stored())

	for _, r := range v.rows {
		awaited, waits := viewstate.AwaitedAfter(r.HighWaterMark, r.Code)
		if waits && len(v.Findings) < partitionsShown {
			in.addWait(ctx, v, r, awaited, facts)
		}
	}

	for _, h := range facts.Missed() {
		text := fmt.Sprintf("It has skipped transactions of the kind %s, such as %s, although one of its releases handles that kind. So its tables and decisions may be wrong. "+
			"Rebuild it in a new schema or database, with that release. Only if the tables don't need those transactions, end this alarm:",
			facts.Describe(h), facts[viewstate.KindFact{Header: h, Fact: viewstate.Skipped}])
		v.addWith(runbook.ViewMisfit, Bad, text, in.forgetCommand(v, facts, h))
	}

	if facts.AwaitsVerification() {
		const text = "An earlier release of Waltz has filled its tables, and may have dropped fields that the handlers did not know. " +
			"Replace all instances of that release, and then verify the view with the function Verify of its database's package. " +
			"Only if no verification can pass, as on a trimmed log, accept the tables as they are:"
		v.addWith(runbook.ViewMisfit, Bad, text, in.viewCommand(v, "accept")+` --reason "${WHY:?}"`)
	}
	if why := facts[viewstate.KindFact{Fact: viewstate.Refusing}]; why != "" {
		v.addWith(runbook.ViewMisfit, Bad, "It refuses decisions, because "+why+". The next start ends this.", "")
	}
	for _, text := range facts.Alarms() {
		text += " Correct the program, and check the decisions that it has made. Then end this alarm:"
		v.addWith(runbook.ViewMisfit, Bad, text, in.viewCommand(v, "accept")+` --reason "${WHY:?}"`)
	}
	if detail, accepted := facts[viewstate.KindFact{Fact: viewstate.Accepted}]; accepted {
		v.notice("", "Its tables were accepted without a verification, "+detail+".")
	}
	if err != nil {
		return err
	}
	return v.noteOverlap(ctx, db, facts)
}

// abandonedAfter is the time without a batch after which a view that is behind may have been replaced.
const abandonedAfter = 10 * time.Second

// noteOverlap names a view that has replaced this one with the same kinds, as happens after a change of the name.
func (v *View) noteOverlap(ctx context.Context, db viewdb.DB, facts viewstate.KindFacts) error {
	if len(v.Lagging) == 0 {
		return nil
	}
	written, err := db.State().WrittenWithin(ctx, v.stored(), abandonedAfter)
	if err != nil || written {
		return err
	}

	others, err := db.State().Overlaps(ctx, v.stored(), facts.With(viewstate.Handled))
	for _, m := range others {
		passed := func(r driver.Row) bool {
			return r.LogID == m.LogID && r.Partition == m.Partition && r.HighWaterMark < m.HighWaterMark
		}
		if slices.ContainsFunc(v.rows, passed) {
			v.notice("", fmt.Sprintf("The view %s has applied the same kinds in this schema. If that is this view under another name, "+
				"its tables have transactions twice: rebuild it in a new schema or database. Dropping a name repairs nothing.", m.Name))
			break
		}
	}
	return err
}

func (in *inspector) forgetCommand(v *View, facts viewstate.KindFacts, h waltz.Header) string {
	return in.viewCommand(v, "forget") + " --kind " + shell.Quote(facts.Word(h))
}

func (in *inspector) addWait(ctx context.Context, v *View, r driver.Row, awaited viewstate.Awaited, facts viewstate.KindFacts) {
	kind := facts[viewstate.KindFact{Header: awaited.Header, Fact: viewstate.Handled}]
	handled := facts.Has(awaited.Header, viewstate.Handled)
	if kind == "" && in.o.Client != nil {
		kind = concern.KindName(ctx, in.o.Client, awaited.Header)
	}
	kind = cmp.Or(kind, fmt.Sprint(awaited.Header))

	f := Finding{Level: Bad, About: fmt.Sprint("partition ", r.Partition), Runbook: runbook.DeadLetters}
	if !v.Foreign {
		f.Transaction = position(r.Partition, awaited.ID)
	}
	f.Text = fmt.Sprintf("It waits before transaction %d, %s.", awaited.ID, viewstate.ExplainWait(awaited.What, kind, handled))
	switch {
	case awaited.What != viewstate.AwaitsKind:
		f.Text += " Only if this transaction was a mistake, and must count for no reader, declare it void:"
		f.Command = in.voidCommand(r.Partition, awaited.ID)
	case handled:
		f.Text += " Only if no release shall handle the kind any more, let the view forget that handler:"
		f.Command = in.forgetCommand(v, facts, awaited.Header)
	default: // it may be another team's, which a void would take from them
		f.Text += " Only if this transaction must never change the tables, discard it:"
		f.Command = in.discardCommand(v, r)
	}
	v.Findings = append(v.Findings, f)
	v.waits = true
	v.stale = "it waits for another release"
}

// addDropAdvice says how to remove a version that no longer runs beside another one of its schema.
func (in *inspector) addDropAdvice(v *View) {
	beside := func(o *View) bool { return o != v && o.Place == v.Place }
	if v.kind != "view" || !slices.ContainsFunc(in.named(v.Name), beside) {
		return
	}

	if v.Role == Retired {
		v.add(Note, "A later version has passed it. When no instance of this one is left, remove it:", in.viewCommand(v, "drop"))
	} else if v.Still || v.Stopped || v.waits || v.stale == notRunning {
		v.add(Warn, "If this version was rolled back or abandoned, remove it:", in.viewCommand(v, "drop"))
	}
}
