package rules

import (
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types"

	"github.com/waltz-log/waltz/internal/yamlfile"
	"github.com/waltz-log/waltz/internal/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/protobuf"
	"github.com/waltz-log/waltz/sinks/internal/schema"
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
	codeName        = "SINK031"
)

// columnsMax is the largest number of columns of a table.
const columnsMax = 64

// Compile turns a sink file into rules. dir is the folder of the file, where paths begin. What
// is wrong is added to l, and then the result can't be used.
func Compile(f *file.File, dir string, l *mistake.List) *Sink {
	c := &compiler{list: l}
	s := &Sink{Name: f.Sink.Value, Version: max(1, int(f.Version.Value))}
	c.name(f.Sink, "a sink", sinkName)
	if f.Version.Given && (f.Version.Value < 1 || f.Version.Value > 9999) {
		l.Add(f.Version.At, yamlfile.CodeType, "version must be between 1 and 9999")
	}
	before := len(l.All())
	record, headers := s.data(f, dir, l)
	if len(l.All()) > before {
		defer l.Remove(codeType) // they may follow from a field whose type is not known
	}
	if len(record.Fields) == 0 && f.Source.Record.Fields == nil {
		if l.Err() == nil {
			l.Add(f.Source.Record.At, yamlfile.CodeMissing, "the record has no fields")
		}
		return s // each expression would be wrong, too
	}
	s.Headers = c.headers(f, headers)
	env, err := expr.New(record)
	if err != nil {
		l.Add(f.Source.Record.At, yamlfile.CodeType, "%s", err)
		return s
	}
	s.env, c.env, c.record = env, env, record
	for i := range f.Views {
		s.Views = append(s.Views, c.view(&f.Views[i], s.Views))
	}
	for _, d := range f.Derived {
		c.name(d.View, "an SQL view", tableName)
		if _, both := s.View(d.View.Value); both || slices.ContainsFunc(s.Derived, func(o Derived) bool { return o.Name == d.View.Value }) {
			l.Add(d.View.At, yamlfile.CodeDuplicate, "the name %q is taken already", d.View)
		}
		s.Derived = append(s.Derived, Derived{d.View.Value, strings.TrimRight(strings.TrimSpace(d.SQL.Value), ";")})
	}
	for _, v := range f.Verify {
		s.Verify = append(s.Verify, Check{v.Name.Value, v.SQL.Value})
	}
	return s
}

// data returns the type of the data, and the headers that its file names.
func (s *Sink) data(f *file.File, dir string, l *mistake.List) (schema.Type, []string) {
	p := f.Source.Protobuf
	if p == nil {
		return f.Source.Record.Resolve(dir, l)
	}
	if f.Source.Record.Given() {
		l.Add(f.Source.Record.At, yamlfile.CodeType, "the data is either a record or a protobuf message: remove one of them")
	}
	path := p.Descriptors.Value
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	m, err := protobuf.Load(path, p.Message.Value)
	if err != nil {
		l.Add(p.Message.At, yamlfile.CodeReference, "%s", err)
		return schema.Type{}, nil
	}
	s.message = m
	return m.Type(), nil
}

type compiler struct {
	env    *expr.Env
	record schema.Type
	list   *mistake.List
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

func (c *compiler) headers(f *file.File, ofRecord []string) []int32 {
	var headers []int32
	add := func(n int64, at mistake.Place) {
		if n != int64(int32(n)) {
			c.list.Add(at, yamlfile.CodeType, "header %d does not fit into 32 bits", n)
		}
		headers = append(headers, int32(n))
	}
	for _, h := range f.Source.Headers {
		add(h.Value, h.At)
	}
	if len(headers) > 0 {
		return headers
	}
	for _, h := range ofRecord {
		n, err := strconv.ParseInt(h, 10, 64)
		if err != nil {
			c.list.Add(f.Source.Record.At, yamlfile.CodeType, "the record file has the header %q: want a number", h)
			continue
		}
		add(n, f.Source.Record.At)
	}
	return headers
}

// view compiles a table.
func (c *compiler) view(f *file.View, before []*View) *View {
	v := &View{Table: f.Table.Value}
	c.name(f.Table, "a table", tableName)
	if slices.ContainsFunc(before, func(b *View) bool { return b.Table == v.Table }) {
		c.list.Add(f.Table.At, yamlfile.CodeDuplicate, "two views have the table %q", v.Table)
	}
	b := &builder{compiler: c, view: v, file: f, given: map[string]int{}}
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
		v.Rules = append(v.Rules, b.rule(&all[i], i))
	}
	b.finish()
	for _, index := range f.Indexes {
		var columns []string
		for _, name := range index.Columns {
			if v.Column(name.Value) < 0 {
				c.list.Add(name.At, yamlfile.CodeUnknown, "table %s has no column %q%s", v.Table, name.Value, mistake.Suggestion(name.Value, v.Names()))
			}
			columns = append(columns, name.Value)
		}
		v.Indexes = append(v.Indexes, columns)
	}
	return v
}

// compile compiles an expression and reports its mistakes at their places in the file.
func (c *compiler) compile(s *expr.Scope, e yamlfile.Expr) *expr.Program {
	program, problems := s.Compile(e.Value)
	for _, p := range problems {
		code, text, width := codeType, p.Text, 1
		switch {
		case p.Syntax:
			code = codeSyntax
		case p.Field != "":
			code, width = codeField, len([]rune(p.Field))
			text += mistake.Suggestion(p.Field, fieldNames(c.record, expr.Transaction))
		}
		c.list.Add(e.Place(p.Line, p.Column, width), code, "%s", text)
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

// columnType returns the type of a column that gets the results of an expression.
func columnType(p *expr.Program) schema.Type {
	if t, is := p.Field(); is && t.Kind != schema.List && t.Kind != schema.Record {
		return t
	}
	t := p.Type()
	null := t.Kind() == types.NullTypeKind
	if t.IsAssignableType(types.NullType) && t.Kind() != types.TimestampKind && t.Kind() != types.OpaqueKind {
		null = true
	}
	for kind, cel := range columnKinds {
		if t.IsExactType(cel) || t.IsExactType(types.NewNullableType(cel)) {
			return schema.Type{Kind: kind, Null: null}
		}
	}
	return schema.Type{}
}

var columnKinds = map[schema.Kind]*types.Type{
	schema.Int64: types.IntType, schema.Text: types.StringType, schema.Bool: types.BoolType, schema.Float64: types.DoubleType,
	schema.Date: expr.DateType, schema.Timestamp: types.TimestampType, schema.Bytes: types.BytesType,
}

// fits reports whether a column can hold the results of an expression.
func fits(t schema.Type, p *expr.Program) bool {
	from := columnType(p)
	switch t.Kind {
	case schema.Int64, schema.Int32:
		return from.Kind == schema.Int64 || from.Kind == schema.Int32
	case schema.Decimal:
		return from.Kind == schema.Int64 || from.Kind == schema.Int32 || from.Kind == schema.Decimal || from.Kind == schema.Text
	case schema.Text, schema.UUID, schema.JSON:
		return from.Kind == schema.Text || from.Kind == schema.UUID || from.Kind == schema.JSON || from.Kind == schema.Decimal
	}
	return t.Kind == from.Kind
}

func describe(p *expr.Program) string {
	if t, is := p.Field(); is {
		return t.String()
	}
	return fmt.Sprintf("of type %s", expr.TypeName(p.Type()))
}
