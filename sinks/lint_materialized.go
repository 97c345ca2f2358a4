package sinks

import (
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/file"
)

// checkMaterialized reports what can't be kept, and what is slow. If the file names no database, it is enough
// that one kind can keep the views.
func (s *Sink) checkMaterialized(l *mistake.List) {
	dialects := []sqldialect.Dialect{sqldialect.MySQL, sqldialect.SQLite, sqldialect.PostgreSQL}
	if d, err := dialectOf(s.options.DB); err == nil {
		dialects = []sqldialect.Dialect{d}
	}
	i := slices.IndexFunc(dialects, func(d sqldialect.Dialect) bool { return s.layout(d, 1).Refusal() == nil })
	layout := s.layout(dialects[(i+len(dialects))%len(dialects)], 1)
	plan, problems := layout.Plan()
	if plan.Clock() != "" && slices.Contains(s.names(), layout.ClockView()) {
		l.Add(s.file.At, "SINK030", "the name %s is needed for the view that shows the clock: choose another one for yours", layout.ClockView())
	}
	for _, p := range problems {
		var at mistake.Place
		if i := slices.IndexFunc(s.file.Derived, func(d file.Derived) bool { return d.View.Value == p.View }); i >= 0 {
			if d := &s.file.Derived[i]; p.At < 0 {
				at = d.Indexes[0].Columns[0].At
			} else if s.compiled != nil {
				at = file.PlaceInSQL(s.text, d.SQL, s.compiled.Original(p.View, p.At))
			} else {
				at = file.PlaceInSQL(s.text, d.SQL, p.At)
			}
		}
		if p.Warning {
			l.Warn(at, "SINK061", "%s", p.Text)
		} else {
			l.Add(at, "SINK060", "%s", p.Text)
		}
	}
}
