package rules

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/file"
)

// mirror is a view that copies a table of the source. It has ordinary rules, and an input of its own, so
// that a field can have another type in each table.
type mirror struct {
	input
	view    string
	table   string // in the source; "" if all changes are for this view
	exact   bool   // else capitals and _ in the table's name don't count
	kinds   []int32
	fields  []expr.RowField
	options []fieldOptions // for each field
	row     *expr.Row
	direct  *Mirror

	absent []atomic.Bool // for each field: a warning has said that rows lack it
	warn   atomic.Pointer[func(text string)]
}

// fieldOptions say how the field of a column is read, beyond its type.
type fieldOptions struct {
	base64  bool
	replace map[special]Value
}

var units = map[string]time.Duration{"days": 24 * time.Hour, "s": time.Second, "ms": time.Millisecond, "us": time.Microsecond, "ns": time.Nanosecond}

// envelope finds out where the parts of a change are.
func (c *compiler) envelope(source *file.Source) {
	f := source.Changes
	if source.Protobuf != nil {
		c.list.Add(f.At, yamlfile.CodeType, "changes are JSON: remove changes or protobuf")
	}
	var taken []string
	path := func(t yamlfile.Text, otherwise string) string {
		path, at := cmp.Or(t.Value, otherwise), cmp.Or(t.At, f.At)
		if slices.Contains(strings.Split(path, "."), "") {
			c.list.Add(at, yamlfile.CodeType, "%q is not a field: write a name such as op, or a path such as source.table", path)
		}
		for _, other := range taken {
			if strings.HasPrefix(path+".", other+".") || strings.HasPrefix(other, path+".") {
				c.list.Add(at, yamlfile.CodeDuplicate, "field %s has another part of the change: table, op, before and after need a field each", other)
			}
		}
		taken = append(taken, path)
		return path
	}
	e := &expr.Envelope{Debezium: f.Format.Value == "debezium"}
	switch {
	case len(f.Table) == 0 && e.Debezium:
		e.Table = []string{path(yamlfile.Text{}, "source.table")}
	case len(f.Table) == 0:
		e.Table = []string{path(yamlfile.Text{}, "table")}
	case len(f.Table) > 1 || f.Table[0].Value != "none":
		for _, t := range f.Table {
			e.Table = append(e.Table, path(t, ""))
		}
	}
	if f.Format.Value == "maxwell" {
		e.Op, e.Before, e.After = path(f.Op, "type"), path(f.Before, "old"), path(f.After, "data")
	} else {
		e.Op, e.Before, e.After = path(f.Op, "op"), path(f.Before, "before"), path(f.After, "after")
	}
	if f.Missing.At.Line == 0 && !e.Debezium {
		c.list.Add(f.At, yamlfile.CodeMissing, "changes must say what an update does with a column whose field it lacks, as in changes: { format: %s, missing: erase }. "+
			"Write erase if the source omits only nulls, and keep if it omits unchanged values. Existing tables without this key were built with erase", cmp.Or(f.Format.Value, "plain"))
	}
	c.sink.saysKeep = f.Missing.Value == "keep"
	c.sink.keeps = c.sink.saysKeep && !e.Debezium // Debezium sends every column
	c.sink.shards = f.Shards.Value
	c.sink.envelope = e
}

// anyView compiles a mirror or a table with rules.
func (c *compiler) anyView(f *file.View, before []*View) *View {
	if f.Mirror != nil {
		return c.mirror(f, before)
	}
	for _, column := range f.Columns {
		const onlyMirrors = "from and unit are for the columns of a mirror: here, a rule gives column %s its value"
		if from := column.Value.From; from.Value != "" {
			c.list.Add(from.At, codeRule, onlyMirrors, column.Key)
		}
		if unit := column.Value.Unit; unit.Value != "" {
			c.list.Add(unit.At, codeRule, onlyMirrors+"; %s", column.Key, expr.Milliseconds)
		}
		if column.Value.Encoding.Value != "" || column.Value.Replace != nil {
			c.list.Add(column.At, codeRule, "encoding and replace are for the columns of a mirror: here, a rule gives column %s its value", column.Key)
		}
	}
	if len(c.sink.inputs) == 0 {
		c.list.Add(f.Table.At, yamlfile.CodeMissing, "table %s needs mirror: true, or source needs a record with the fields that its rules read", f.Table)
		return &View{Table: f.Table.Value}
	}
	return c.view(f, before, c.rulesOf)
}

