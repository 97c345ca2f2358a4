package sinks

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/reliance"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// Lint is like [Sink.Warnings], for a log with some partitions. But a place whose result can be wrong is no mere
// warning here, because a new version is refused for it.
func (s *Sink) Lint(partitions int) []Mistake { return s.spec.lint(partitions) }

func (s *spec) lint(partitions int) []Mistake {
	if s.options.Partitions != nil {
		partitions = len(s.options.Partitions)
	}

	all := slices.Clone(s.warnings)
	for i, m := range all {
		harmless := m.Code == codeSharedID && partitions < 2
		if m.WrongResult && !harmless {
			all[i] = asRefusal(m)
		}
	}
	return all
}

func asRefusal(m Mistake) Mistake {
	m.Warning = false
	m.Text += fmt.Sprintf("; if this result is meant, add accept: [%s] to the table or view", m.Code)
	return m
}

// Differences is like [Sink.Lint] for the places where the time zone or the collation of the sink's database makes a
// materialized view differ from its SELECT. Nothing is changed. For a captured sink, see [Sink.Check].
func (s *Sink) Differences(ctx context.Context) ([]Mistake, error) { return s.spec.differences(ctx) }

func (s *spec) differences(ctx context.Context) ([]Mistake, error) {
	d, err := s.db.dialect()
	if err != nil || s.file.Source.Captured() {
		return nil, err
	}
	plan := s.layout(d, 1).ViewPlan()
	if plan == nil || len(plan.Reliances) == 0 {
		return nil, nil
	}

	l := linter{spec: s, list: mistake.In(s.path, s.text)}
	err = s.db.withRegistry(func(r *registry.Registry) error {
		failing, err := reliance.Failing(ctx, r.DB, d, plan)
		for _, one := range failing {
			switch at := l.placeInView(one.View, one.At); {
			case one.Null:
				l.list.Add(at, "SINK091", "%s", one.Text)
			case one.Order:
				l.list.Warn(at, "SINK090", "%s", one.Text)
			default:
				l.list.WarnOfResult(at, "SINK090", "%s", one.Text)
			}
		}
		return err
	})

	all := xslices.AppendNew(nil, s.unaccepted(l.list.All())...) // several reports may read one place
	for i, m := range all {
		if m.WrongResult {
			all[i] = asRefusal(m)
		}
	}
	return all, err
}

// WrongResults returns all that [Sink.Lint] and [Sink.Differences] find, except for the warnings. Tables and views
// that the database has already keep running in spite of these, and waltz status is bad.
func (s *Sink) WrongResults(ctx context.Context, partitions int) ([]Mistake, error) {
	return s.spec.wrongResults(ctx, partitions)
}

func (s *spec) wrongResults(ctx context.Context, partitions int) ([]Mistake, error) {
	differences, err := s.differences(ctx)
	return slices.DeleteFunc(append(s.lint(partitions), differences...), func(m Mistake) bool { return m.Warning }), err
}

// checkResults refuses the tables and views that are new, and whose results can be wrong. It returns the places of
// those that have served. versions are all that the database has.
func (s *spec) checkResults(ctx context.Context, versions []registry.Version, partitions int) (served []Mistake, _ error) {
	all, err := s.wrongResults(ctx, partitions)
	if err != nil {
		return nil, err
	}

	var refused Mistakes
	for _, m := range all {
		if s.hasServed(versions, s.entryOf(m)) {
			served = append(served, m)
		} else {
			refused = append(refused, m)
		}
	}
	if len(refused) > 0 {
		return nil, refused
	}
	return served, nil
}

// entry is a table or an SQL view in the file.
type entry struct {
	at     mistake.Place
	view   string // "" for a table
	accept []yamlfile.Text
}

// entryOf returns the entry that has the place of a mistake.
func (s *spec) entryOf(m Mistake) (found entry) {
	var all []entry
	for _, v := range s.file.Views {
		all = append(all, entry{at: v.At, accept: v.Accept})
	}
	for _, d := range s.file.Derived {
		all = append(all, entry{at: d.At, view: d.View.Value, accept: d.Accept})
	}

	place := mistake.Place{Line: m.Line, Column: m.Column}
	for _, e := range all {
		if found.at.Before(e.at) && !place.Before(e.at) {
			found = e
		}
	}
	return found
}

// unaccepted drops the mistakes whose results the file accepts.
func (s *spec) unaccepted(all []Mistake) []Mistake {
	return slices.DeleteFunc(all, func(m Mistake) bool {
		return m.WrongResult && slices.ContainsFunc(s.entryOf(m).accept, func(code yamlfile.Text) bool { return code.Value == m.Code })
	})
}

// hasServed reports whether the database has a table in the file's version, or a view in any version.
func (s *spec) hasServed(versions []registry.Version, e entry) bool {
	if e.view == "" {
		return s.isAmong(versions)
	}

	names := []string{e.view}
	if reports := s.rules.MaterializedNames(); !slices.Contains(reports, e.view) { // any report may read it
		names = append(names, reports...)
	}
	return slices.ContainsFunc(versions, func(v registry.Version) bool {
		differs := func(view plain.View) bool { return slices.Contains(names, view.Name) && !v.Declares(view) }
		return v.Sink == s.rules.Name && !slices.ContainsFunc(s.rules.Declared.Views, differs)
	})
}

// isAmong reports whether the file's version exists.
func (s *spec) isAmong(versions []registry.Version) bool {
	return slices.ContainsFunc(versions, func(v registry.Version) bool { return v.Sink == s.rules.Name && v.Version == s.rules.Version })
}
