package expr

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/waltz-log/waltz/internal/schema"
)

// Changes of rows are decoded in two steps, because the types of a row's fields depend on its table,
// whose name may come last. The first step finds the parts, and the second one reads the rows.

// Envelope says where the data has the parts of a change. Each is a path such as source.table.
type Envelope struct {
	Table             []string // their values are joined with points; nil if all changes are of one table
	Op, Before, After string
	Debezium          bool // the parts may be inside payload, and there are tombstones
}

// The parts of a change. Those of the table's name follow.
const (
	partOp = iota
	partBefore
	partAfter
	partTable
)

// The operations, as expressions see them.
const (
	Inserted = types.String("insert")
	Updated  = types.String("update")
	Deleted  = types.String("delete")
)

var operations = map[string]ref.Val{
	"insert": Inserted, "i": Inserted, "create": Inserted, "c": Inserted, "read": Inserted, "r": Inserted,
	"update": Updated, "u": Updated, "delete": Deleted, "d": Deleted,
}

// Operation returns what the name of an operation means, or nil.
func Operation(name []byte) ref.Val {
	var room [16]byte
	return operations[string(AppendPlain(room[:0], name))]
}

// AppendPlain appends a name in small letters and without _, so that UnitPrice and unit_price are equal.
func AppendPlain(to, name []byte) []byte {
	for _, c := range name {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != '_' {
			to = append(to, c)
		}
	}
	return to
}

// step is a field on the way to a part.
type step struct {
	name  string
	part  int // if there are no inner steps
	inner []*step
}

func (s *step) add(path []string, part int) {
	if len(path) == 0 {
		s.part = part
		return
	}
	i := slices.IndexFunc(s.inner, func(s *step) bool { return s.name == path[0] })
	if i < 0 {
		i, s.inner = len(s.inner), append(s.inner, &step{name: path[0]})
	}
	s.inner[i].add(path[1:], part)
}

// ChangeDecoder decodes changes of rows. It is not for concurrent use.
type ChangeDecoder struct {
	envelope *Envelope
	root     step
	decoder  Decoder
	data     []byte
	parts    [][]byte // as they are in data; nil for null
	table    []byte
}

// NewDecoder returns a decoder. No path of the envelope may be the beginning of another one.
func (e *Envelope) NewDecoder() *ChangeDecoder {
	buf := new(bytes.Buffer)
	d := &ChangeDecoder{envelope: e, decoder: Decoder{buf: buf, json: jsontext.NewDecoder(buf)}, parts: make([][]byte, partTable+len(e.Table))}
	for part, path := range append([]string{e.Op, e.Before, e.After}, e.Table...) {
		d.root.add(strings.Split(path, "."), part)
	}
	if e.Debezium {
		d.root.inner = append(d.root.inner, &step{name: "payload", inner: slices.Clone(d.root.inner)})
	}
	return d
}

// Open finds the parts of a change, and returns the name of its table, which is valid until the next
// call. It returns false for a tombstone: that only repeats the delete before it.
func (d *ChangeDecoder) Open(data []byte) (table []byte, is bool, err error) {
	clear(d.parts)
	if d.envelope.Debezium && len(bytes.TrimSpace(data)) == 0 {
		return nil, false, nil
	}
	if d.data, err = d.decoder.begin(data); err != nil {
		return nil, false, err
	}
	if is, err = d.find(&d.root, "record"); err == nil {
		err = d.decoder.end()
	}
	if err != nil || !is && d.envelope.Debezium {
		return nil, false, err
	}
	d.table = d.table[:0]
	for i, path := range d.envelope.Table {
		name, is := unquoted(d.parts[partTable+i])
		if !is {
			return nil, false, fmt.Errorf("field %s is missing, or not text: write the field with the name of the table as table under source.changes, or none", path)
		}
		if i > 0 {
			d.table = append(d.table, '.')
		}
		d.table = append(d.table, name...)
	}
	return d.table, true, nil
}

// find notes the parts in a record. It returns false if the record or its payload is null.
func (d *ChangeDecoder) find(s *step, field string) (is bool, err error) {
	in := d.decoder.json
	if kind := in.PeekKind(); kind == 'n' {
		return false, in.SkipValue()
	} else if kind != '{' {
		return false, d.decoder.unexpected(field, "a record")
	}
	_, err = in.ReadToken()
	for is = true; err == nil && in.PeekKind() == '"'; {
		var raw []byte
		if raw, err = in.ReadValue(); err != nil {
			return false, err
		}
		name, _ := unquoted(raw)
		i := slices.IndexFunc(s.inner, func(s *step) bool { return s.name == string(name) })
		switch {
		case i < 0:
			_, err = in.ReadValue()
		case s.inner[i].inner != nil:
			var found bool
			found, err = d.find(s.inner[i], s.inner[i].name)
			is = is && (found || s.inner[i].name != "payload")
		default:
			if raw, err = in.ReadValue(); err == nil && raw[0] != 'n' {
				end := int(in.InputOffset())
				d.parts[s.inner[i].part] = d.data[end-len(raw) : end]
			}
		}
	}
	if err == nil {
		_, err = in.ReadToken()
	}
	return is, err
}

