package expr

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/textfile"
)

// Decoder turns JSON into records. It skips fields that no expression reads. It is not for
// concurrent use.
type Decoder struct {
	env  *Env
	json *jsontext.Decoder
	buf  *bytes.Buffer
}

// NewDecoder returns a decoder for the records of an environment. Compile all expressions
// first.
func (e *Env) NewDecoder() *Decoder {
	buf := new(bytes.Buffer)
	return &Decoder{env: e, buf: buf, json: jsontext.NewDecoder(buf)}
}

// Decode decodes one record. The data may be empty if no expression reads a field.
func (d *Decoder) Decode(data []byte) (*Object, error) {
	if len(data) == 0 && !slices.Contains(d.env.root.needed, true) {
		data = []byte("{}")
	}
	if _, err := d.begin(data); err != nil {
		return nil, err
	}
	o, err := d.object(d.env.root)
	if err != nil {
		if at := string(d.json.StackPointer()); strings.Count(at, "/") > 1 { // in a list or another record
			err = fmt.Errorf("%w, at %q", err, at)
		}
		return nil, err
	}
	if err := d.end(); err != nil {
		return nil, err
	}
	return o, nil
}

// begin makes the decoder read data. It returns the JSON in it.
func (d *Decoder) begin(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) {
		return nil, errors.New("the data is in UTF-16, and JSON must be in UTF-8")
	}
	data = textfile.WithoutMark(data)
	*d.buf = *bytes.NewBuffer(data)
	d.json.Reset(d.buf)
	return data, nil
}

// end reports data after the record.
func (d *Decoder) end() error {
	if rest := bytes.TrimSpace(d.json.UnreadBuffer()); len(rest) > 0 {
		return fmt.Errorf("%d bytes follow the record: a transaction has one, and waltz log import makes one of each line of a file", len(rest))
	}
	return nil
}

func (d *Decoder) object(r *record) (*Object, error) {
	if k := d.json.PeekKind(); k != '{' {
		return nil, d.unexpected(r.schema.Name, "a record")
	}
	if _, err := d.json.ReadToken(); err != nil {
		return nil, err
	}
	o := &Object{of: r, values: make([]ref.Val, len(r.needed))}
	next := 0 // fields usually come in the order of the schema
	for d.json.PeekKind() == '"' {
		name, err := d.json.ReadValue()
		if err != nil {
			return nil, err
		}
		i := r.find(name, next)
		if i < 0 || !r.needed[i] {
			if i >= 0 {
				next = i + 1
			}
			if err := d.json.SkipValue(); err != nil {
				return nil, err
			}
			continue
		}
		next = i + 1
		if o.values[i], err = d.value(&r.schema.Fields[i].Type, r.schema.Fields[i].Name); err != nil {
			return nil, err
		}
	}
	if _, err := d.json.ReadToken(); err != nil {
		return nil, err
	}
	for i, v := range o.values {
		if v == nil && r.needed[i] {
			if f := r.schema.Fields[i]; !f.Type.Null {
				return nil, fmt.Errorf("field %s is missing", f.Name)
			}
			o.values[i] = types.NullValue
		}
	}
	return o, nil
}

// find returns the field with a quoted name, or -1. It begins with field next.
func (r *record) find(quoted []byte, next int) int {
	name := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(name, '\\') >= 0 {
		name, _ = jsontext.AppendUnquote(nil, quoted) // the decoder has checked it
	}
	fields := r.schema.Fields
	for n := range fields {
		i := next + n
		if i >= len(fields) {
			i -= len(fields)
		}
		if string(name) == fields[i].Name {
			return i
		}
	}
	return -1
}

// value decodes the value of a field.
func (d *Decoder) value(t *schema.Type, field string) (ref.Val, error) {
	kind := d.json.PeekKind()
	if kind == 'n' {
		_, err := d.json.ReadToken()
		switch {
		case t.Null || err != nil:
			return types.NullValue, err
		case t.Kind == schema.List || t.Kind == schema.Record:
			return nil, fmt.Errorf("field %s is null: declare it as { type: %s, null: true, of: ... }", field, t.Kind)
		}
		return nil, fmt.Errorf("field %s is null: write %s? as its type", field, t)
	}
	switch t.Kind {
	case schema.List:
		return d.list(t, field)
	case schema.Record:
		return d.object(d.env.provider.records[t.Name])
	case schema.JSON:
		raw, err := d.json.ReadValue()
		return types.String(raw), err
	}
	switch {
	case t.Kind == schema.Bool && (kind == 't' || kind == 'f'):
		token, err := d.json.ReadToken()
		return types.Bool(token.Bool()), err
	case t.Kind == schema.Timestamp && kind == '0':
		return nil, fmt.Errorf("%w: declare a number as int64; %s", d.unexpected(field, t.String()), Milliseconds)
	case kind != '"' && (kind != '0' || !t.Number()): // large numbers are often written as text, and so is all of CSV
		return nil, d.unexpected(field, t.String())
	}
	raw, err := d.json.ReadValue()
	if err != nil {
		return nil, err
	}
	return stringOrNumber(t, field, raw)
}

