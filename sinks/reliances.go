package sinks

import (
	"context"
	"log/slog"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/reliance"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// wrongResults are the codes of the warnings that say that a result may be wrong, and not only slow or refused.
var wrongResults = []string{"SINK012", "SINK024", "SINK025", "SINK027", "SINK063"}

// Differences returns warnings where a materialized view would differ from what its SELECT gives a reader of the
// sink's database, because of that database's time zone or collation. The error is [Mistakes] if Run would refuse a
// view for such a reason. Nothing is changed. For a captured sink, see [Sink.Check].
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

	var failing []ivm.Reliance
	var versions []registry.Version
	err = s.db.withRegistry(func(r *registry.Registry) error {
		if failing, err = reliance.Failing(ctx, r.DB, d, plan); err != nil {
			return err
		}
		versions, err = r.Versions(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}

	l := linter{spec: s, list: mistake.In(s.path, s.text)}
	for _, r := range failing {
		if at := l.placeInView(r.View, r.At); r.Null && !s.hasServed(versions, r.Report) {
			l.list.Add(at, "SINK091", "%s", r.Text)
		} else {
			l.list.Warn(at, "SINK090", "%s", r.Text)
		}
	}
	return xslices.AppendNew(nil, l.list.All()...), l.list.Err() // several reports may read one place
}

// hasServed reports whether a version in the database has a view as the file writes it.
func (s *spec) hasServed(versions []registry.Version, name string) bool {
	written := s.rules.Declared.Views
	i := slices.IndexFunc(written, func(v plain.View) bool { return v.Name == name })
	return slices.ContainsFunc(versions, func(v registry.Version) bool { return v.Sink == s.rules.Name && v.Declares(written[i]) })
}

// checkResults logs, once for each loaded file, the warnings that a result may be wrong. It refuses a new view
// that would have nulls instead of its times.
func (s *spec) checkResults(ctx context.Context, logger *slog.Logger) error {
	if s.live.resultsChecked.Load() {
		return nil
	}
	found, err := s.differences(ctx)
	if err != nil {
		return err
	}
	s.live.resultsChecked.Store(true)

	own := slices.DeleteFunc(slices.Clone(s.warnings), func(m Mistake) bool { return !slices.Contains(wrongResults, m.Code) })
	for _, m := range append(own, found...) {
		s.db.logger(logger).Warn(m.Text, "sink", s.rules.Name, "code", m.Code, "line", m.Line)
	}
	return nil
}