// unquoted returns the text of a valid JSON value, if it is one.
func unquoted(raw []byte) ([]byte, bool) {
	if len(raw) == 0 || raw[0] != '"' {
		return nil, false
	}
	if bytes.IndexByte(raw, '\\') < 0 {
		return raw[1 : len(raw)-1], true
	}
	text, err := jsontext.AppendUnquote(nil, raw)
	return text, err == nil
}

// RowField is a field of a table's rows.
type RowField struct {
	schema.Field
	Exact bool          // else capitals and _ in its name don't count
	Unit  time.Duration // of a date or time that is a number since 1970; 0 if it is always a text
}

// Row describes the rows of a table. Expressions see a change of one as the record d, with the fields op,
// before, which has the old key, and after.
type Row struct {
	Env    *Env
	Record schema.Type

	fields        []RowField
	plain         map[string]int // indexes of the fields that are not exact
	before, after *record
}

// NewRow returns the description of rows whose first fields are their key.
func NewRow(fields []RowField, keys int, kinds Kinds) (_ *Row, err error) {
	r := &Row{fields: fields, plain: map[string]int{}}
	all := make([]schema.Field, len(fields))
	for i, f := range fields {
		if all[i] = f.Field; !f.Exact {
			r.plain[string(AppendPlain(nil, []byte(f.Name)))] = i
		}
	}
	r.Record = schema.Type{Kind: schema.Record, Name: "record", Fields: []schema.Field{
		partOp:     {Name: "op", Type: schema.Type{Kind: schema.Text}},
		partBefore: {Name: "before", Type: schema.Type{Kind: schema.Record, Name: "record.before", Fields: all[:keys]}},
		partAfter:  {Name: "after", Type: schema.Type{Kind: schema.Record, Name: "record.after", Fields: all}},
	}}
	if r.Env, err = New(r.Record, kinds); err != nil {
		return nil, err
	}
	r.before, r.after = r.Env.provider.records["record.before"], r.Env.provider.records["record.after"]
	return r, nil
}

// Decode returns the change that Open has found. It has no after for a delete, and no before for an insert.
func (d *ChangeDecoder) Decode(r *Row) (*Object, error) {
	op, err := d.operation()
	if err != nil {
		return nil, err
	}
	o := &Object{of: r.Env.root, values: []ref.Val{op, types.NullValue, types.NullValue}}
	if op == Deleted {
		part := partBefore
		if d.parts[partBefore] == nil && d.parts[partAfter] != nil { // some programs have one field for the row
			part = partAfter
		}
		o.values[partBefore], err = d.row(r, r.before, part, nil)
		return o, err
	}
	after, err := d.row(r, r.after, partAfter, nil)
	if o.values[partAfter] = after; err == nil && op == Updated {
		o.values[partBefore], err = d.row(r, r.before, partBefore, after)
	}
	return o, err
}

func (d *ChangeDecoder) operation() (ref.Val, error) {
	name, is := unquoted(d.parts[partOp])
	if !is {
		return nil, fmt.Errorf("field %s is missing, or not text: write the field with the operation as op under source.changes", d.envelope.Op)
	}
	if op := Operation(name); op != nil {
		return op, nil
	}
	if bytes.EqualFold(name, []byte("t")) || bytes.EqualFold(name, []byte("truncate")) {
		return nil, errors.New("a truncate does not say which rows go: let the source send a delete for each row")
	}
	return nil, fmt.Errorf("field %s is not insert, update or delete, nor i, c, r, u or d", d.envelope.Op)
}

