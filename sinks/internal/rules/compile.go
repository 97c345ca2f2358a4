package rules

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/file"
)

// Codes of mistakes in a sink file. Those of its form are in package yamlfile.
const (
	codeSyntax      = "SINK010"
	codeField       = "SINK011"
	codeType        = "SINK012"
	codeKey         = "SINK020"
	codeNeverSet    = "SINK021"
	codeUnreachable = "SINK022"
	codeRule        = "SINK023"
	codeSpread      = "SINK024"
	codeFloat       = "SINK025"
	codeNull        = "SINK026"
	codeDecimal     = "SINK027"
	codeName        = "SINK031"
)

// columnsMax is the largest number of columns of a table. InnoDB allows 1017.
const columnsMax = 1000

// Compile turns a sink file into rules. dir is the folder of the file, where paths begin. What
// is wrong is added to l, and then the result can't be used.
func Compile(f *file.File, dir string, l *mistake.List) *Sink {
	s := &Sink{Name: f.Sink.Value, Version: max(1, int(f.Version.Value)), kinds: expr.Kinds{}}
	c := &compiler{sink: s, list: l}
	c.name(f.Sink, "a sink", sinkName)
	if f.Version.Given && (f.Version.Value < 1 || f.Version.Value > 9999) {
		l.Add(f.Version.At, yamlfile.CodeType, "version must be between 1 and 9999")
	}
	before := len(l.All())
	ok := c.source(&f.Source, dir)
	if len(l.All()) > before {
		defer l.Remove(codeType) // they may follow from a field whose type is not known
	}
	if !ok {
		return s // each expression would be wrong, too
	}
	for i := range f.Views {
		s.Views = append(s.Views, c.anyView(&f.Views[i], s.Views))
	}
	c.selects(f)
	c.ignore(f.Source.Ignore)
	if s.message != nil {
		c.describe(&f.Source)
	}
	s.Corrected = slices.Compact(slices.Sorted(slices.Values(s.Corrected)))
	return s
}

// CompileCaptured is like [Compile], for a file whose source is captured. The result has no tables yet.
func CompileCaptured(f *file.File, l *mistake.List) *Sink {
	s := &Sink{Name: f.Sink.Value, Version: 1, kinds: expr.Kinds{}}
	c := &compiler{sink: s, list: l}
	c.name(f.Sink, "a sink", sinkName)
	c.selects(f)
	return s
}

// selects compiles the SQL views and the checks.
func (c *compiler) selects(f *file.File) {
	s, l := c.sink, c.list
	for _, d := range f.Derived {
		c.name(d.View, "an SQL view", tableName)
		if _, both := s.View(d.View.Value); both || slices.ContainsFunc(s.Derived, func(o Derived) bool { return o.Name == d.View.Value }) {
			l.Add(d.View.At, yamlfile.CodeDuplicate, "the name %q is taken already", d.View)
		}
		derived := Derived{Name: d.View.Value, SQL: strings.TrimRight(strings.TrimSpace(d.SQL.Value), ";"), Materialized: d.Materialized.Value}
		for _, index := range d.Indexes {
			derived.Indexes = append(derived.Indexes, index.Names())
		}
		if len(d.Indexes) > 0 && !derived.Materialized {
			l.Add(d.View.At, yamlfile.CodeMissing, "view %s has indexes, so it needs materialized: true", d.View)
		}
		s.Derived = append(s.Derived, derived)
	}
	s.quarantines = f.Errors.Data.Value == "quarantine_key"
	s.MarkBroken = f.Errors.Views.Value != "fail"
	s.Tick = c.tick(f.Clock)
	for _, v := range f.Verify {
		s.Verify = append(s.Verify, Check{v.Name.Value, v.SQL.Value})
	}
	if l.Err() == nil {
		s.declare()
	}
}

// tick reads how often the clock of materialized views advances.
func (c *compiler) tick(written yamlfile.Text) time.Duration {
	const day = 24 * time.Hour
	if written.Value == "" {
		return time.Minute
	}
	tick, err := time.ParseDuration(written.Value)
	if err != nil || tick < time.Second || tick%time.Second != 0 || day%tick != 0 {
		c.list.Add(written.At, yamlfile.CodeType, "clock can't be %q: want whole seconds that divide a day, such as 10s, 5m, 1h or 24h", written.Value)
	}
	return tick
}

type compiler struct {
	sink *Sink
	list *mistake.List
}

