package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// addHeld adds a finding if the service waits for the command resume.
func (t *tally) addHeld(ctx context.Context, all []*Reaction) {
	held := slices.ContainsFunc(all, func(r *Reaction) bool { return r.AwaitsRelease && !r.Dropped })

	var s *setback
	switch {
	case t.losses != nil:
		s = t.lostTail(ctx, t.losses)
		t.setbacks = append(t.setbacks, s)
	case held && t.copied: // the check of the log reports the cause
		s = &setback{what: "is in a database that may be a copy", page: runbook.DatabaseCopy, guide: runbook.AfterCopy, command: t.o.resumeCommand(t.source)}
	case held:
		s = t.o.restoreSetback(ctx, t.source)
		t.setbacks = append(t.setbacks, s)
	default:
		return
	}

	f := s.finding("service "+t.view.Name, "Its reactions are held, because the log "+s.what+".")
	f.afterSetback = true
	t.ReactionFindings = append(t.ReactionFindings, f)
}

// addStopped adds one finding for each other cause that stops reactions of the service.
func (t *tally) addStopped(all []*Reaction) {
	add := func(text, command string) {
		command = fmt.Sprintf("waltz reaction %s %s %s --service %s", command, t.source.dbFlag(), t.o.LogFlags, shell.Quote(t.view.Name))
		t.ReactionFindings = append(t.ReactionFindings, Finding{Level: Bad, About: "service " + t.view.Name, Text: text, Command: command})
	}
	byCause := map[string][]string{}
	deliberate := map[string]bool{} // the instances lack the reaction, or hold it
	for _, r := range all {
		if r.Unattended > 0 {
			cause := t.causeOf(r)
			deliberate[cause] = len(t.beats) > 0 && !slices.ContainsFunc(t.declaring(r), func(b heartbeat.Beat) bool { return !b.Held })
			byCause[cause] = append(byCause[cause], fmt.Sprintf("%s (due for %s)", r.Name, roughly(r.overdue)))
		}
	}
	allHold := len(t.beats) > 0 && !slices.ContainsFunc(t.beats, func(b heartbeat.Beat) bool { return !b.Held })
	declared := slices.ContainsFunc(all, func(r *Reaction) bool { return !r.Dropped && len(t.declaring(r)) > 0 })
	if allHold && declared && len(byCause) == 0 {
		add("All its instances run with --hold-reactions, WALTZ_HOLD_REACTIONS or Options.HoldReactions, or without WALTZ_SITE on a copy of a database that has a site, so no task runs. To see what waits:", "list --open")
		t.ReactionFindings[len(t.ReactionFindings)-1].Level = Warn
	}
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		add(fmt.Sprintf("No instance runs %s. %s To see what is due:", strings.Join(byCause[cause], ", "), cause), "list --open")
		if !deliberate[cause] {
			setStage(t.ReactionFindings, waiting)
		}
	}
}

// declaring returns the running instances that have a reaction.
func (t *tally) declaring(r *Reaction) []heartbeat.Beat {
	return slices.DeleteFunc(slices.Clone(t.beats), func(b heartbeat.Beat) bool { return !slices.Contains(b.Reactions, r.Name) })
}

// awaitsStart reports whether only instances that are starting have a reaction.
func (t *tally) awaitsStart(r *Reaction) bool {
	all := t.declaring(r)
	return len(all) > 0 && !slices.ContainsFunc(all, func(b heartbeat.Beat) bool { return !b.Starting })
}

// causeOf says why no instance runs a reaction, and what to do.
func (t *tally) causeOf(r *Reaction) string {
	const drop = " To drop a reaction on purpose, name it in service.Ignore."
	all := t.declaring(r)
	switch {
	case len(t.beats) == 0:
		return "No instance reports. Start one that declares the reaction, and does not hold it." + drop
	case len(all) == 0:
		return "The running release lacks the reaction, as after a rollback. Deploy one that declares it." + drop
	case !slices.ContainsFunc(all, func(b heartbeat.Beat) bool { return !b.Held }):
		return "The running instances hold their reactions. Restart one without --hold-reactions, WALTZ_HOLD_REACTIONS and Options.HoldReactions, and with WALTZ_SITE if its database has a site."
	case !slices.ContainsFunc(all, func(b heartbeat.Beat) bool { return !b.Held && b.Waiting == "" && b.BehindMS == 0 }):
		return "The instances that have the reaction are not ready: waltz service status says why."
	case slices.ContainsFunc(all, func(b heartbeat.Beat) bool { return b.WorkFails() }):
		return "An instance has the reaction, but its work keeps failing: waltz service status has the error."
	case r.Subscription:
		return "The running release probably lacks one of the subscription's kinds, as after a rollback. Its command plan names the kind and the remedy. If the release has Ignoring for that kind, restart an instance."
	}
	return "An instance has the reaction, so its clock and the log's may disagree, or its calls may hang. Its log output says which. Correct the clock, or restart the instance."
}