// mirror compiles a mirror.
func (c *compiler) mirror(f *file.View, before []*View) *View {
	mistakes := len(c.list.All())
	m := &mirror{view: f.Table.Value}
	c.mirrored(f, m)
	columns := c.mirrorColumns(f)
	for _, column := range columns {
		field := c.mirrorField(column, m.fields, len(m.fields) < len(f.Key.Names))
		m.fields = append(m.fields, field)
		m.options = append(m.options, c.fieldOptions(column, &field.Type))
	}
	if len(c.list.All()) > mistakes || len(f.Key.Names) == 0 {
		return &View{Table: m.view} // nobody could read the mistakes of rules that are not in the file
	}
	var err error
	if m.row, err = expr.NewRow(m.fields, len(f.Key.Names), c.sink.kinds); err != nil {
		c.list.Add(f.At, yamlfile.CodeType, "%s", err)
		return &View{Table: m.view}
	}
	m.record, m.env, c.sink.mirrors = m.row.Record, m.row.Env, append(c.sink.mirrors, m)
	written := *f
	written.Rule, written.Rules = file.Rule{}, m.rules(columns, len(f.Key.Names), f.Mirror.Table.At)
	defer func(corrected []string) { c.sink.Corrected = corrected }(c.sink.Corrected) // no release got a mirror wrong
	v := c.view(&written, before, func(f *file.Rule, _ int) []*Rule {
		r := &Rule{Name: f.Name.Value, input: &m.input, table: m.table, headers: m.kinds, missing: f.Delete.Value, goesOn: f.Continue.Value}
		for _, h := range m.kinds {
			r.kinds = append(r.kinds, c.sink.kinds.Name(h))
		}
		return []*Rule{r}
	})
	m.direct = mirrorOf(v)
	m.absent = make([]atomic.Bool, len(m.fields))
	return v
}

// mirrored finds out which changes a mirror gets.
func (c *compiler) mirrored(f *file.View, m *mirror) {
	name := f.Mirror.Table
	switch e := c.sink.envelope; {
	case e == nil:
		c.list.Add(name.At, yamlfile.CodeMissing, "a mirror needs changes of rows: add changes: { missing: erase } or { missing: keep } to source")
	case e.Table == nil && name.Value != "":
		c.list.Add(name.At, yamlfile.CodeType, "with table: none, changes don't name their table: write mirror: true")
	case len(e.Table) > 1 && strings.Count(name.Value, ".") < len(e.Table)-1:
		c.list.Add(name.At, yamlfile.CodeType, "the name of a table has %d parts here: write them with points between them, such as public.%s", len(e.Table), m.view)
	case e.Table != nil:
		m.table, m.exact = cmp.Or(name.Value, m.view), name.Value != ""
	}
	for _, k := range f.Kind {
		m.kinds = append(m.kinds, c.known(k))
	}
	if len(f.Rules) > 0 || !reflect.DeepEqual(f.Rule, file.Rule{Kind: f.Kind}) {
		c.list.Add(name.At, codeRule, "a mirror copies all rows as they are, so it has no rules: remove them, and filter or compute in a view under derived")
	}
}

