package binding

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
	"github.com/waltz-log/waltz/sinks/internal/translate"
)

// Bind returns the mirrors that the file needs of a source. The error is a [mistake.Error].
func (f *File) Bind(c *capture.Catalog) (*Binding, error) {
	l := f.Mistakes()
	b := &Binding{Sink: f.file.Sink.Value, Database: c.Database, Names: c.Names, Objects: c.Objects}
	b.Views = slices.DeleteFunc(slices.Clone(c.Tables), func(t capture.Table) bool { return !t.Identity.View })
	for _, q := range f.queries {
		if q.invalid != nil {
			b.Invalid = append(b.Invalid, *q.invalid)
		}
	}
	for table, u := range f.uses(f.resolve(c, l), l) {
		m := Mirror{Name: mirrorName(b.Sink, table.TableName), Table: *table, Columns: slices.Clone(table.Key)}
		for _, column := range table.Columns {
			if _, used := u.columns[column.Number]; used && !slices.Contains(table.Key, column.Number) {
				m.Columns = append(m.Columns, column.Number)
			}
		}
		if len(table.Key) == 0 {
			l.Add(u.at, CodeRefused, "table %s has no key, so its changes can't be mirrored: give it a primary key", table.TableName)
		}
		b.Mirrors = append(b.Mirrors, m)
	}
	if err := l.Err(); err != nil {
		return nil, err
	}
	slices.SortFunc(b.Mirrors, func(x, y Mirror) int { return strings.Compare(x.Name, y.Name) })
	return b, nil
}

// CheckMissing returns a [mistake.Error] if the file names tables that the source lacks. missing has the
// message for each of those.
func (f *File) CheckMissing(missing map[capture.TableName]string) error {
	l := f.Mistakes()
	for i, result := range f.resolve(nil, l) {
		for _, t := range result.Tables {
			text := missing[t.Written]
			if text == "" {
				continue
			}
			later := func(q query) bool { return capture.TableName{Name: q.view} == t.Written }
			if slices.ContainsFunc(f.queries[i+1:], later) {
				text += ". A view reads only the views before it"
			}
			l.Add(f.place(i, t.At), CodeSelect, "%s", text)
		}
	}
	return l.Err()
}

// CheckCaptured returns a [mistake.Error] if the file uses columns that the catalog of a manifest describes,
// but that the log does not have.
func (f *File) CheckCaptured(c *capture.Catalog, remedy string) error {
	l := f.Mistakes()
	for table, u := range f.uses(f.resolve(c, l), l) {
		if table.ID == 0 && len(u.columns) == 0 {
			l.Add(u.at, CodeRefused, "table %s is not captured: %s", table.TableName, remedy)
		}
		for number, at := range u.columns {
			if column := table.Numbered(number); column.Since == 0 {
				l.Add(at, CodeRefused, "column %q of table %s is not captured: %s", column.Name, table.TableName, remedy)
			}
		}
	}
	return l.Err()
}

// Sink is a file that is compiled with a binding.
type Sink struct {
	Rules *rules.Sink
	// Mirrors are in the order of the binding, and of the tables in Rules.
	Mirrors []Compiled
	// Selects describes the views for [sourcetypes.Target.Check].
	Selects sourcetypes.Views
	// Functions has the digests of the application's functions that the SELECTs call.
	Functions map[capture.TableName]string
	// Renamed describes the names in the file that the source no longer has.
	Renamed []string
	// Warnings has the problems of the SELECTs.
	Warnings *mistake.List

	file      *File
	places    map[string]use               // by mirror
	rewritten map[string]resolve.Rewritten // by view
}

// Compile returns a version of the sink for a kind of database. unbound is what package rules makes of the
// file. The binding may have more than the file needs. If it has less, the error wraps [ErrOutdated].
// Otherwise it is a [mistake.Error].
func (f *File) Compile(unbound *rules.Sink, b *Binding, version int, d sqldialect.Dialect) (*Sink, error) {
	f = f.With(b.Invalid)
	l := f.Mistakes()
	results := f.resolve(b.catalog(), l)
	uses := f.uses(results, l)
	if all := l.All(); len(all) > 0 {
		return nil, fmt.Errorf("%s:%d: %w", f.path, all[0].Line, ErrOutdated)
	}
	s := &Sink{file: f, places: map[string]use{}, rewritten: map[string]resolve.Rewritten{}}
	for table, u := range uses {
		m := &b.Mirrors[slices.IndexFunc(b.Mirrors, func(m Mirror) bool { return m.Table.TableName == table.TableName })]
		for number, at := range u.columns {
			if !slices.Contains(m.Columns, number) {
				return nil, fmt.Errorf("%s:%d: %w", f.path, at.Line, ErrOutdated)
			}
		}
		s.places[m.Name] = u
		checkTypes(sourcetypes.Target{Dialect: d, Sink: b.Sink}, m, u, l)
	}
	f.checkNames(b, l)
	compiled := *unbound
	compiled.Version = version
	s.Rules = &compiled
	s.Warnings = l
	if d == sqldialect.PostgreSQL {
		s.Functions = map[capture.TableName]string{}
		compiled.Objects = ivm.Objects{Functions: map[string]ivm.Function{}, Remedy: sourcetypes.Remedy}
	}
	s.rewrite(b, results, d, l)
	if err := l.Err(); err != nil {
		return nil, err
	}
	var err error
	if s.Mirrors, err = b.Compiled(d); err != nil {
		return nil, err
	}
	for _, m := range s.Mirrors {
		compiled.Views = append(compiled.Views, m.View)
	}
	s.protectReaders(b, results)
	return s, nil
}