// Names of tables and columns must be the same in all databases, without quotes, and leave room
// for the version.
var (
	sinkName  = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,47}$`)
	tableName = regexp.MustCompile(`^[a-z][a-z0-9_]{0,47}$`)
)

func (c *compiler) name(t yamlfile.Text, what string, pattern *regexp.Regexp) {
	allowed := "small letters, digits and _"
	if pattern == sinkName {
		allowed = "small letters, digits, _ and -"
	}
	if t.Value != "" && (!pattern.MatchString(t.Value) || strings.HasPrefix(t.Value, "waltz_")) {
		c.list.Add(t.At, codeName, "%q can't be the name of %s: use up to 48 %s, beginning with a letter but not with waltz_", t.Value, what, allowed)
	}
}

// view compiles a table. rulesOf is [compiler.rulesOf], or the like for a mirror.
func (c *compiler) view(f *file.View, before []*View, rulesOf func(*file.Rule, int) []*Rule) *View {
	v := &View{Table: f.Table.Value}
	c.name(f.Table, "a table", tableName)
	if slices.ContainsFunc(before, func(b *View) bool { return b.Table == v.Table }) {
		c.list.Add(f.Table.At, yamlfile.CodeDuplicate, "two views have the table %q", v.Table)
	}
	b := &builder{compiler: c, view: v, file: f, given: map[string]int{}, wider: map[int]schema.Type{}}
	for _, k := range f.Key.Names {
		c.name(k, "a column", tableName)
		b.column(k.Value, RoleKey, k.At)
	}
	v.Keys = len(v.Columns)
	for _, col := range f.Columns {
		c.name(yamlfile.Text{Value: col.Key, At: col.At}, "a column", tableName)
	}
	all := f.Rules
	if len(all) == 0 {
		all = []file.Rule{f.Rule}
		all[0].At = f.Table.At
	} else if r := f.Rule; !reflect.DeepEqual(r, file.Rule{}) {
		c.list.Add(f.At, codeRule, "table %s has rules, and also a rule of its own: move that one into rules", v.Table)
	}
	for i := range all {
		for _, r := range rulesOf(&all[i], i) {
			b.rule(&all[i], r)
			v.Rules = append(v.Rules, r)
		}
	}
	b.finish()
	for _, index := range f.Indexes {
		for _, name := range index.Columns {
			if v.Column(name.Value) < 0 {
				c.list.Add(name.At, yamlfile.CodeUnknown, "table %s has no column %q%s", v.Table, name.Value, mistake.Suggestion(name.Value, v.Names()))
			}
		}
		v.Indexes = append(v.Indexes, index.Names())
	}
	return v
}

// compile compiles an expression of a rule, and reports its mistakes at their places in the file.
func (c *compiler) compile(r *Rule, s *expr.Scope, e yamlfile.Expr) *expr.Program {
	program, problems := s.Compile(e.Value)
	for _, p := range problems {
		switch at := e.Place(p.Line, p.Column, 1); {
		case p.Class == expr.NullWarning:
			c.list.Warn(at, codeNull, "%s", p.Text)
		case p.Class == expr.TypeWarning:
			c.list.Warn(at, codeType, "%s", p.Text)
		case p.Class == expr.NeverEqual:
			c.list.WarnOfResult(at, codeType, "%s", p.Text)
		case p.Class == expr.TextWarning:
			c.list.WarnOfResult(at, codeDecimal, "%s", p.Text)
		case p.Class == expr.Syntax:
			c.list.Add(at, codeSyntax, "%s", p.Text)
		case p.Field != "":
			if r.input.headers != nil {
				p.Text += " in kind " + r.kinds[0]
			}
			c.list.Add(e.Place(p.Line, p.Column, len([]rune(p.Field))), codeField, "%s%s", p.Text, mistake.Suggestion(p.Field, fieldNames(r.input.record, expr.Transaction)))
		default:
			c.list.Add(at, codeType, "%s", p.Text)
		}
	}
	if program != nil {
		c.sink.Corrected = append(c.sink.Corrected, program.Corrected...)
		for _, kind := range program.Kinds {
			c.known(yamlfile.Text{Value: kind, At: e.At})
		}
	}
	return program
}

// fieldNames returns the names of all fields, also of those in inner records.
func fieldNames(records ...schema.Type) []string {
	var names []string
	for _, r := range records {
		if r.Elem != nil {
			names = append(names, fieldNames(*r.Elem)...)
		}
		for _, f := range r.Fields {
			names = append(append(names, f.Name), fieldNames(f.Type)...)
		}
	}
	return names
}
