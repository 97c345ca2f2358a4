// Package tasks lists, retries, discards and dead-letters the tasks of reactions for an operator. It reads
// the databases of services, and changes a task only by appending records to the log.
package tasks

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Options select tasks. All functions are required.
type Options struct {
	Reaction  string   // "" for all
	Partition int      // of the cause; negative for all
	ID        waltz.ID // of the cause; waltz.None for all
	// Subject is "" for all. Otherwise only the tasks that [Set.Match] or [Set.MatchDead] has found are selected.
	Subject string

	// LogID returns the ID of the log that the operator has named, or "". It is called only if the versions
	// of a service follow different logs.
	LogID func() (string, error)
	Limit servicedb.Limit
	Notes io.Writer // gets a line for each service or version that is skipped
}

// Set is the selected tasks of the services of a database. Use [With] to get one.
type Set struct {
	o         Options
	logs      map[string]string             // the ID of each service's log
	versions  map[string][]viewdb.DB        // the databases of each service, the one with the most transactions first
	adoptions map[string]reaction.Adoptions // by service

	seenThrough map[string]string // see [Set.SeeThrough]

	sources map[[2]string]subjectSource // by service and reaction
	matched map[reaction.Task]bool      // have Options.Subject
	unknown []Unknown
}

// With opens the databases of the services among some rows, calls do, and closes them. letters may be closed.
func With(ctx context.Context, letters *servicedb.Letters, rows []driver.Row, o Options, do func(*Set) error) error {
	places, err := oneLogEach(o, taskPlaces(letters, rows))
	if err != nil {
		return err
	}
	t := &Set{o: o, logs: map[string]string{}, versions: map[string][]viewdb.DB{}}
	t.sources = map[[2]string]subjectSource{}
	t.matched = map[reaction.Task]bool{}
	t.adoptions = map[string]reaction.Adoptions{}
	return t.open(ctx, places, do)
}

// Services returns the names of the services, sorted.
func (t *Set) Services() []string { return slices.Sorted(maps.Keys(t.logs)) }

// open opens the databases of some places, and calls do.
func (t *Set) open(ctx context.Context, places []*taskPlace, do func(*Set) error) error {
	if len(places) == 0 {
		return do(t)
	}
	p := places[0]
	return viewdb.With(p.address, func(db viewdb.DB) error {
		t.logs[p.service] = cmp.Or(t.logs[p.service], p.logID)
		t.versions[p.service] = append(t.versions[p.service], db)

		x, err := t.index(ctx, p.service)
		if err == nil {
			t.adoptions[p.service], err = x.Adoptions(ctx, x.Set().First())
		}
		if err != nil {
			return err
		}
		return t.open(ctx, places[1:], do)
	})
}

// ServiceOf returns the service of this database that has a lane. If several have it, an adopter counts.
func (t *Set) ServiceOf(l reaction.Lane) string {
	adopted := func(service string) bool { return t.adoptions[service][l.Reaction] == l.Service }
	return cmp.Or(xslices.Find(t.Services(), adopted), l.Service)
}

// Lane returns the lane of a service's reaction.
func (t *Set) Lane(service, name string, p waltz.Partition) reaction.Lane {
	return t.adoptions[service].Lane(service, name, p)
}

// index returns the index of the version of a service that has the most transactions.
func (t *Set) index(ctx context.Context, service string) (*reaction.Index, error) {
	viewer := cmp.Or(t.seenThrough[service], service)
	db := t.versions[viewer][0]
	x, err := reaction.OpenIndex(ctx, sqltable.Standard(db.Pool), db.Dialect, viewer)
	return x.Of(service), err
}

// SeeThrough lets [EffectsWait] find the tasks of a service whose database is not at hand, in the view of one that is.
func (t *Set) SeeThrough(service, viewer string) {
	t.seenThrough = map[string]string{service: viewer}
	t.logs[service] = t.logs[viewer]
}

// KeepFollowers leaves out the services that follow another log, and says so. It fails if none is left.
func (t *Set) KeepFollowers(c *waltz.Client) error {
	for _, service := range t.Services() {
		if t.logs[service] != c.LogID() {
			fmt.Fprintf(t.o.Notes, "leaving out %s, which follows the log %s\n", service, t.logs[service])
			delete(t.logs, service)
		}
	}
	if len(t.logs) == 0 {
		return fmt.Errorf("no service of this database follows the log %s: check --log, or after a restore start the service first", c.LogID())
	}
	return nil
}

// LastFailure returns the latest failure of a task that any version has stored.
func (t *Set) LastFailure(ctx context.Context, l *reaction.Listed) reaction.Failure {
	last := l.Failure
	for _, db := range t.versions[t.ServiceOf(l.Lane)][1:] {
		found, _ := db.State().Failures(ctx, []string{l.DoneKey()}) // the list is right without it
		if f := found[l.DoneKey()]; f.At.After(last.At) {
			last = f
		}
	}
	return last
}

// selects reports whether the options select a task.
func (t *Set) selects(task reaction.Task) bool {
	return t.inRange(task) && (t.o.Subject == "" || t.matched[task])
}

// inRange is like selects, for any subject.
func (t *Set) inRange(task reaction.Task) bool {
	return (t.o.Reaction == "" || task.Reaction == t.o.Reaction) && (t.o.Partition < 0 || int(task.Partition) == t.o.Partition) && (t.o.ID == waltz.None || task.ID == t.o.ID)
}

// Each calls visit for the dead-lettered tasks, until visit returns false.
func (t *Set) Each(ctx context.Context, visit func(reaction.Listed) bool) error {
	return t.each(ctx, t.selects, visit)
}

func (t *Set) each(ctx context.Context, selects func(reaction.Task) bool, visit func(reaction.Listed) bool) error {
	more := true
	for _, service := range t.Services() {
		db := t.versions[service][0]
		err := reaction.List(ctx, db.Pool, db.Dialect, service, func(l reaction.Listed) bool {
			if t.ServiceOf(l.Lane) == service && selects(l.Task) {
				more = visit(l)
			}
			return more
		})
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// Failing returns the reactions of a service whose tasks have failed, and will be tried again.
func (t *Set) Failing(ctx context.Context, service string) ([]backlog.Failing, error) {
	if exists, err := t.versions[service][0].Catalog().Exists(ctx, viewstate.FailuresTable); err != nil || !exists {
		return nil, err
	}
	var versions []*reaction.Index
	for _, db := range t.versions[service] {
		x, err := reaction.OpenIndex(ctx, sqltable.Standard(db.Pool), db.Dialect, service)
		if err != nil {
			return nil, err
		}
		versions = append(versions, x)
	}
	return backlog.FindFailing(ctx, versions, t.selects)
}