// mirrorColumns returns the columns of a mirror, with those of the key first.
func (c *compiler) mirrorColumns(f *file.View) (all yamlfile.Pairs[file.Column]) {
	if len(f.Key.Exprs) > 0 {
		c.list.Add(f.Key.Exprs[0].At, codeKey, "the key of a mirror is a list of columns, such as [%s]", f.Key.Exprs[0].Key)
	}
	names := xslices.Map(f.Columns, func(column yamlfile.Pair[file.Column]) string { return column.Key })
	for _, k := range f.Key.Names {
		if _, twice := all.Get(k.Value); twice {
			c.list.Add(k.At, yamlfile.CodeDuplicate, "column %s is in the key twice", k)
		} else if i := slices.Index(names, k.Value); i >= 0 {
			all = append(all, f.Columns[i])
		} else {
			c.list.Add(k.At, codeKey, "%q is not under columns, where a mirror has each column with its type%s", k.Value, mistake.Suggestion(k.Value, names))
			all = append(all, yamlfile.Pair[file.Column]{Key: k.Value, At: k.At, Value: file.Column{Type: yamlfile.Text{Value: "text"}}})
		}
	}
	for _, column := range f.Columns {
		if _, has := all.Get(column.Key); !has {
			all = append(all, column)
		}
	}
	return all
}

// mirrorField returns the field that a column is read from.
func (c *compiler) mirrorField(column yamlfile.Pair[file.Column], others []expr.RowField, key bool) expr.RowField {
	declared := column.Value
	t, err := schema.Parse(declared.Type.Value)
	t.Null = t.Null || declared.Null.Value
	f := expr.RowField{Field: schema.Field{Name: cmp.Or(declared.From.Value, column.Key), Type: t}, Exact: declared.From.Value != "", Unit: units[declared.Unit.Value]}
	switch {
	case column.Key != strings.ToLower(column.Key):
		c.list.Add(column.At, codeName, "%q can't be the name of a column: write it in small letters, with _ between words; it finds the field all the same", column.Key)
	case declared.Type.Value == "":
		c.list.Add(column.At, yamlfile.CodeMissing, "column %s of a mirror needs a type, such as text or int64?", column.Key)
	case err != nil:
		c.list.Add(declared.Type.At, yamlfile.CodeType, "%s%s", err, mistake.Suggestion(declared.Type.Value, schema.Names()))
	case key && t.Null:
		c.list.Add(declared.Type.At, codeKey, "column %s is in the key, so it can't be null", column.Key)
	case declared.Default.At != mistake.Place{}:
		c.list.Add(declared.Default.At, codeRule, "a mirror takes each value from the source: remove the default, and write the type with a ? if the field may be missing; a view under derived can replace null with coalesce")
	case f.Unit != 0 && t.Kind != schema.Date && t.Kind != schema.Timestamp:
		c.list.Add(declared.Unit.At, yamlfile.CodeType, "unit is for a date or a timestamp, and column %s is %s", column.Key, t)
	case slices.ContainsFunc(others, func(o expr.RowField) bool { return o.Name == f.Name }):
		c.list.Add(column.At, yamlfile.CodeDuplicate, "two columns are read from field %s: remove one", f.Name)
	}
	if e := c.sink.envelope; e != nil && e.Debezium && t.Kind == schema.Date && f.Unit == 0 {
		f.Unit = units["days"]
	}
	return f
}

// fieldOptions reads the options of a column of type t.
func (c *compiler) fieldOptions(column yamlfile.Pair[file.Column], t *schema.Type) fieldOptions {
	declared := column.Value
	o := fieldOptions{base64: declared.Encoding.Value == "base64"}
	if o.base64 && t.Kind != schema.Decimal {
		c.list.Add(declared.Encoding.At, yamlfile.CodeType, "encoding is for a decimal, and column %s is %s", column.Key, t)
	}
	known := []string{string(infinity), string(minusInfinity), string(notANumber), string(zeroDate), string(unavailable), string(missing)}
	o.replace = map[special]Value{}
	for _, r := range declared.Replace {
		if !slices.Contains(known, r.Key) {
			c.list.Add(r.At, yamlfile.CodeUnknown, "unknown key %q in replace: want one of %s", r.Key, strings.Join(known, ", "))
		}
		if t.Kind == 0 { // that was reported
			continue
		}
		value, err := replacement(r.Value, t)
		if err != nil {
			c.list.Add(r.At, codeType, "the replacement does not fit column %s: %s", column.Key, err)
		}
		o.replace[special(r.Key)] = value
	}
	return o
}

