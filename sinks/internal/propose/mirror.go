package propose

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/debezium"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// mirror is a table of the source, as its changes show it.
type mirror struct {
	database, schema, table string
	name                    string // in the target
	exact                   bool   // another table has almost the same name

	changes  []change
	columns  []*column
	byName   map[string]*column
	partial  bool     // the rows have fields without a column
	declared []string // the key, if the changes name it
	key      []*column
	whyNoKey string

	rawSchema   []byte // of the last change
	described   map[string]*debezium.Field
	inference   inference
	insertLacks bool // an insert lacks a field that an earlier row has
	updateLacks bool // an update does
}

// change is a change of a row.
type change struct {
	op    expr.Op
	row   *value
	whole bool // it has neither a placeholder nor a value such as infinity
}

// column is a column of a mirror.
type column struct {
	*shape
	sqlName          string
	described        *debezium.Field // by the latest schema
	mayBeNull        bool            // by any schema
	retyped          bool            // two schemas give it different types
	inserts, updates int             // number of those that have the field
	encoded          bool            // a value was a decimal with a variable scale
	notBase64        bool
	negative         bool // Debezium has sent a negative number
	late             bool // the first rows lack the field
}

// newMirror returns a mirror for the table of the open change.
func newMirror(d *expr.ChangeDecoder, table string, data []byte) *mirror {
	m := &mirror{table: table, byName: map[string]*column{}, inference: inference{room: fieldsMax / 4}}
	m.database, m.schema = d.Qualifiers()
	var maxwell struct {
		Key []string `json:"primary_key_columns"`
	}
	if json.Unmarshal(data, &maxwell) == nil {
		m.declared = maxwell.Key
	}
	return m
}

// add adds the open change.
func (m *mirror) add(d *expr.ChangeDecoder, op expr.Op, isDebezium bool) {
	if op == expr.Truncated {
		m.changes = append(m.changes, change{op: op})
		return
	}
	if raw := d.Schema(); !bytes.Equal(raw, m.rawSchema) {
		m.describe(raw)
	}
	c := change{op: op, row: &value{form: object}, whole: true}
	fields := 0
	for name, raw := range d.Fields(rowPart(d, op)) {
		f := m.column(name, op)
		if f == nil {
			continue
		}
		fields++
		v := f.read(raw, isDebezium)
		if v == nil {
			c.whole = false
			continue
		}
		c.row.names = append(c.row.names, name)
		c.row.items = append(c.row.items, v)
		if op != expr.Deleted { // the other fields of a delete may be null, or made up
			m.inference.add(f.shape, v)
		}
	}
	lacks := fields < len(m.columns)
	m.insertLacks = m.insertLacks || lacks && op == expr.Inserted
	m.updateLacks = m.updateLacks || lacks && op == expr.Updated && m.described == nil
	m.changes = append(m.changes, c)
}

// column returns the column of a field that a change has, or nil.
func (m *mirror) column(name string, op expr.Op) *column {
	f := m.byName[name]
	switch {
	case op == expr.Deleted:
		return f
	case f == nil && (len(m.columns) == columnsMax || name == "" || hasVariable(name)):
		m.partial = true
		return nil
	case f == nil:
		f = &column{shape: newShape(name)}
		f.typed = true
		f.late = m.count(expr.Inserted)+m.count(expr.Updated) > 0
		m.byName[name] = f
		m.columns = append(m.columns, f)
	}
	f.describe(m.described[name])
	if op == expr.Inserted {
		f.inserts++
	} else {
		f.updates++
	}
	return f
}

func (m *mirror) describe(raw []byte) {
	m.rawSchema = bytes.Clone(raw)
	m.described = nil
	for _, f := range debezium.Columns(raw) {
		if m.described == nil {
			m.described = map[string]*debezium.Field{}
		}
		m.described[f.Name] = &f
	}
}

func (f *column) describe(by *debezium.Field) {
	if by == nil || by == f.described {
		return
	}
	f.described = by
	f.mayBeNull = f.mayBeNull || by.Optional
	t, known := by.ColumnType()
	switch was := f.fixed; {
	case f.retyped || !known:
	case was == nil:
		f.fixed = &t
	case was.Kind != t.Kind:
		f.retyped = true
		f.fixed = nil
	case t.Kind == schema.Decimal:
		whole := max(was.Digits-was.Scale, t.Digits-t.Scale)
		was.Scale = max(was.Scale, t.Scale)
		was.Digits = min(whole+was.Scale, decimalDigitsMax)
	}
}

