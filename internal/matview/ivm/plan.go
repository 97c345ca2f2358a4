package ivm

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Format is the version of stored plans. It is a part of each step's name, so raising it fills all
// views again.
const Format = 1

// FormatMax is the format of a plan that isolates failures. A release that knows only [Format] stops
// at it, because it would feed the steps of broken views.
const FormatMax = 2

// Compiler is raised when a release gives new steps to views whose SQL has not changed. The plans of
// the first compiler have no such number. A plan without such views keeps its number, and so its stamp.
const Compiler = 3

// Catalog has everything that a view can read.
type Catalog struct {
	Dialect sqldialect.Dialect
	Prefix  string // of the names of steps and indexes
	Schema  string // may stand before the name of a table; "" if it is not known
	Foreign bool   // the SQL may be for another kind of database, so syntax that this one lacks is accepted
	Eager   bool   // expressions that can fail are stored, so that a batch notices that before a reader does
	Typed   bool   // a table may be created again with other types, so those are a part of the names of steps
	Service bool   // the tables are those of a service, not of a sink; this changes only the problems
	Tables  []Table
	Views   []Definition // each reads only tables and the views before it

	Uncorrected bool // views that build JSON get the steps of the second [Compiler]

	Objects
}

// Objects are what the views of a captured sink use of the application's own types and functions.
type Objects struct {
	Enums     []string
	Functions map[string]Function // by schema.name
	// Remedy says what to do about a function that can't be kept. It may be nil.
	Remedy func(function string) string
}

// Function is an immutable function of PostgreSQL that is not built in.
type Function struct {
	Digest    string // of its definition; it is a part of the names of the steps that call it
	Result    string // the name of its type in pg_type, or ""
	Aggregate bool
}

// ClockTable returns the name of the table whose one row has the present time, in the column now.
func (c *Catalog) ClockTable() string { return c.Prefix + "_clock" }

// Table is a table that the batches write.
type Table struct {
	Name    string // in the database
	Label   string // for people
	Columns []Column
	Key     []string // the primary key
	Named   int      // a batch names its rows by so many columns of the key
	Indexes [][]string
}

// KeyTypes returns the types of the columns by which a batch names rows.
func (t *Table) KeyTypes() []schema.Type {
	return mapped(t.Key[:t.Named], func(name string) schema.Type {
		return t.Columns[slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name })].Type
	})
}

// Column is a column of a [Table].
type Column struct {
	Name  string
	Type  schema.Type
	Total bool // a rule keeps a sum or a count in it; this changes only the problems
}

// Definition is a name for a SELECT.
type Definition struct {
	Name, SQL    string
	Materialized bool
	Indexes      [][]string
}

// Problem is something in a view that can't be kept, that is slow, or whose result may differ.
type Problem struct {
	View    string
	At      int // offset in its SQL, in bytes; -1 if it is about its indexes
	Text    string
	Warning bool
	Differs bool // the warning is that the result may differ from that of the SELECT
}

// Plan says how all materialized views of a sink are kept. Its JSON has what a batch needs, and is stored in
// the database.
type Plan struct {
	Format  int                 `json:"format"`
	Reads   map[string][]string `json:"reads"` // by table: the columns that matter
	Steps   []*Step             `json:"steps"` // each comes after those that it reads
	Views   []*View             `json:"views"`
	Indexes []*Index            `json:"-"`

	Reliances []Reliance `json:"-"`

	TickSeconds int `json:"tick_seconds,omitempty"` // how often the clock advances, if a view reads it
	Compiler    int `json:"compiler,omitempty"`     // the earliest one that has made some of its steps; see [Compiler]

	Parents []string `json:"parents,omitempty"` // the tables of which a row can have many join partners

	// KeyTypes has the types of the key of each table, if a batch may not know all tables.
	KeyTypes map[string][]string `json:"key_types,omitempty"`
}