// row decodes the fields of a record from a part. Those that it lacks are as in same, unless that is nil.
func (d *ChangeDecoder) row(r *Row, of *record, part int, same *Object) (*Object, error) {
	path := d.envelope.After
	if part == partBefore {
		path = d.envelope.Before
	}
	o := &Object{of: of, values: make([]ref.Val, len(of.needed))}
	switch raw := d.parts[part]; {
	case raw == nil && same == nil:
		return nil, fmt.Errorf("field %s is missing or null, and this operation needs the row there", path)
	case raw == nil:
	case raw[0] != '{':
		return nil, fmt.Errorf("field %s is not a record", path)
	default:
		if err := d.fields(r, o, raw, same != nil); err != nil {
			return nil, fmt.Errorf("in %s, %w", path, err)
		}
	}
	for i, v := range o.values {
		switch f := &r.fields[i]; {
		case v != nil:
		case same != nil:
			o.values[i] = same.values[i]
		case f.Type.Null:
			o.values[i] = types.NullValue
		default:
			return nil, fmt.Errorf("in %s, field %s is missing", path, f.Name)
		}
	}
	return o, nil
}

// fields fills a row with the fields that it has. With partial, null is like a missing field.
func (d *ChangeDecoder) fields(r *Row, o *Object, raw []byte, partial bool) error {
	in := d.decoder.json
	*d.decoder.buf = *bytes.NewBuffer(raw)
	in.Reset(d.decoder.buf, jsontext.AllowDuplicateNames(true)) // Open has checked them
	_, err := in.ReadToken()
	for next := 0; err == nil && in.PeekKind() == '"'; {
		var name []byte
		if name, err = in.ReadValue(); err != nil {
			return err
		}
		i := r.find(name, next)
		switch {
		case i < 0 || i >= len(o.values) || partial && in.PeekKind() == 'n':
			_, err = in.ReadValue()
		case o.values[i] != nil:
			return fmt.Errorf("two fields have a name like %s: say which one is meant with from", r.fields[i].Name)
		default:
			o.values[i], err = d.value(&r.fields[i])
		}
		if i >= 0 {
			next = i + 1
		}
	}
	return err
}

// find is like that of a record, but also knows other spellings.
func (r *Row) find(quoted []byte, next int) int {
	if i := r.after.find(quoted, next); i >= 0 {
		return i
	}
	var room [64]byte
	name, _ := unquoted(quoted)
	if i, has := r.plain[string(AppendPlain(room[:0], name))]; has {
		return i
	}
	return -1
}

// unavailable is what Debezium writes for a large value that an update has not changed.
const unavailable = "__debezium_unavailable_value"

func (d *ChangeDecoder) value(f *RowField) (ref.Val, error) {
	timed := f.Type.Kind == schema.Date || f.Type.Kind == schema.Timestamp
	switch kind := d.decoder.json.PeekKind(); {
	case kind == 'n' && !f.Type.Null:
		return nil, fmt.Errorf("field %s is null: write the type of its column with a ?", f.Name)
	case kind == '0' && timed:
		raw, err := d.decoder.json.ReadValue()
		if err != nil {
			return nil, err
		}
		return f.since1970(raw)
	}
	v, err := d.decoder.value(&f.Type, f.Name)
	if err != nil || !d.envelope.Debezium {
		return v, err
	}
	text, isText := v.(types.String)
	if isText && f.Type.Kind == schema.JSON { // Debezium writes it as a text
		if inner, is := unquoted([]byte(text)); is {
			if text = types.String(inner); text != unavailable && !jsontext.Value(inner).IsValid(jsontext.AllowDuplicateNames(true)) {
				return nil, fmt.Errorf("field %s is not json", f.Name)
			}
			v = text
		}
	}
	if b, _ := v.(types.Bytes); text == unavailable || string(b) == unavailable {
		return nil, fmt.Errorf("field %s has a placeholder and not its value: give the source table REPLICA IDENTITY FULL", f.Name)
	}
	return v, nil
}

// since1970 reads a date or a time that is a number.
func (f *RowField) since1970(raw []byte) (ref.Val, error) {
	if f.Unit == 0 {
		return nil, fmt.Errorf("field %s is a number: give its column the unit in which it counts from 1970", f.Name)
	}
	const secondsMax = 1 << 38 // after the year 9999
	n, err := strconv.ParseInt(string(raw), 10, 64)
	each, perSecond := max(1, int64(f.Unit/time.Second)), max(1, int64(time.Second/f.Unit))
	if whole := n / perSecond; err != nil || whole > secondsMax/each || whole < -secondsMax/each {
		return nil, fmt.Errorf("field %s is not a whole number that gives a year from 0 to 9999: check the unit of its column", f.Name)
	}
	at := time.Unix(n/perSecond*each, n%perSecond*int64(f.Unit)).UTC()
	if f.Type.Kind == schema.Timestamp {
		return types.Timestamp{Time: at}, nil
	}
	if !at.Equal(at.Truncate(24 * time.Hour)) {
		return nil, fmt.Errorf("field %s is not a time at midnight: check the unit of its column, or make it a timestamp", f.Name)
	}
	return dateOf(at), nil
}
