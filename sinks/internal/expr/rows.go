package expr

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"iter"
	"strconv"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// RowField is a field of a table's rows.
type RowField struct {
	schema.Field
	Exact bool          // else capitals and _ in its name don't count
	Unit  time.Duration // of a date or time that is a number since 1970; 0 if it is always a text
}

// Row describes the rows of a table. The rules of its mirror are checked against a record d with the
// fields op, before, which has the old key, and after.
type Row struct {
	Env    *Env
	Record schema.Type

	fields []RowField
	plain  map[string]int // indexes of the fields that are not exact
	after  *record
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
		{Name: "op", Type: schema.Type{Kind: schema.Text}},
		{Name: "before", Type: schema.Type{Kind: schema.Record, Name: "record.before", Fields: all[:keys]}},
		{Name: "after", Type: schema.Type{Kind: schema.Record, Name: "record.after", Fields: all}},
	}}
	if r.Env, err = New(r.Record, kinds); err != nil {
		return nil, err
	}
	r.after = r.Env.provider.records["record.after"]
	return r, nil
}

// Split finds the JSON of a row's first fields in a part of the open change. It is nil for a field
// that the row lacks. width is the number of all fields of the row, also of those that r does not know.
func (d *ChangeDecoder) Split(r *Row, part Part, fields [][]byte) (width int, err error) {
	clear(fields)
	switch raw := d.parts[part]; {
	case raw == nil:
		return 0, fmt.Errorf("field %s is missing or null, and this operation needs the row there", d.Path(part))
	case raw[0] != '{':
		return 0, fmt.Errorf("field %s is not a record", d.Path(part))
	}
	next := 0
	err = d.eachField(part, func(name, value []byte) error {
		width++
		i := r.find(name, next)
		if i < 0 {
			return nil
		}
		if next = i + 1; i >= len(fields) {
			return nil
		}
		if fields[i] != nil {
			return fmt.Errorf("in %s, two fields have a name like %s: say which one is meant with from", d.Path(part), r.fields[i].Name)
		}
		fields[i] = value
		return nil
	})
	return width, err
}

// Names returns the names of the fields of the new row.
func (d *ChangeDecoder) Names() (names []string) {
	for name := range d.Fields(After) {
		names = append(names, name)
	}
	return names
}

// Fields returns the name and the JSON of each field of a part. It has none unless it is a record.
func (d *ChangeDecoder) Fields(part Part) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		if raw := d.parts[part]; raw == nil || raw[0] != '{' {
			return
		}
		_ = d.eachField(part, func(quoted, value []byte) error { // Open has checked the JSON
			name, _ := Unquoted(quoted)
			if !yield(string(name), value) {
				return io.EOF
			}
			return nil
		})
	}
}

// eachField calls do with the JSON of each name and value of a part that is a record.
func (d *ChangeDecoder) eachField(part Part, do func(name, value []byte) error) error {
	raw, in := d.parts[part], d.decoder.json
	*d.decoder.buf = *bytes.NewBuffer(raw)
	in.Reset(d.decoder.buf, jsontext.AllowDuplicateNames(true)) // Open has checked them
	_, err := in.ReadToken()
	read := func() []byte {
		var value []byte
		if err == nil {
			value, err = in.ReadValue()
		}
		end := int(in.InputOffset())
		return raw[end-len(value) : end]
	}
	for err == nil && in.PeekKind() == '"' {
		name := read()
		if value := read(); err == nil {
			err = do(name, value)
		}
	}
	return err
}

// Find returns the index of the field with a name, or -1.
func (r *Row) Find(name string) int {
	quoted, err := jsontext.AppendQuote(nil, name)
	if err != nil {
		return -1
	}
	return r.find(quoted, 0)
}

// find is like that of a record, but also knows other spellings.
func (r *Row) find(quoted []byte, next int) int {
	if i := r.after.find(quoted, next); i >= 0 {
		return i
	}
	var room [64]byte
	name, _ := Unquoted(quoted)
	if i, has := r.plain[string(AppendPlain(room[:0], name))]; has {
		return i
	}
	return -1
}

// Value reads the JSON of the field, which is not null. With quotedJSON, a string in a field of type
// json contains the JSON.
func (f *RowField) Value(raw []byte, quotedJSON bool) (ref.Val, error) {
	number := raw[0] == '-' || '0' <= raw[0] && raw[0] <= '9'
	switch kind := f.Type.Kind; {
	case kind == schema.JSON && quotedJSON && raw[0] == '"':
		inner, _ := Unquoted(raw)
		if !jsontext.Value(inner).IsValid(jsontext.AllowDuplicateNames(true)) {
			return nil, fmt.Errorf("field %s is not json", f.Name)
		}
		return types.String(inner), nil
	case kind == schema.JSON:
		return types.String(raw), nil
	case kind == schema.Bool && (raw[0] == 't' || raw[0] == 'f'):
		return types.Bool(raw[0] == 't'), nil
	case number && (kind == schema.Date || kind == schema.Timestamp):
		return f.since1970(raw)
	case raw[0] == '"', number && f.Type.Number():
		return stringOrNumber(&f.Type, f.Name, raw)
	}
	return nil, fmt.Errorf("field %s is not %s", f.Name, f.Type)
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
