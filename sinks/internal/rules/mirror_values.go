package rules

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/debezium"
	"github.com/waltz-log/waltz/sinks/internal/expr"
)

// special is a value of a source that a column can't hold. It has the name of its key under replace.
type special string

const (
	infinity      special = "infinity"
	minusInfinity special = "minus_infinity"
	notANumber    special = "nan"
	zeroDate      special = "zero_date"
	unavailable   special = "unavailable"
	missing       special = "missing"
)

// IsSpecial reports whether a JSON value would be special in a column for times, such as infinity.
func IsSpecial(raw []byte) bool {
	return specialOf(&schema.Type{Kind: schema.Timestamp}, raw, false) != ""
}

// specialOf returns which special value a field has, or "". days says that a number counts days.
func specialOf(t *schema.Type, raw []byte, days bool) special {
	timed := t.Kind == schema.Date || t.Kind == schema.Timestamp
	switch {
	case timed && debezium.Infinity(raw, days) > 0:
		return infinity
	case timed && debezium.Infinity(raw, days) < 0:
		return minusInfinity
	case raw[0] != '"' || !timed && !t.Number():
		return ""
	case timed && bytes.HasPrefix(raw, []byte(`"0000-00-00`)):
		return zeroDate
	case raw[len(raw)-2] <= '9':
		return ""
	}
	switch strings.ToLower(string(raw[1 : len(raw)-1])) {
	case "infinity", "+infinity", "positive_infinity":
		return infinity
	case "-infinity", "negative_infinity":
		return minusInfinity
	case "nan":
		return notANumber
	}
	return ""
}

// readSchema finds what the schema of the open event says about each field.
func (r *rowReader) readSchema() {
	raw := r.in.Schema()
	if bytes.Equal(raw, r.schema) {
		return
	}
	r.schema = append(r.schema[:0], raw...)
	clear(r.described)
	for _, f := range debezium.Columns(raw) {
		if i := r.row.Find(f.Name); i >= 0 {
			r.described[i] = &f
		}
	}
}

// cell returns the value of a column. raw is the JSON of its field, or nil.
func (r *rowReader) cell(part expr.Part, i int, raw []byte) (Value, error) {
	f, column := &r.fields[i], &r.direct.View.Columns[i]
	wrong := func(err error) (Value, error) {
		return Value{}, fmt.Errorf("in %s, %w", r.in.Path(part), err)
	}
	switch {
	case raw == nil && r.mayLack(i):
		return r.options[i].replace[missing], nil
	case (raw == nil || raw[0] == 'n') && f.Type.Null:
		return schema.Null, nil
	case raw == nil:
		return wrong(fmt.Errorf("field %s is missing", f.Name))
	case raw[0] == 'n':
		return wrong(fmt.Errorf("field %s is null: write the type of its column with a ?", f.Name))
	}
	unit := f.Unit
	if described := r.described[i]; described != nil {
		unit = cmp.Or(described.Unit(), unit)
	}
	what := specialOf(&f.Type, raw, unit == 24*time.Hour)
	if r.isPlaceholder(raw) {
		what = unavailable
	}
	switch replacement, given := r.options[i].replace[what]; {
	case given:
		return replacement, nil
	case what == zeroDate && f.Type.Null:
		return schema.Null, nil
	case what == unavailable:
		return wrong(fmt.Errorf("field %s of a new row has a placeholder, as after a change of its key: to continue without the value, give its column "+
			"replace: { unavailable: null }, which needs a new version unless its type has a ?; to prevent it, give the source table REPLICA IDENTITY FULL", f.Name))
	case what != "" && f.Type.Kind != schema.Float64:
		return wrong(fmt.Errorf("field %s has a value that %s can't hold: say what it becomes, such as with replace: { %s: null }", f.Name, f.Type, what))
	}
	out, err := r.decode(i, raw)
	if err != nil {
		return wrong(err)
	}
	value, err := column.valueOf(out, r.in.sink.NaN)
	if errors.Is(err, expr.ErrNotDecimal) && r.in.sink.envelope.Debezium {
		err = fmt.Errorf("%w: if it is base64, give the column encoding: base64, or set Debezium's decimal.handling.mode to string", err)
	}
	if err != nil {
		rule := r.direct.put
		if part == expr.Before {
			rule = r.direct.delete
		}
		return Value{}, &Error{Code: CodeValue, Rule: r.view + "/" + rule.Name, Column: column.Name, Err: err}
	}
	return value, nil
}

// decode reads a field that is neither null nor special.
func (r *rowReader) decode(i int, raw []byte) (ref.Val, error) {
	f, described := r.fields[i], r.described[i]
	switch kind := f.Type.Kind; {
	case f.Type.Number():
		text, encoded, err := r.decimal(i, raw)
		if err != nil {
			return nil, fmt.Errorf("field %s %w", f.Name, err)
		}
		if encoded {
			raw = []byte(text)
		}
	case kind == schema.Bool && len(raw) <= len(`"1"`):
		if yes, err := strconv.ParseBool(strings.Trim(string(raw), `"`)); err == nil {
			return types.Bool(yes), nil
		}
	case described != nil && described.Unit() != 0:
		f.Unit = described.Unit()
	case described != nil && described.Logical == "io.debezium.time.IsoDate" && kind == schema.Date:
		raw = bytes.Replace(raw, []byte("Z"), nil, 1)
	}
	return f.Value(raw, r.in.sink.envelope.Debezium)
}

// decimal returns the digits of a number if it is encoded.
func (r *rowReader) decimal(i int, raw []byte) (text string, encoded bool, err error) {
	if raw[0] == '{' && r.in.sink.envelope.Debezium {
		text, err = debezium.VariableDecimal(raw)
		return text, true, err
	}
	scale, encoded := r.fields[i].Type.Scale, r.options[i].base64
	if described := r.described[i]; described != nil {
		scale, encoded = described.Scale()
	}
	if !encoded || raw[0] != '"' {
		return "", false, nil
	}
	digits, _ := expr.Unquoted(raw)
	text, err = debezium.Decimal(string(digits), scale)
	return text, true, err
}