// read returns a value in the form that it would have without a schema. It returns nil for a value
// that says nothing about the type.
func (f *column) read(raw []byte, isDebezium bool) *value {
	if isDebezium && debezium.IsPlaceholder(raw) || rules.IsSpecial(raw) && (f.fixed == nil || f.fixed.Kind != schema.Text) {
		return nil
	}
	v := parseValue(raw)
	if isDebezium && v.form == number && strings.HasPrefix(v.text, "-") {
		f.negative = true
	}
	if v.form == text {
		f.notBase64 = f.notBase64 || !base64Like.MatchString(v.text)
	}
	if isDebezium && v.form == object && len(v.names) == 2 {
		if digits, err := debezium.VariableDecimal(raw); err == nil {
			f.encoded = true
			return &value{form: number, text: digits}
		}
	}
	if f.described == nil {
		return v
	}
	if scale, is := f.described.Scale(); is && v.form == text {
		if digits, err := debezium.Decimal(v.text, scale); err == nil {
			return &value{form: number, text: digits}
		}
	}
	if unit := f.described.Unit(); unit != 0 && v.form == number {
		return timeOf(raw, unit)
	}
	if f.described.Logical == "io.debezium.time.IsoDate" {
		v.text = strings.TrimSuffix(v.text, "Z")
	}
	return v
}

// timeOf returns a number since 1970 as a string, or nil if it is out of range.
func timeOf(raw []byte, unit time.Duration) *value {
	field := expr.RowField{Field: schema.Field{Type: schema.Type{Kind: schema.Timestamp}}, Unit: unit}
	read, err := field.Value(raw, false)
	if err != nil {
		return nil
	}
	at, _ := read.Value().(time.Time)
	if unit == 24*time.Hour {
		return &value{form: text, text: at.Format(time.DateOnly)}
	}
	return &value{form: text, text: at.Format(time.RFC3339Nano)}
}

// variableScaleMin is the scale for decimals that may have any.
const variableScaleMin = 10

// typeOf returns the type of a column. keeps says that an update may lack its field.
func (m *mirror) typeOf(f *column, keeps bool) schema.Type {
	if f.fixed == nil && (f.encoded || f.described != nil && f.described.IsVariableDecimal()) {
		f.fixed = &schema.Type{Kind: schema.Decimal, Digits: decimalDigitsMax, Scale: min(max(f.scale, variableScaleMin), decimalDigitsMax)}
		f.encoded = true
	}
	t := f.scalarType()
	if t.Kind == schema.List || t.Kind == schema.Record {
		t.Kind = schema.JSON
	}
	if !slices.Contains(m.key, f) {
		t.Null = f.mayBeNull || f.nulls > 0 || f.blankIsNull() || f.inserts < m.count(expr.Inserted) || !keeps && f.updates < m.count(expr.Updated)
	} else if t.Kind == schema.Text || t.Kind == schema.Bytes { // MySQL needs a limit
		t.Length = 255
	}
	return t
}

func (m *mirror) count(op expr.Op) (n int) {
	for _, c := range m.changes {
		if c.op == op {
			n++
		}
	}
	return n
}

// altered returns the names of the columns that the source may have added, and of those that it has dropped.
func (m *mirror) altered(keeps bool) (added, dropped []string) {
	for _, f := range m.columns {
		switch {
		case m.described != nil && m.described[f.name] == nil:
			dropped = append(dropped, f.sqlName)
		case f.late && m.typeOf(f, keeps).Null:
			added = append(added, f.sqlName)
		}
	}
	return added, dropped
}

// doubt returns what a user should know about the type of a column, or "".
func (f *column) doubt() string {
	kind := f.kind()
	mayBeBigint := f.described == nil || f.described.Type == "int64"
	switch d := f.described; {
	case f.retyped:
		return "the source has changed its type"
	case f.encoded:
		return "the source allows any number of digits"
	case d != nil && d.Precision() > decimalDigitsMax:
		return "the source allows more digits"
	case d != nil && kind == schema.Int64 && strings.HasSuffix(d.Logical, "Time"):
		return "a time of day, as a number"
	case d != nil && d.Logical == "io.debezium.data.Bits":
		return "a BIT column, with its lowest byte first"
	case f.negative && kind == schema.Int64 && mayBeBigint:
		return "if it is an unsigned bigint, large values arrive negative: set Debezium's bigint.unsigned.handling.mode=precise"
	case d == nil && f.seen == 0:
		return "no value was seen, so the type is a guess"
	case d == nil && kind == schema.Int64 && times.MatchString(f.words):
		return "if it counts from 1970, write { type: timestamp, unit: ms }, with its unit"
	case d == nil && kind == schema.Text && !f.notBase64 && (money.MatchString(f.words) || rank(measures, f.words) >= 0):
		return "if it is an encoded decimal, write { type: 'decimal(10,2)', encoding: base64 }, with its scale"
	}
	return f.shape.doubt()
}
