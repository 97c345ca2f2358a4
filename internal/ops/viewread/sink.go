package viewread

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/ops/viewread/infer"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// sink finds the active version of a sink. It implements [owner] and [site].
type sink struct {
	Source
	known atomic.Pointer[catalog]
}

func (k *sink) find(context.Context) (site, error) { return k, nil }
func (k *sink) address() string                    { return k.DB }
func (k *sink) forget()                            { k.known.Store(nil) }

func (k *sink) pulse(ctx context.Context, state viewstate.Store) (string, error) {
	return state.SinkPulse(ctx, k.Name)
}

func (k *sink) look(ctx context.Context, s snapshot) (*head, error) {
	c := k.known.Load()
	if c == nil {
		if exists, err := s.schema().Exists(ctx, viewstate.SinksTable); err != nil {
			return nil, err
		} else if !exists {
			return nil, k.noRegistry(ctx, s)
		}
		if shown, err := s.state().Shown(ctx, k.Name); err != nil || shown.Version == 0 { // the table of marks may be missing
			return nil, cmp.Or(err, k.noVersion())
		}
	}
	shown, marks, err := s.quickState().ShownMarks(ctx, k.Name)
	if err != nil {
		return nil, err
	}
	if shown.Version == 0 {
		return nil, k.noVersion()
	}
	view := viewstate.View{Name: k.Name, Version: shown.Version}
	if identity := fmt.Sprintln(shown.Version, shown.Stamp, shown.Created, shown.ShownAt); c == nil || c.identity != identity {
		c = &catalog{identity: identity, version: shown.Version, fingerprint: shown.Fingerprint, entries: map[string]*entry{}}
		if err := k.load(ctx, s, c, view, shown.Stamp); err != nil {
			return nil, err
		}
		k.known.Store(c)
	}
	h, err := readHead(ctx, s, k.Source, c, marks)
	if err == nil && c.captured && !shown.Paused {
		err = k.readCapture(ctx, s, h)
	}
	switch {
	case err != nil:
		return nil, err
	case shown.Paused:
		h.halted = "the sink is paused: waltz sink resume lets it continue"
	case h.stuck: // the problem itself may have addresses, and the SQL of other views
		h.halted = "a problem has stopped the sink, and until it is corrected these rows don't change: waltz sink status shows it"
	case shown.Superseded && k.Captured:
		h.halted = "the sink is making a new version of its views, and until then these rows don't change"
	}
	return h, nil
}

// readCapture adds what a captured sink has reported.
func (k *sink) readCapture(ctx context.Context, s snapshot, h *head) error {
	state, err := s.quickState().CaptureState(ctx, k.Name)
	h.stuck = state.Stopped
	switch {
	case state.Silent:
		h.whole.Stale = "it is not running, or is too busy to say so"
	case state.CapturerFails:
		h.whole.Stale = "its capturer has a problem"
	}
	return err
}

// noRegistry explains why the database seems to have no sinks.
func (k *sink) noRegistry(ctx context.Context, s snapshot) error {
	grant, err := s.schema().MissingUsage(ctx, viewstate.SinksTable)
	switch {
	case err != nil:
		return err
	case grant != "":
		return fmt.Errorf("the database user may not use the schema of %s: its owner must run %s", k.title(), grant)
	}
	return k.noVersion()
}

// load fills the catalog of a version.
func (k *sink) load(ctx context.Context, s snapshot, c *catalog, view viewstate.View, stamp string) error {
	published, err := s.state().Publication(ctx, view)
	if err != nil {
		return err
	}
	if !k.Captured { // its copy has all that came before
		c.start = published.Start
	} else if c.captured, err = s.schema().Exists(ctx, viewstate.CaptureTable(k.Name)); err != nil {
		return err
	}
	if published.Kept.Steps != 0 && s.dialect == sqldialect.MySQL {
		if err := sqltable.First(ctx, sqltable.Standard(s.tx), viewstate.FailWhileBehind(view), new(any)); err != nil {
			return fmt.Errorf("check that waltz sink run has finished version %d: %w", view.Version, err)
		}
	}
	if err := c.loadPlan(ctx, s, viewstate.SinkPrefix(view), stamp); err != nil {
		return err
	}
	c.store.Shared = published.Kept.StepPrefix(view)
	schema, err := s.schema().Schema(ctx)
	if err != nil {
		return err
	}
	views := plain.Created(published.Show)
	c.sink = k.Name
	c.declared = viewstate.StoredDeclarations(published.Show)
	if c.declared == nil && k.File != nil {
		c.declared = k.File.SavedDeclarations()
	}
	c.declared = cmp.Or(c.declared, k.Declared, &viewstate.Declarations{})
	clock := ""
	c.checks = map[string]unstorable.Check{}
	for i, v := range views {
		views[i].SQL, c.checks[v.Name] = unstorable.Parse(v.SQL)
	}
	for i, v := range views {
		switch query := ivm.ParseSelect(s.dialect, published.Kept.StepPrefix(view), v.SQL); {
		case slices.Contains(published.Tables, v.Name):
			c.entries[v.Name] = k.table(v, published.Kept.Table(v.Name, view.Version), c.declaredColumns("", v.Name))
		case query.Step != "":
			c.entries[v.Name] = c.materialized(v.Name, query)
		case c.plan.Clock() != "" && v.SQL == c.store.SelectClock(c.plan):
			clock = v.Name
			c.entries[clock] = &entry{clock: true}
		default:
			c.entries[v.Name] = c.derived(v, views[:i], schema)
			if upkeep.WhyInvalid(s.dialect, v) != "" { // the reason names tables that the caller may not know
				c.entries[v.Name].missing = "its SELECT no longer fits the source: waltz sink status says why"
			}
		}
	}
	delete(c.entries, clock) // it was only there for the views that read it
	return nil
}

// table returns the entry for a table. v is its SQL view.
func (k *sink) table(v plain.View, table string, declared []infer.Column) *entry {
	// They may be those of another version, and the database tells decimals itself.
	declared = slices.DeleteFunc(declared, func(c infer.Column) bool { return c.Origin.Type == keyset.Decimal })
	e := &entry{name: v.Name, kind: Table, private: k.Captured, tables: []string{table}}
	e.describe = func(ctx context.Context, s snapshot) (*keyset.Relation, error) {
		d := s.dialect
		r := &keyset.Relation{From: d.Quote(table) + " AS " + alias}
		query := plain.ParseTableSelect(d, v.SQL)
		if query.GroupBy != "" {
			counted := query
			counted.Outputs = append(slices.Clone(query.Outputs), "count(*) AS waltz_rows")
			r.From = fmt.Sprintf("(%s) AS %s", counted, alias)
			r.Merged = alias + ".waltz_rows"
		}
		list := make([]string, len(query.Outputs))
		for i := range list {
			list[i] = alias + "." + query.Column(i)
		}
		var err error
		if r.Fields, err = keyset.Probe(ctx, s.tx, d, strings.Join(list, ", "), r.From); err != nil {
			return nil, err
		}
		refine(r.Fields, declared)
		for i := range r.Fields {
			f := &r.Fields[i]
			f.SQL = columnSQL(d, f.Name)
			if query.Converts(d, i) { // SQL readers get it as a float
				f.Refine(keyset.Decimal)
			}
		}
		return r, addTable(ctx, s, r, table, viewstate.PartitionColumn)
	}
	return e
}