// Step is a stored part of a query.
type Step struct {
	Name    string   `json:"name"`
	Views   []string `json:"views"`
	Results []string `json:"results,omitempty"` // of the views that its failure breaks; if none, the batch fails
	Follows string   `json:"follows,omitempty"` // the stream that has its changes, if it has no table for them
	Feeds   []Feed   `json:"feeds,omitempty"`   // note its changes
	Merge   []SQL    `json:"merge,omitempty"`   // write them
	Clear   SQL      `json:"clear,omitempty"`   // removes them at the end of the batch

	Method string   `json:"-"`
	Cost   string   `json:"-"` // what the time of a batch grows with
	Tables []string `json:"-"`
	Create []string `json:"-"` // these can be run again
	Fill   string   `json:"-"` // "" for a stream
	Index  *Index   `json:"-"` // the one that Create has, or nil; the others are in [Plan.Indexes]

	Assumptions []Assumption `json:"-"` // about the columns of its first table
}

// Feed is a statement that runs in the turn of a table or a step.
type Feed struct {
	On    string `json:"on"`
	After bool   `json:"after"` // the changes are written; otherwise it runs before that
	SQL   SQL    `json:"sql"`
}

// View is a materialized view.
type View struct {
	Name    string   `json:"name"`
	Columns []string `json:"columns"`
	Changes []Feed   `json:"changes"`          // queries for the rows that change: the columns, and then a key
	Keys    int      `json:"keys"`             // how many columns that key has
	Result  string   `json:"result,omitempty"` // its last step, if the plan isolates failures

	Select string `json:"-"` // what readers get

	outputs, order string // the select list and the ORDER BY of Select
}

// Index is an index that the views need.
type Index struct {
	Name, Table string
	Columns     []string
	Views       []string
	Create      []string // for one connection; they can be run again
}

// View returns a view by its name, or nil. p may be nil.
func (p *Plan) View(name string) *View {
	if p == nil {
		return nil
	}
	return find(p.Views, func(v *View) bool { return v.Name == name })
}

// Step returns a step by its name, or nil. p may be nil.
func (p *Plan) Step(name string) *Step {
	if p == nil {
		return nil
	}
	return find(p.Steps, func(s *Step) bool { return s.Name == name })
}

// Clock returns the name of the clock's table, or "" if no view reads the clock. p may be nil.
func (p *Plan) Clock() string {
	if p == nil {
		return ""
	}
	for _, s := range p.Steps {
		for _, f := range s.Feeds {
			if strings.HasPrefix(f.On, "waltz_") && strings.HasSuffix(f.On, "_clock") { // no table of a user has such a name
				return f.On
			}
		}
	}
	return ""
}

// ClockOf is like [Plan.Clock], for one view.
func (p *Plan) ClockOf(view string) string { return (&Plan{Steps: p.stepsOf(view)}).Clock() }

// Isolate makes a step that fails break only its views, and not the batch.
func (p *Plan) Isolate() {
	p.Format = FormatMax
	for _, v := range p.Views {
		v.Result = p.Result(v.Name)
		for _, s := range p.stepsOf(v.Name) {
			s.Results = union(s.Results, v.Result)
		}
	}
}

func (p *Plan) stepsOf(view string) []*Step {
	return only(p.Steps, func(s *Step) bool { return slices.Contains(s.Views, view) })
}

// Result returns the name of the last step of a view, which its readers read.
func (p *Plan) Result(view string) string {
	steps := p.stepsOf(view)
	return steps[len(steps)-1].Name
}

// ViewsOf returns the names of the views that have a result. That may also be a view as it was before
// an edit: until the edit is published, readers see that one.
func (p *Plan) ViewsOf(result string) []string {
	views := only(p.Views, func(v *View) bool { return v.Result == result })
	if step := p.Step(result); len(views) == 0 && step != nil {
		return step.Views
	}
	return mapped(views, func(v *View) string { return v.Name })
}

// Isolates reports whether a plan can have broken views. p may be nil.
func (p *Plan) Isolates() bool { return p != nil && p.Format >= FormatMax }

