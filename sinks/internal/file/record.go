package file

import (
	"path/filepath"
	"slices"

	"github.com/goccy/go-yaml/ast"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Record describes the data of transactions. It is the path of a record file, or the fields
// themselves.
type Record struct {
	Path   yamlfile.Text
	Fields yamlfile.Pairs[FieldType]
	At     mistake.Place
}

// Read implements [yamlfile.Reader].
func (r *Record) Read(d *yamlfile.Decoder, n ast.Node, what string) {
	r.At = yamlfile.Place(n)
	if yamlfile.IsMapping(n) {
		d.Value(&r.Fields, n, what)
		return
	}
	d.Value(&r.Path, n, what)
}

// Shape implements [yamlfile.Shaped].
func (r *Record) Shape() []any { return []any{yamlfile.Text{}, yamlfile.Pairs[FieldType]{}} }

// Given reports whether the file describes the data.
func (r *Record) Given() bool { return r.Path.Value != "" || r.Fields != nil }

// FieldType is the type of a field: a scalar type such as text(3)?, a list with the type of its
// elements, a mapping of fields, or the long form.
type FieldType struct {
	At     mistake.Place
	Scalar yamlfile.Text
	Elem   *FieldType
	Fields yamlfile.Pairs[FieldType]
	Null   bool
	Values []yamlfile.Text
}

// longField is the long form of a field.
type longField struct {
	Type    yamlfile.Text   `key:"type" need:"yes" doc:"type of the field, list or record"`
	Null    yamlfile.Flag   `key:"null" doc:"whether the field may be null or left out"`
	Comment yamlfile.Text   `key:"comment" doc:"what the field means"`
	Values  []yamlfile.Text `key:"values" doc:"the texts with which expressions may compare the field; events may have others"`
	Of      contents        `key:"of" doc:"fields of the record or of the records in the list, or the type of the list's values"`
}

// contents is what a record or a list has. Unlike a [FieldType], it has no long form, so a field may be named type.
type contents FieldType

// Read implements [yamlfile.Reader].
func (c *contents) Read(d *yamlfile.Decoder, n ast.Node, what string) {
	if n.Type() == ast.StringType {
		d.Value(&c.Scalar, n, what)
		return
	}
	d.Value(&c.Fields, n, what)
}

// Mapping implements [yamlfile.MappingOrText].
func (c *contents) Mapping() any { return yamlfile.Pairs[FieldType]{} }

// Read implements [yamlfile.Reader].
func (f *FieldType) Read(d *yamlfile.Decoder, n ast.Node, what string) {
	f.At = yamlfile.Place(n)
	if list, is := n.(*ast.SequenceNode); is {
		f.Elem = new(FieldType)
		if len(list.Values) != 1 {
			d.Mistakes().Add(f.At, yamlfile.CodeType, "the list %s needs the type of its elements, such as [text] or [{ id: int64 }]", what)
			return
		}
		f.Elem.Read(d, list.Values[0], what)
		return
	}
	keys := yamlfile.Keys(n)
	long := slices.Contains(keys, "type")
	for _, k := range keys {
		long = long && slices.Contains([]string{"type", "null", "comment", "values", "of"}, k)
	}
	switch {
	case long:
		f.readLong(d, n, what)
	case keys != nil:
		d.Value(&f.Fields, n, what)
	default:
		d.Value(&f.Scalar, n, what)
	}
}

// Shape implements [yamlfile.Shaped].
func (f *FieldType) Shape() []any {
	return []any{yamlfile.Text{}, []FieldType{}, longField{}, yamlfile.Pairs[FieldType]{}}
}

func (f *FieldType) readLong(d *yamlfile.Decoder, n ast.Node, what string) {
	var long longField
	d.Value(&long, n, what)
	f.Null, f.Values = long.Null.Value, long.Values
	if long.Of.Scalar.Value != "" && long.Type.Value != "list" {
		d.Mistakes().Add(long.Of.Scalar.At, yamlfile.CodeType, "of must be a mapping of fields, unless the type is list")
	}
	switch long.Type.Value {
	case "list":
		f.Elem = &FieldType{At: f.At, Fields: long.Of.Fields, Scalar: long.Of.Scalar, Values: long.Values}
	case "record":
		f.Fields = long.Of.Fields
	default:
		f.Scalar = long.Type
	}
}

// recordFile is a file that describes the data of transactions, for all who read them.
type recordFile struct {
	Record  yamlfile.Text                   `key:"record" doc:"name of the record"`
	Version yamlfile.Number                 `key:"version" doc:"version of this file"`
	Decode  yamlfile.Text                   `key:"decode" values:"json" default:"json" doc:"encoding of the data"`
	Headers yamlfile.Pairs[[]yamlfile.Text] `key:"headers" doc:"headers of the events with such data"`
	Fields  yamlfile.Pairs[FieldType]       `key:"fields" need:"yes" doc:"fields of the data"`
}

// Resolve returns the record's type and the headers that its file names. dir is the folder of
// the sink file.
func (r *Record) Resolve(dir string, l *mistake.List) (t schema.Type, headers []string) {
	if r.Path.Value == "" {
		return recordType("record", r.Fields, l), nil
	}
	path := r.Path.Value
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	text, err := yamlfile.ReadFile(path)
	if err != nil {
		l.Add(r.Path.At, yamlfile.CodeReference, "the record file can't be read: %s", err)
		return t, nil
	}
	var f recordFile
	inner := mistake.In(path, text)
	yamlfile.Decode(text, &f, nil, inner)
	t = recordType("record", f.Fields, inner)
	l.Append(inner)
	for _, h := range f.Headers {
		headers = append(headers, h.Key)
	}
	return t, headers
}

func recordType(name string, fields yamlfile.Pairs[FieldType], l *mistake.List) schema.Type {
	t := schema.Type{Kind: schema.Record, Name: name}
	for _, p := range fields {
		t.Fields = append(t.Fields, schema.Field{Name: p.Key, Type: p.Value.schema(name+"."+p.Key, l)})
	}
	return t
}

func (f *FieldType) schema(name string, l *mistake.List) schema.Type {
	switch {
	case f.Elem != nil:
		elem := f.Elem.schema(name, l)
		return schema.Type{Kind: schema.List, Elem: &elem, Null: f.Null}
	case f.Fields != nil:
		t := recordType(name, f.Fields, l)
		t.Null = f.Null
		return t
	}
	t, err := schema.Parse(f.Scalar.Value)
	if err != nil && f.Scalar.Value != "" {
		near := mistake.Nearest(f.Scalar.Value, schema.Names())
		l.Add(f.Scalar.At, yamlfile.CodeType, "%s%s", err, mistake.Suggestion(f.Scalar.Value, schema.Names()))
		if t, err = schema.Parse(near); err != nil {
			t.Kind = schema.JSON // so that expressions with the field are not reported, too
		}
	}
	t.Null = t.Null || f.Null
	for _, v := range f.Values {
		t.Values = append(t.Values, v.Value)
	}
	return t
}
