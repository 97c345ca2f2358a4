package rowtype

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/rowkey"
	"github.com/waltz-log/waltz/internal/sql/rowpack"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Row is a packed row without its key. It begins with a byte 1, and then has the values as package rowpack writes
// them. It is never stored.
type Row string

// Missing stands for a row that does not exist.
const Missing Row = ""

// Limits that hold on every database, in bytes.
const (
	RowMax   = 1 << 20
	IndexMax = 2000 // for the texts of the key, and for those of an index
)

// Most keys and rows fit into these sizes, and are then taken apart and put together on the stack.
const (
	usualColumns  = 32
	usualRowBytes = 1024
)

// Key returns the text of a key, which must be addressable.
func (t *Type) Key(key reflect.Value) (string, error) {
	cells := make([]schema.Value, 0, 8)
	for i := range t.Keys {
		f := &t.fields[i]
		v, err := f.get(f.in(key), &f.column)
		if err != nil {
			return "", fmt.Errorf("column %s: %w", t.Columns[i].Name, err)
		}
		cells = append(cells, v)
	}
	text := t.keyOf(cells)
	if len(text) > IndexMax {
		return "", fmt.Errorf("the key has more than %d bytes", IndexMax)
	}
	return text, nil
}

// keyOf returns the text of the key with which cells begin.
func (t *Type) keyOf(cells []schema.Value) string {
	return rowkey.Text(t.Columns[:t.Keys], cells)
}

// Cells appends the values of a key's columns, and then those of the row if it is not missing.
func (t *Type) Cells(to []schema.Value, key string, row Row) []schema.Value {
	for i := range t.Keys {
		part := key
		if t.Keys > 1 {
			part, key, _ = strings.Cut(key, "/")
			if strings.Contains(part, "%") { // Replace always allocates
				part = rowkey.Unescape(part)
			}
		}
		v := schema.Value{Text: part}
		if kind := t.Columns[i].Type.Kind; kind != schema.Text && kind != schema.UUID {
			v, _ = schema.ParseValue(part, &t.Columns[i].Type) // Key has made it
		}
		to = append(to, v)
	}
	return unpack(to, row)
}

// needed is like Cells, but leaves the cells of the key empty if neither a field nor an index has them.
func (t *Type) needed(to []schema.Value, key string, row Row) []schema.Value {
	if len(t.echoes)+len(t.indexed) > 0 {
		return t.Cells(to, key, row)
	}
	return unpack(append(to, make([]schema.Value, t.Keys)...), row)
}

// Values appends the values of the columns outside the key.
func (r Row) Values(to []schema.Value) []schema.Value { return unpack(to, r) }

// Form describes how a column's values are packed. Columns with the same form can be compared, whatever their limits.
func (t *Type) Form(column int) (form string, isJSON bool) {
	c := t.Columns[column].Type
	wide := schema.Type{Kind: c.Kind, Scale: c.Scale, Null: c.Null}
	if c.Kind == schema.Int32 {
		wide.Kind = schema.Int64
	}
	return wide.String() + t.fields[column].inner, t.fields[column].structured
}

func unpack(to []schema.Value, row Row) []schema.Value {
	return rowpack.Unpack(to, string(row[min(1, len(row)):]))
}

// Changed appends the names of the columns in which two rows differ. If a row has no values, that is all columns.
func (t *Type) Changed(to []string, before, after Row) []string {
	whole := len(before) <= 1 || len(after) <= 1
	before = before[min(1, len(before)):]
	after = after[min(1, len(after)):]

	for i := range t.Columns {
		var was, is schema.Value
		if !whole && i >= t.Keys {
			was, before = rowpack.Cut(before)
			is, after = rowpack.Cut(after)
		}
		if whole || was != is {
			to = append(to, t.Columns[i].Name)
		}
	}
	return to
}

// OfCells is the reverse of Cells.
func (t *Type) OfCells(cells []schema.Value) (key string, row Row) {
	return t.keyOf(cells), pack(cells[t.Keys:])
}

func pack(cells []schema.Value) Row {
	return Row(rowpack.Append(append(make([]byte, 0, usualRowBytes), 1), cells))
}

// Pack packs a row, which must be addressable. Its error says which value fits no column, and does not have the value.
func (t *Type) Pack(key string, row reflect.Value) (Row, error) {
	cells := t.needed(make([]schema.Value, 0, usualColumns), key, Missing)
	for i := range t.echoes {
		e := &t.echoes[i]
		if v, err := e.get(e.in(row), &e.codec.column); !e.in(row).IsZero() && (err != nil || v.Int != cells[e.column].Int || v.Text != cells[e.column].Text) {
			return Missing, fmt.Errorf("column %s is not what the key says", t.Columns[e.column].Name)
		}
	}
	for i := t.Keys; i < len(t.fields); i++ {
		f := &t.fields[i]
		v, err := f.get(f.in(row), &f.column)
		if err != nil {
			return Missing, fmt.Errorf("column %s: %w", t.Columns[i].Name, err)
		}
		cells = append(cells, v)
	}
	for n, index := range t.indexed {
		size := 0
		for _, i := range index {
			size += len(cells[i].Text)
		}
		if size > IndexMax {
			return Missing, fmt.Errorf("the index on %s would have more than %d bytes", strings.Join(t.Indexes[n], ", "), IndexMax)
		}
	}
	packed := pack(cells[t.Keys:])
	if len(packed) > RowMax {
		return Missing, fmt.Errorf("the row has more than %d bytes", RowMax)
	}
	return packed, nil
}

// Unpack fills a zero row, which must be addressable. Of a missing row, it fills only the fields that repeat the key.
func (t *Type) Unpack(key string, packed Row, row reflect.Value) error {
	cells := t.needed(make([]schema.Value, 0, usualColumns), key, packed)
	for i := range t.echoes {
		e := &t.echoes[i]
		if err := e.set(e.in(row), cells[e.column], &e.codec.column); err != nil {
			return fmt.Errorf("column %s: %w", t.Columns[e.column].Name, err)
		}
	}
	for i := t.Keys; i < len(cells); i++ {
		f := &t.fields[i]
		if err := f.set(f.in(row), cells[i], &f.column); err != nil {
			return fmt.Errorf("column %s: %w", t.Columns[i].Name, err)
		}
	}
	return nil
}
