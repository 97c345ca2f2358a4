package binding

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// Codes of mistakes.
const (
	CodeKey     = "SINK070" // a key that a captured source can't have
	CodeSelect  = "SINK071" // the syntax of a SELECT, or a name in it
	CodeRefused = "SINK072" // a table or a column that can't be captured or mirrored
	CodeDiffers = "SINK073" // a SELECT that would have another result in the target
)

// Recapture is the remedy if a shared capture lacks a table or a column.
const Recapture = "restart waltz log capture with this file among its arguments"

// File is a sink file whose source is captured. It does not change, so several goroutines may use it.
type File struct {
	file    *file.File
	path    string
	text    []byte
	queries []query // the views, and then the checks
}

// query is the SELECT of a view or a check.
type query struct {
	view    string // "" for a check
	sql     yamlfile.Text
	parsed  *resolve.Query // nil if it is wrong
	digest  string
	invalid *Invalid // nil unless [File.With] has set it
}

// trimmed returns SQL as it is parsed. Offsets count from its beginning.
func trimmed(sql yamlfile.Text) string { return strings.TrimRight(strings.TrimSpace(sql.Value), ";") }

// Read checks what can be checked without a catalog. What is wrong is added to l, and then the result can't be used.
func Read(decoded *file.File, path string, text []byte, l *mistake.List) *File {
	f := &File{file: decoded, path: path, text: text}
	checkKeys(decoded, l)
	for _, d := range decoded.Derived {
		options := []any{d.Materialized.Value}
		for _, index := range d.Indexes {
			options = append(options, index.Names())
		}
		f.add(query{view: d.View.Value, sql: d.SQL}, options)
	}
	for _, v := range decoded.Verify {
		f.add(query{sql: v.SQL}, v.Name.Value)
	}
	for i := range f.queries {
		q := &f.queries[i]
		if q.sql.At.Line == 0 { // it is reported as missing
			continue
		}
		var problems []resolve.Problem
		q.parsed, problems = resolve.Parse(trimmed(q.sql))
		f.report(l, i, problems)
	}
	f.resolve(nil, l)
	if l.Err() == nil && len(f.Tables()) == 0 {
		l.Add(decoded.At, yamlfile.CodeMissing, "the file needs the key \"derived\", with a view whose SELECT reads a table of the source")
	}
	return f
}

// Mistakes returns an empty list for the file.
func (f *File) Mistakes() *mistake.List { return mistake.In(f.path, f.text) }

// place returns where an offset of a query is in the file.
func (f *File) place(query, at int) mistake.Place {
	return file.PlaceInSQL(f.text, f.queries[query].sql, at)
}

// Place returns where an offset in the SELECT of a view is in the file. A negative one means the whole SELECT.
func (f *File) Place(view string, at int) mistake.Place {
	i := slices.IndexFunc(f.queries, func(q query) bool { return q.view == view })
	if view == "" || i < 0 {
		return f.file.Source.At
	}
	return f.place(i, max(at, 0))
}

func (f *File) report(l *mistake.List, query int, problems []resolve.Problem) {
	if f.queries[query].invalid != nil {
		return
	}
	for _, p := range problems {
		l.Add(f.place(query, p.At), CodeSelect, "%s", p.Text)
	}
}

// resolve returns the result of each query; nil if it could not be parsed. c may be nil.
func (f *File) resolve(c *capture.Catalog, l *mistake.List) []*resolve.Result {
	results := make([]*resolve.Result, len(f.queries))
	env := resolve.Environment{Catalog: c}
	if f.file.Source.Capture.Value != "" {
		env.Missing = "check its spelling and its schema, and " + Recapture
	}
	for i, q := range f.queries {
		env.Later = nil
		for _, later := range f.queries[i+1:] {
			env.Later = append(env.Later, later.view)
		}
		if q.parsed != nil {
			results[i] = f.resolveBound(q, env)
			f.report(l, i, results[i].Problems)
			if q.view != "" {
				f.report(l, i, results[i].Duplicates())
			}
		}
		if q.view != "" {
			env.Views = append(env.Views, resolve.View{Name: q.view, Result: results[i], Broken: q.invalid != nil})
		}
	}
	return results
}

// Tables returns the names of the source's tables, as the SELECTs write them.
func (f *File) Tables() []capture.TableName { return Files{f}.Tables() }

// Files are the sinks that one capture serves.
type Files []*File

// Tables returns the names of the source's tables, as the SELECTs write them.
func (files Files) Tables() (names []capture.TableName) {
	for _, f := range files {
		for _, result := range f.resolve(nil, f.Mistakes()) {
			for _, t := range result.Tables {
				names = xslices.AppendNew(names, t.Written)
			}
		}
	}
	return names
}

// Needs returns the tables and columns that the files use. If some are missing or can't be captured, it
// returns the others, and an error with the places.
// A view that has fitted before is no error, if its sink continues without it.
func (files Files) Needs(c *capture.Catalog) ([]capture.Need, error) {
	used := map[*capture.Table]map[int]bool{}
	var problems []error
	for _, f := range files {
		l := f.Mistakes()
		for table, u := range f.uses(f.resolve(c, l), l) {
			if used[table] == nil {
				used[table] = map[int]bool{}
			}
			for number := range u.columns {
				used[table][number] = true
			}
		}
		stops := func(m mistake.Mistake) bool {
			_, fitted := c.Names[f.Blame(m).Digest]
			return !fitted || !f.Isolates()
		}
		if slices.ContainsFunc(l.All(), stops) {
			problems = append(problems, l.Err())
		}
	}
	var needs []capture.Need
	for _, table := range slices.SortedFunc(maps.Keys(used), byName) {
		need := capture.Need{Table: table.TableName}
		for _, column := range table.Columns {
			if used[table][column.Number] {
				need.Columns = append(need.Columns, column.Name)
			}
		}
		needs = append(needs, need)
	}
	return needs, errors.Join(problems...)
}

func byName(a, b *capture.Table) int {
	return slices.Compare([]string{a.Schema, a.Name}, []string{b.Schema, b.Name})
}

// use says where a file first names a table and each of its columns.
type use struct {
	at      mistake.Place
	columns map[int]mistake.Place // by number
}

// uses returns what the results use and can be captured. It reports the rest. An invalid view uses only
// what the log still has.
func (f *File) uses(results []*resolve.Result, l *mistake.List) map[*capture.Table]use {
	all := map[*capture.Table]use{}
	for i, result := range results {
		invalid := f.queries[i].invalid
		for _, t := range result.Tables {
			if t.Found == nil || invalid != nil && (invalid.Unmirrored || t.Found.ID == 0) {
				continue
			}
			if t.Found.Refusal != "" {
				l.Add(f.place(i, t.At), CodeRefused, "%s", t.Found.Refusal)
				continue
			}
			if _, known := all[t.Found]; !known {
				all[t.Found] = use{at: f.place(i, t.At), columns: map[int]mistake.Place{}}
			}
			columns := all[t.Found].columns
			for number, at := range t.Used {
				c := t.Found.Numbered(number)
				if invalid != nil && c.Since == 0 {
					continue
				}
				if c.Refusal != "" {
					l.Add(f.place(i, at), CodeRefused, "%s", c.Refusal)
				} else if _, known := columns[number]; !known {
					columns[number] = f.place(i, at)
				}
			}
		}
	}
	return all
}