// With returns a plan that also keeps the steps of another one, which may be nil.
func (p *Plan) With(other *Plan) *Plan {
	if other == nil {
		return p
	}
	both := &Plan{Format: max(p.Format, other.Format), Reads: map[string][]string{}, Views: p.Views}
	both.Compiler = min(p.Compiler, other.Compiler)
	both.TickSeconds = cmp.Or(p.TickSeconds, other.TickSeconds)
	both.Parents = union(slices.Clone(p.Parents), other.Parents...)
	both.KeyTypes = map[string][]string{}
	maps.Copy(both.KeyTypes, other.KeyTypes)
	maps.Copy(both.KeyTypes, p.KeyTypes)
	for _, s := range p.Steps {
		both.Steps = append(both.Steps, s.sharedWith(other.Step(s.Name)))
	}
	for _, s := range other.Steps {
		if p.Step(s.Name) == nil {
			both.Steps = append(both.Steps, s)
		}
	}
	for _, reads := range []map[string][]string{p.Reads, other.Reads} {
		for table, columns := range reads {
			both.Reads[table] = union(both.Reads[table], columns...)
		}
	}
	return both
}

// sharedWith returns a step that also serves the views of its twin in another plan, which may be nil.
// It may fail alone only if the readers of all these views would notice.
func (s *Step) sharedWith(twin *Step) *Step {
	if twin == nil {
		return s
	}
	shared := *s
	shared.Results = nil
	if len(s.Results) > 0 && len(twin.Results) > 0 {
		shared.Results = union(slices.Clone(s.Results), twin.Results...)
	}
	return &shared
}

// SQL is a statement with holes for what differs from batch to batch.
type SQL string

// Hole is a kind of hole in a statement.
type Hole string

// The holes. After its table, Keys can have references, such as "lines orders:0". Then it leaves out the keys whose
// columns with these numbers are the key of a changed row of that other table.
const (
	Batch Hole = "batch" // a number; it should grow from batch to batch, so that no old change has to be skipped
	Keys  Hole = "keys"  // a subquery with the keys that the batch changes in a table, as k1, k2, …
	List  Hole = "list"  // the same for the right side of IN
)

// hole returns a hole. The zero byte is in no user's SQL.
func hole(h Hole, table string) string { return "\x00" + string(h) + " " + table + "\x00" }

// KeysOf returns the hole for the keys that a batch changes in a table.
func KeysOf(table string) string { return hole(Keys, table) }

// Fill returns the statement with what fill returns for each hole.
func (s SQL) Fill(fill func(h Hole, table string) string) string {
	parts := strings.Split(string(s), "\x00")
	for i := 1; i < len(parts); i += 2 {
		h, table, _ := strings.Cut(parts[i], " ")
		parts[i] = fill(Hole(h), table)
	}
	return strings.Join(parts, "")
}

// Reading returns the statement with another table in the place of a [Table]. Both names are quoted. A
// column may have the same name, and stays.
func (s SQL) Reading(table, other string) SQL {
	return SQL(strings.NewReplacer("FROM "+table, "FROM "+other, "JOIN "+table, "JOIN "+other).Replace(string(s)))
}

// String returns the statement with the names of its holes in braces.
func (s SQL) String() string {
	return s.Fill(func(h Hole, table string) string {
		if h == Batch {
			return "{batch}"
		}
		table, references, has := strings.Cut(table, " ")
		if has {
			table += ", unless they refer to one of " + references
		}
		return "{changed keys of " + table + "}"
	})
}

// These short names keep the many nested calls of the planner readable.

func find[T any](all []*T, is func(*T) bool) *T { return xslices.Find(all, is) }

// union appends those elements that a list lacks.
func union[T comparable](list []T, more ...T) []T { return xslices.AppendNew(list, more...) }

func mapped[T, R any](all []T, f func(T) R) []R { return xslices.Map(all, f) }

// only returns the elements for which keep is true, in a new list.
func only[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

func every[T any](all []T, is func(T) bool) bool {
	return !slices.ContainsFunc(all, func(x T) bool { return !is(x) })
}

// within reports whether all elements of a list are in another one.
func within[T comparable](some, all []T) bool {
	return every(some, func(x T) bool { return slices.Contains(all, x) })
}