// stringOrNumber decodes the value of a field from a valid JSON string or number.
func stringOrNumber(t *schema.Type, field string, raw []byte) (ref.Val, error) {
	text := raw
	if raw[0] == '"' {
		if text = raw[1 : len(raw)-1]; bytes.IndexByte(text, '\\') >= 0 {
			text, _ = jsontext.AppendUnquote(nil, raw) // ReadValue has checked it
		}
	}
	if t.Null && len(text) == 0 && t.Kind == schema.Decimal { // an empty cell; scalar accepts any text for a decimal
		return types.NullValue, nil
	}
	v, want := scalar(t, text)
	if d, is := v.(*Decimal); is && !d.Valid() || want != "" && t.Kind != schema.Text {
		if trimmed := bytes.TrimSpace(text); len(trimmed) > 0 && len(trimmed) < len(text) { // as in cells of a table
			v, want = scalar(t, trimmed)
		}
	}
	switch {
	case want == "":
		return v, nil
	case t.Null && len(text) == 0 && t.Kind != schema.Text: // an empty cell
		return types.NullValue, nil
	}
	return nil, fmt.Errorf("field %s %s", field, want)
}

func (d *Decoder) list(t *schema.Type, field string) (ref.Val, error) {
	if d.json.PeekKind() != '[' {
		return nil, d.unexpected(field, "a list")
	}
	if _, err := d.json.ReadToken(); err != nil {
		return nil, err
	}
	var all []ref.Val
	for d.json.PeekKind() != ']' {
		v, err := d.value(t.Elem, field)
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	_, err := d.json.ReadToken()
	return types.NewRefValList(d.env.adapter, all), err
}

// scalar reads a value from its text. If that is not possible, it says why.
func scalar(t *schema.Type, text []byte) (_ ref.Val, wrong string) {
	switch t.Kind {
	case schema.Decimal:
		return ParseDecimal(text), ""
	case schema.Int64, schema.Int32:
		return integer(t, text)
	case schema.Float64:
		f, err := strconv.ParseFloat(string(text), 64)
		return types.Double(f), wrongIf(err != nil, "is not a float64")
	case schema.Bool:
		yes := bytes.EqualFold(text, []byte("true"))
		return types.Bool(yes), wrongIf(!yes && !bytes.EqualFold(text, []byte("false")), "is not bool")
	case schema.Date:
		if day, err := ParseDate(string(text)); err == nil {
			return day, ""
		}
		at, err := ParseTime(string(text)) // programs without a type for dates write midnight
		hour, minute, second := at.Clock()
		return dateOf(at), wrongIf(err != nil || hour+minute+second+at.Nanosecond() > 0, "is not a date of the form YYYY-MM-DD")
	case schema.Timestamp:
		at, err := ParseTime(string(text))
		return types.Timestamp{Time: at.UTC()}, wrongIf(err != nil, "is not a time such as 2026-03-01T10:00:00Z or 2026-03-01 10:00:00+01")
	case schema.Bytes:
		b, err := base64.StdEncoding.AppendDecode([]byte{}, text)
		return types.Bytes(b), wrongIf(err != nil, "is not base64")
	}
	if t.Length > 0 && len(text) > t.Length && utf8.RuneCount(text) > t.Length {
		return nil, fmt.Sprintf("has more than %d characters", t.Length)
	}
	return types.String(text), ""
}

// integer reads a whole number, also if it is written as 3.0 or 1.2E7.
func integer(t *schema.Type, text []byte) (_ ref.Val, wrong string) {
	if t.Unsigned {
		n, err := strconv.ParseUint(string(text), 10, 64)
		return ofUnsigned(n), wrongIf(err != nil, "is not a uint64")
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	fits := err == nil
	if !fits {
		d := ParseDecimal(text)
		if !d.Valid() {
			return nil, "is not a number"
		}
		small, large, exact := d.Scaled(0)
		if !exact {
			return nil, fmt.Sprintf("has digits after the point, so it does not fit into %s: make it a decimal", t)
		}
		n, fits = small, large == nil
	}
	if !fits || t.Kind == schema.Int32 && n != int64(int32(n)) {
		return nil, fmt.Sprintf("does not fit into %s", t)
	}
	return types.Int(n), ""
}

func wrongIf(wrong bool, text string) string {
	if wrong {
		return text
	}
	return ""
}

// unexpected says that a field has another type. It never has the value itself.
func (d *Decoder) unexpected(field, want string) error {
	if _, err := d.json.ReadValue(); err != nil { // a mistake in the JSON is the better message
		return fmt.Errorf("the data is not valid JSON: %w", err)
	}
	return fmt.Errorf("field %s is not %s", field, want)
}
