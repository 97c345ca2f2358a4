package health

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// addReactions adds the reactions of a view that may be a service's. It reads the version that has the
// most transactions. Those of another log don't count: their commands would hit the tasks of this one.
func (in *inspector) addReactions(ctx context.Context, name string) error {
	views := slices.DeleteFunc(in.named(name), func(v *View) bool { return v.Foreign || v.rows[0].Version != 1 })
	slices.SortStableFunc(views, func(a, b *View) int { return cmp.Or(cmp.Compare(b.Applied, a.Applied), b.Version-a.Version) })
	ctx, cancel := context.WithTimeout(ctx, in.o.Timeout/2) // the views are worth showing without them
	defer cancel()
	return withIndexes(ctx, views, nil, func(versions []*reaction.Index) error {
		if len(versions) == 0 {
			return nil
		}
		t := tally{inspector: in, view: views[0], versions: versions, byName: map[string]*Reaction{}}
		for _, f := range in.fleets {
			if f.name == name {
				t.beats = f.alive()
				t.hasSite = f.site != ""
				t.stopped = len(f.Beats) > 0 && len(t.beats) == 0
			}
		}
		t.partitions = fmt.Sprint(t.view.rows[0].LogID, versions[0].Set())
		t.applied = t.view.Applied

		err := t.count(ctx)
		var all []*Reaction
		for _, name := range slices.Sorted(maps.Keys(t.byName)) {
			t.byName[name].judge(in.o)
			in.Reactions = append(in.Reactions, *t.byName[name])
			all = append(all, t.byName[name])
		}
		t.addHeld(ctx, all)
		t.addStopped(all)
		return err
	})
}

// withIndexes opens the index of each view, and calls do with them after those that are open.
func withIndexes(ctx context.Context, views []*View, open []*reaction.Index, do func([]*reaction.Index) error) error {
	if len(views) == 0 {
		return do(open)
	}
	return viewdb.With(views[0].place.Address, func(db viewdb.DB) error {
		x, err := reaction.OpenIndex(ctx, sqltable.Standard(db.Pool), db.Dialect, views[0].Name)
		if err != nil {
			return err
		}
		return withIndexes(ctx, views[1:], append(open, x), do)
	})
}

// tally counts the tasks of one service.
type tally struct {
	*inspector
	viewpoint
	view     *View // that of versions[0]
	versions []*reaction.Index
	byName   map[string]*Reaction
	settled  map[reaction.Lane]waltz.ID
	losses   []string         // the lost tails that no operator has accepted
	copied   bool             // reactions are held in a copy of the database
	beats    []heartbeat.Beat // of the instances that run, in all versions
}

func (t *tally) reaction(name string) *Reaction {
	if t.byName[name] == nil {
		t.byName[name] = &Reaction{Service: t.view.Name, Name: name, db: t.source.dbFlag(), resume: t.o.resumeCommand(t.source), viewpoint: t.viewpoint}
	}
	return t.byName[name]
}

// count counts what it can, and returns the first error.
func (t *tally) count(ctx context.Context) error {
	x := t.versions[0]
	losses, err := x.Losses(ctx)
	if err != nil {
		return err
	}
	t.losses = losses.Open()
	names, err := x.Names(ctx, x.Set().First())
	if err != nil || len(names) == 0 {
		return err
	}
	database, _ := identity.Of(t.o.Client).Read(ctx) // the log has the error
	t.copied = database.Unconfirmed() && !database.Standby && database.Record.Policy == identity.Hold
	releases := backlog.Releases(ctx, x, t.view.Name)
	hold, holdErr := x.Hold(ctx, []string{t.view.rows[0].LogID}, x.Set()...)
	for _, name := range names {
		if name != reaction.StableMarker {
			t.reaction(name).AwaitsRelease = t.losses != nil || t.copied || holdErr == nil && hold.Applies()
			t.reaction(name).Dropped = releases.Ignores(name)
		}
	}
	for _, p := range x.Set() {
		switches, err := x.Switches(ctx, p)
		holdErr = cmp.Or(holdErr, err)
		for name, r := range t.byName {
			r.Paused = r.Paused || switches[name].Paused
			r.awaitsEffects = r.awaitsEffects || switches[name].ForEffects
		}
	}
	deadErr := t.countDead(ctx)
	openErr := t.countOpen(ctx)
	return cmp.Or(holdErr, deadErr, t.countFailing(ctx), openErr)
}

