package viewread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/ops/viewread/infer"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// surveyEvery is how often a reader that is in use looks for the active version of a service. Each version has
// a place of its own, so no snapshot can tell. Meanwhile, the one before has old rows, but exact marks.
const surveyEvery = 2 * time.Second

// service finds the active version of a service. It implements [owner].
type service struct {
	Source
	turn   chan struct{} // has a value while somebody surveys
	active atomic.Pointer[serviceVersion]
	known  atomic.Pointer[catalog]
}

func (v *service) forget() {
	v.active.Store(nil)
	v.known.Store(nil)
}

func (v *service) find(ctx context.Context) (site, error) {
	last := v.active.Load()
	if last != nil && (time.Since(last.found) < surveyEvery || len(v.turn) > 0) {
		return last, nil
	}
	select {
	case v.turn <- struct{}{}:
		defer func() { <-v.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if now := v.active.Load(); now != nil && now != last {
		return now, nil
	}
	survey, err := servicedb.Find(ctx, v.DB)
	if errors.Is(err, viewdb.ErrMissing) {
		return nil, v.noVersion()
	}
	if err != nil {
		return nil, err
	}
	for _, version := range survey.Of(v.Name) {
		if version.Serving && version.Place.Address != "" {
			found := &serviceVersion{v, version, time.Now()}
			v.active.Store(found)
			return found, nil
		}
	}
	v.forget()
	if len(survey.Skipped) > 0 {
		return nil, fmt.Errorf("look for the service %s: %s", v.Name, survey.Skipped[0])
	}
	return nil, v.noVersion()
}

// serviceVersion implements [site].
type serviceVersion struct {
	service *service
	servicedb.Version
	found time.Time
}

func (v *serviceVersion) address() string { return v.Place.Address }

func (v *serviceVersion) pulse(ctx context.Context, state viewstate.Store) (string, error) {
	pulse, err := state.ServicePulse(ctx, v.Service)
	return fmt.Sprint(v.Summary.Version, " ", pulse), err
}

func (v *serviceVersion) look(ctx context.Context, s snapshot) (*head, error) {
	var marks viewstate.ReportsSummary
	var reports map[string]string
	var err error
	if state := s.quickState().Reports(v.Service); slices.Contains(v.Steps, sqlcatalog.Relation{Name: state.MarksTable}) {
		if marks, err = state.Summary(ctx); err != nil {
			return nil, err
		}
		if reports, err = state.Views(ctx); err != nil {
			return nil, err
		}
	}
	stamp := marks.Stamp
	c := v.service.known.Load()
	if identity := fmt.Sprintln(v.Summary.Version, v.Relations, v.Declared, stamp, reports); c == nil || c.identity != identity {
		c = &catalog{identity: identity, version: v.Summary.Version, declared: &v.Declared, entries: map[string]*entry{}}
		if err := v.load(ctx, s, c, stamp, reports); err != nil {
			return nil, err
		}
		v.service.known.Store(c)
	}
	stamped, err := s.quickState().StampedMarks(ctx, viewstate.Service(v.Service))
	if err != nil {
		return nil, err
	}
	h, err := readHead(ctx, s, v.service.Source, c, stamped)
	if errors.Is(err, ErrNoVersion) { // it was dropped, and another one may be active
		return nil, errReplaced
	}
	if err != nil {
		return nil, err
	}
	h.outdated = marks.Outdated > 0
	return h, nil
}

// load fills the catalog of a version.
func (v *serviceVersion) load(ctx context.Context, s snapshot, c *catalog, stamp string, reports map[string]string) error {
	if err := c.loadPlan(ctx, s, viewstate.ReportsPrefix(v.Service), stamp); err != nil {
		return err
	}
	for _, r := range v.Relations {
		if _, is := reports[r.Name]; !is {
			c.entries[r.Name] = v.relation(r, c.declaredColumns("", r.Name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		definition, err := s.schema().Definition(ctx, name)
		if err != nil {
			return err
		}
		query := ivm.ParseSelect(s.dialect, c.store.Prefix, definition)
		step := query.Step
		if step == "" {
			why := "its SQL view is being replaced"
			if reports[name] != "" {
				why = "its SQL view is missing, or the user of the database lacks the privilege SHOW VIEW"
			}
			c.entries[name] = &entry{name: name, kind: Materialized, missing: why}
			continue
		}
		kept := c.plan.Step(step)
		if outputs, _ := c.plan.View(name).ParseChanges(s.dialect, step); outputs != nil {
			query.Outputs = outputs // as the compiler has written them
		}
		e := c.materialized(name, query)
		if kept != nil && !slices.Contains(kept.Results, step) { // no batch would mark it as broken
			e.missing = cmp.Or(e.missing, "it is being filled")
		}
		c.entries[name] = e
	}
	return nil
}

// relation returns the entry for a table of the service, or for an SQL view of its own statements.
func (v *serviceVersion) relation(relation sqlcatalog.Relation, declared []infer.Column) *entry {
	e := &entry{name: relation.Name, kind: Table, private: true, tables: []string{relation.Name}, ownSQL: len(declared) == 0}
	if relation.View {
		e.kind, e.outside = Derived, "is a view of the service's own SQL"
	}
	e.describe = func(ctx context.Context, s snapshot) (_ *keyset.Relation, err error) {
		r := &keyset.Relation{From: s.dialect.Quote(relation.Name) + " AS " + alias, Computed: relation.View}
		if r.Fields, err = probeAll(ctx, s, r.From); err != nil || relation.View {
			return r, err
		}
		refine(r.Fields, declared)
		return r, addTable(ctx, s, r, relation.Name, "")
	}
	return e
}
