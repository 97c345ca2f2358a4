package expr

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/sinks/internal/debezium"
)

// Changes of rows are decoded in two steps, because the types of a row's fields depend on its table,
// whose name may come last. The first step finds the parts, and the second one reads the rows.

// Envelope says where the data has the parts of a change. Each is a path such as source.table.
type Envelope struct {
	Table             []string // their values are joined with points; nil if all changes are of one table
	Op, Before, After string
	Debezium          bool // the parts may be inside payload, and there are tombstones
}

// Part is a part of a change.
type Part int

// The parts of a change. Those of the table's name follow.
const (
	partOp Part = iota
	Before
	After
	partSchema // Debezium's description of the change, or another program's name of a schema
	partDatabase
	partSourceSchema
	partTable
)

// Op is what a change does.
type Op string

// The operations.
const (
	Inserted  Op = "insert"
	Updated   Op = "update"
	Deleted   Op = "delete"
	Truncated Op = "truncate"
	Notice    Op = "notice" // the message changes no row
)

// Operation returns what the name of an operation means, or "".
func Operation(name []byte) Op {
	var room [24]byte
	switch string(AppendPlain(room[:0], name)) {
	case "insert", "i", "create", "c", "read", "r", "bootstrap-insert":
		return Inserted
	case "update", "u":
		return Updated
	case "delete", "d":
		return Deleted
	case "truncate", "t":
		return Truncated
	case "bootstrap-start", "bootstrap-complete", "table-create", "table-alter", "table-drop", "database-create", "database-alter", "database-drop": // of Maxwell
		return Notice
	}
	return ""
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
	part  Part // if there are no inner steps
	inner []*step
}

func (s *step) add(path []string, part Part) {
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
	origin   []byte
}

// NewDecoder returns a decoder. No path of the envelope may be the beginning of another one.
func (e *Envelope) NewDecoder() *ChangeDecoder {
	buf := new(bytes.Buffer)
	d := &ChangeDecoder{envelope: e, decoder: Decoder{buf: buf, json: jsontext.NewDecoder(buf)}, parts: make([][]byte, int(partTable)+len(e.Table))}
	paths := append([]string{e.Op, e.Before, e.After}, e.Table...)
	for i, path := range paths {
		part := Part(i)
		if part > After {
			part += partTable - After - 1
		}
		d.root.add(strings.Split(path, "."), part)
	}
	optional := func(path string, part Part) {
		overlaps := func(other string) bool {
			return strings.HasPrefix(path+".", other+".") || strings.HasPrefix(other, path+".")
		}
		if !slices.ContainsFunc(paths, overlaps) {
			d.root.add(strings.Split(path, "."), part)
		}
	}
	if slices.Contains(e.Table, "source.table") {
		optional("source.db", partDatabase)
		optional("source.schema", partSourceSchema)
	} else {
		optional("database", partDatabase)
	}
	if e.Debezium {
		d.root.inner = append(d.root.inner, &step{name: "payload", inner: slices.Clone(d.root.inner)})
	}
	optional("schema", partSchema)
	return d
}

// Open finds the parts of a change, and returns the name of its table, which is valid until the next
// call. It returns false for a message that changes no row, such as a tombstone or a heartbeat.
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
	if d.isNotice() {
		return nil, false, nil
	}
	d.table = d.table[:0]
	for i, path := range d.envelope.Table {
		name, is := Unquoted(d.parts[int(partTable)+i])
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

// isNotice reports whether the open message is one that a source sends between changes.
func (d *ChangeDecoder) isNotice() bool {
	op, has := Unquoted(d.parts[partOp])
	switch {
	case !d.envelope.Debezium:
		return Operation(op) == Notice
	case has:
		return string(op) == "m" // of pg_logical_emit_message
	}
	return !d.Has(Before) && !d.Has(After) && debezium.IsNotice(d.data)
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
		name, _ := Unquoted(raw)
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

// Unquoted returns the text of a valid JSON value, if it is one.
func Unquoted(raw []byte) ([]byte, bool) {
	if len(raw) == 0 || raw[0] != '"' {
		return nil, false
	}
	if bytes.IndexByte(raw, '\\') < 0 {
		return raw[1 : len(raw)-1], true
	}
	text, err := jsontext.AppendUnquote(nil, raw)
	return text, err == nil
}

// Operation returns what the open change does.
func (d *ChangeDecoder) Operation() (Op, error) {
	name, is := Unquoted(d.parts[partOp])
	if !is {
		return "", fmt.Errorf("field %s is missing, or not text: write the field with the operation as op under source.changes", d.envelope.Op)
	}
	if op := Operation(name); op != "" {
		return op, nil
	}
	return "", fmt.Errorf("field %s is not insert, update or delete, nor truncate, i, c, r, u, d or t", d.envelope.Op)
}

// Has reports whether the open change has a part that is not null.
func (d *ChangeDecoder) Has(part Part) bool { return d.parts[part] != nil }

// Deleted returns the part with the row that a delete is for. Some programs have only one field for a row.
func (d *ChangeDecoder) Deleted() Part {
	if !d.Has(Before) && d.Has(After) {
		return After
	}
	return Before
}

// Path returns the field that has Before or After.
func (d *ChangeDecoder) Path(part Part) string {
	if part == Before {
		return d.envelope.Before
	}
	return d.envelope.After
}

// Schema returns the JSON of the schema that Debezium has sent with the open change, or nil.
func (d *ChangeDecoder) Schema() []byte {
	if !d.envelope.Debezium {
		return nil
	}
	return d.parts[partSchema]
}

// Qualifiers returns the names of the database and the schema, as far as the open change has them in
// the usual fields.
func (d *ChangeDecoder) Qualifiers() (database, schema string) {
	name, _ := Unquoted(d.parts[partDatabase])
	database = string(name)
	name, is := Unquoted(d.parts[partSourceSchema])
	if !is {
		name, _ = Unquoted(d.parts[partSchema])
	}
	return database, string(name)
}

// Origin returns the table of the open change, with its database and schema as far as the change
// has them in the usual fields. It is valid until the next call.
func (d *ChangeDecoder) Origin() []byte {
	d.origin = d.origin[:0]
	if d.envelope.Table == nil {
		return d.origin
	}
	for _, part := range [...]Part{partDatabase, partSourceSchema, partSchema} {
		if name, is := Unquoted(d.parts[part]); is {
			d.origin = append(append(d.origin, name...), '.')
		}
	}
	d.origin = append(d.origin, d.table...)
	return d.origin
}