func replacement(raw yamlfile.Raw, t *schema.Type) (Value, error) {
	text, scalar := raw.Text()
	switch {
	case raw.Null() && t.Null:
		return schema.Null, nil
	case raw.Null():
		return Value{}, errors.New("for null, write its type with a ?")
	case !scalar:
		return Value{}, errors.New("write one value, and JSON in quotes")
	}
	return Parse(text, t)
}

// rules returns the rules that a user would write.
func (m *mirror) rules(columns yamlfile.Pairs[file.Column], keys int, at mistake.Place) []file.Rule {
	var old, row yamlfile.Pairs[yamlfile.Expr]
	var differ []string
	for i, column := range columns {
		field := "[" + strconv.Quote(m.fields[i].Name) + "]"
		if name := m.fields[i].Name; tableName.MatchString(name) && !slices.Contains([]string{"true", "false", "null", "in"}, name) {
			field = "." + name
		}
		read := func(of string) yamlfile.Pair[yamlfile.Expr] {
			return yamlfile.Pair[yamlfile.Expr]{Key: column.Key, At: column.At, Value: yamlfile.Expr{Value: of + field, At: column.At}}
		}
		if row = append(row, read("d.after")); i < keys {
			old, differ = append(old, read("d.before")), append(differ, "d.before"+field+" != d.after"+field)
		}
	}
	moved := fmt.Sprintf("d.op == %q && (%s)", expr.Updated, strings.Join(differ, " || "))
	yes := yamlfile.Flag{Value: true, At: at}
	return []file.Rule{
		{At: at, Name: yamlfile.Text{Value: "delete"}, When: yamlfile.Expr{Value: fmt.Sprintf("d.op == %q", expr.Deleted), At: at}, Key: old, Delete: yes},
		{At: at, Name: yamlfile.Text{Value: "old_key"}, When: yamlfile.Expr{Value: moved, At: at}, Key: old, Delete: yes, Continue: yes},
		{At: at, Name: yamlfile.Text{Value: "copy"}, Key: row[:keys], Set: row[keys:]},
	}
}

// hashMirrors adds to a fingerprint what the rules of mirrors don't show. Without mirrors, that is nothing.
func (s *Sink) hashMirrors(h io.Writer) {
	if len(s.mirrors) == 0 {
		return
	}
	e := s.envelope
	fmt.Fprintf(h, "changes %v %q %q %q %q %t\n", s.Headers, e.Table, e.Op, e.Before, e.After, e.Debezium)
	if s.saysKeep {
		fmt.Fprintln(h, "missing keep")
	}
	for _, m := range s.mirrors {
		fmt.Fprintf(h, "mirror %s %q %t\n", m.view, m.table, m.exact)
		for i, f := range m.fields {
			fmt.Fprintf(h, "field %q %t %d\n", f.Name, f.Exact, f.Unit)
			o := m.options[i]
			if o.base64 {
				fmt.Fprintln(h, "base64")
			}
			for _, what := range slices.Sorted(maps.Keys(o.replace)) {
				value := o.replace[what]
				if (what == unavailable || what == missing) && value.Null { // it changes no row that was applied, so a stopped sink can continue with it
					continue
				}
				fmt.Fprintf(h, "replace %s %t %d %q\n", what, value.Null, value.Int, value.Text)
			}
		}
	}
}

// Step is something that a table's rules do.
type Step struct {
	Name, When, Does string
	ReadsRow         bool
}

// MirrorSteps describes what the mirror of a view does beyond its rules.
func (s *Sink) MirrorSteps(v *View) []Step {
	i := slices.IndexFunc(s.mirrors, func(m *mirror) bool { return m.direct.View == v })
	if i < 0 {
		return nil
	}
	var steps []Step
	const patches = "change only the other columns, instead of rule copy"
	switch {
	case s.envelope.Debezium:
		steps = append(steps, Step{"patch", "an update has a placeholder", patches, true})
	case s.keeps:
		steps = append(steps, Step{"patch", "an update lacks a field", patches, true})
	}
	return append(steps, Step{"truncate", fmt.Sprintf("d.op == %q", expr.Truncated), "delete all rows", false})
}