// checkTypes reports the columns of a mirror that a target can't store.
func checkTypes(target sourcetypes.Target, m *Mirror, u use, l *mistake.List) {
	for _, column := range m.Sources() {
		if _, err := target.Column(&m.Table, column); err != nil {
			l.Add(cmp.Or(u.columns[column.Number], u.at), CodeRefused, "%s", err)
		}
	}
}

// checkNames reports views that have the name of a mirror.
func (f *File) checkNames(b *Binding, l *mistake.List) {
	for _, d := range f.file.Derived {
		if m := b.Mirror(d.View.Value); m != nil {
			l.Add(d.View.At, yamlfile.CodeDuplicate, "the name %s is needed for the mirror of table %s: choose another one", m.Name, m.Table.TableName)
		}
	}
}

// rewrite makes the views and the checks read the mirrors.
func (s *Sink) rewrite(b *Binding, results []*resolve.Result, d sqldialect.Dialect, l *mistake.List) {
	s.Selects.Database = b.Database
	mirrors := map[capture.TableName]resolve.Mirror{}
	for i := range b.Mirrors {
		m := &b.Mirrors[i]
		named := resolve.Mirror{Name: m.Name, Numbers: m.Columns}
		described := sourcetypes.Mirror{Name: m.Name, Table: &m.Table}
		for _, source := range m.Sources() {
			name := ColumnName(source.Name)
			named.Columns = append(named.Columns, name)
			described.Columns = append(described.Columns, sourcetypes.MirrorColumn{Name: name, Source: source})
		}
		mirrors[m.Table.TableName] = named
		s.Selects.Mirrors = append(s.Selects.Mirrors, described)
	}
	views := slices.Clone(s.Rules.Derived)
	checks := slices.Clone(s.Rules.Verify)
	translated := translate.Queries(d, &b.Database, results)
	for i, result := range results {
		if invalid := s.file.queries[i].invalid; invalid != nil {
			if i < len(views) {
				views[i] = rules.Derived{Name: invalid.View, SQL: invalid.SQL}
			} else {
				checks[i-len(views)].SQL = invalid.SQL
			}
			continue
		}
		for _, p := range result.Renamed {
			s.Renamed = append(s.Renamed, fmt.Sprintf("%s:%d: %s", s.file.path, s.file.place(i, p.At).Line, p.Text))
		}
		var objects []*capture.Object
		if d == sqldialect.PostgreSQL {
			objects, translated[i].Edits = s.useObjects(i, result)
		}
		rewritten, problems := result.Rewrite(d, mirrors, translated[i].Edits...)
		if !s.refuses(l, i, translated[i].Problems) {
			s.file.report(l, i, problems)
		}
		if i >= len(views) {
			checks[i-len(views)].SQL = rewritten.SQL
			continue
		}
		v := &views[i]
		if result.Bound || len(result.Renamed) > 0 {
			v.SQL = forSource(result)
		}
		s.Selects.Selects = append(s.Selects.Selects, sourcetypes.Select{View: v.Name, Original: v.SQL, Rewritten: rewritten.SQL, Materialized: v.Materialized, Objects: objects})
		s.rewritten[v.Name] = rewritten
		v.SQL = rewritten.SQL
	}
	s.Rules.Derived = views
	s.Rules.Verify = checks
}

// refuses reports the problems of a query's translation, and whether one of them is more than a warning.
func (s *Sink) refuses(l *mistake.List, query int, problems []translate.Problem) (refused bool) {
	for _, p := range problems {
		if at := s.file.place(query, p.At); p.Refused {
			l.Add(at, CodeDiffers, "%s", p.Text)
			refused = true
		} else {
			l.Warn(at, CodeDiffers, "%s", p.Text)
		}
	}
	return refused
}

// MirrorPlace returns where the file first names the table of a mirror.
func (s *Sink) MirrorPlace(mirror string) mistake.Place {
	return cmp.Or(s.places[mirror].at, s.file.file.Source.At)
}

// Place returns where a problem is in the file.
func (s *Sink) Place(p sourcetypes.Problem) mistake.Place {
	u := s.places[p.Mirror]
	return cmp.Or(u.columns[p.Column], u.at, s.file.Place(p.View, p.Offset))
}

// Original returns the offset in a view's SELECT in the file, for one in its SELECT in Rules.
func (s *Sink) Original(view string, at int) int { return s.rewritten[view].Original(at) }