// tasksShown limits the dead-lettered tasks that a reaction names.
const tasksShown = 5

func (t *tally) countDead(ctx context.Context) error {
	return t.versions[0].EachAside(ctx, func(page []reaction.Aside) bool {
		failures := map[reaction.Task]reaction.Failure{}
		for _, x := range t.versions {
			found, _ := x.Failures(ctx, page) // countFailing reports a table that can't be read
			for task, f := range found {
				if f.At.After(failures[task].At) {
					failures[task] = f
				}
			}
		}
		for _, a := range page {
			r := t.reaction(a.Reaction)
			r.Dead++
			r.failed(a.Task, failures[a.Task])
			if len(r.Tasks) < tasksShown {
				r.addTask(a.Task, failures[a.Task], t.o.LogFlags)
			}
		}
		return true
	})
}

func (t *tally) countFailing(ctx context.Context) error {
	all, err := backlog.FindFailing(ctx, t.versions, func(task reaction.Task) bool {
		settled, known := t.settled[task.Lane]
		return !known || task.ID > settled
	})
	for _, f := range all {
		r := t.reaction(f.Last.Reaction)
		r.Failing = f.Tasks
		r.attempts = f.Attempts()
		r.lasts = f.Lasts(t.o.now())
		r.failed(f.Last, f.Failure)
	}
	return err
}

// countOpen does nothing without the log. The service's view says so.
func (t *tally) countOpen(ctx context.Context) error {
	if t.view.Behind == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.o.Timeout/3) // so that the failing ones are still counted
	defer cancel()
	lanes, err := t.history.of(t.view).tasks.Count(ctx, t.o.Client, t.versions[0])
	t.settled = map[reaction.Lane]waltz.ID{}
	for i := range lanes {
		l := &lanes[i]
		t.settled[l.Lane] = l.Settled
		r := t.reaction(l.Reaction)
		r.Open = new(l.Open + *cmp.Or(r.Open, new(0)))
		r.More = r.More || l.More
	}
	if err != nil {
		return err
	}
	err = t.judgeLanes(ctx, lanes)
	t.noteSubscriptions(lanes)
	return err
}

func reactionsPart(seen []sourceResult) Part {
	var findings []Finding
	var all []Reaction
	var databases, unread, reactions, open, failing, dead, overdue int
	openKnown, more := true, ""
	for _, r := range seen {
		if r.DB == "" {
			continue
		}
		databases++
		if r.inspection.err != nil {
			unread++
			continue
		}
		findings = appendOnce(findings, r.inspection.value.ReactionFindings)
		all = append(all, r.inspection.value.Reactions...)
	}

	for _, one := range oncePerReaction(all) {
		findings = append(findings, within("reaction "+one.Service+"/"+one.Name, one.Findings)...)
		reactions++
		if one.Subscription && one.Dropped { // each refill leaves one behind, and its events are no backlog
			continue
		}
		open += *cmp.Or(one.Open, new(0))
		failing += one.Failing
		dead += one.Dead
		openKnown = openKnown && one.Open != nil
		if one.Unattended > 0 && !one.Dropped {
			overdue++
		}
		if one.More {
			more = "at least "
		}
	}

	switch {
	case databases == 0:
		return notGiven(PartReactions, "--db")
	case reactions+unread+len(findings) == 0:
		return absentPart(PartReactions, "none: the given services have no reactions")
	}
	summary := counted(reactions, "reaction") + ": "
	if openKnown {
		summary += fmt.Sprintf("%s%d open, ", more, open)
	}
	summary += fmt.Sprintf("%d failing, %d dead", failing, dead)
	if overdue > 0 {
		summary += "; " + counted(overdue, "reaction") + " overdue"
	}
	if reactions == 0 {
		summary = "not checked"
	}
	p := newPart(PartReactions, summary, findings)
	if unread > 0 {
		p.Summary += "; " + counted(unread, "database") + " not read"
	}
	if (unread > 0 || !openKnown) && p.Level == OK { // the views have the finding
		p.Level = Unknown
	}
	return p
}
