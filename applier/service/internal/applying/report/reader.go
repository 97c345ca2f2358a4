package report

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/internal/sqltext"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/portable"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Reader reads the rows of one report into its Go type. It may be used concurrently.
type Reader struct {
	report     *model.Report
	dialect    sqldialect.Dialect
	columns    []sqltable.Column
	selected   string // the names of the columns
	stored     string // their values, in the form that a table would have
	translator *portable.Translator
}

// NewReader returns the reader of a report that has been resolved. log may be nil.
func NewReader(r *model.Report, d sqldialect.Dialect, log *warnings.Log) *Reader {
	columns := r.Rows.Columns[r.Rows.Keys:]
	var names, stored []string
	for _, c := range columns {
		name := d.Quote(c.Name)
		names = append(names, name)
		stored = append(stored, asStored(d, "r."+name, &c.Type)+" AS "+name)
	}
	return &Reader{
		report: r, dialect: d, columns: columns, selected: strings.Join(names, ", "), stored: strings.Join(stored, ", "),
		translator: portable.New(d, map[string][]sqltable.Column{r.Name: columns}, log),
	}
}

// asStored gives a value on SQLite the form that it would have in a table. Package portable relies on that.
func asStored(d sqldialect.Dialect, value string, t *schema.Type) string {
	switch {
	case d.KeepsText(t):
		return fmt.Sprintf("waltz_decimal_stored(waltz_decimal_round(%s, %d), %[2]d)", value, t.Scale)
	case d == sqldialect.SQLite && t.Kind == schema.Timestamp:
		return "waltz_time(" + value + ")"
	case d == sqldialect.SQLite && t.Kind == schema.Date:
		return "waltz_date(" + value + ")"
	}
	return value
}

// Read appends rows to a slice of the report's type. source is the query for all rows of the report, and
// clauses follow its FROM.
func (r *Reader) Read(ctx context.Context, v model.View, source, clauses string, args []any, to reflect.Value) error {
	name := r.dialect.Quote(r.report.Name)
	with := fmt.Sprintf("WITH %s AS (SELECT %s FROM (%s\n) AS r) ", name, r.stored, source)
	handle := r.translator.Over(prefixed{v.SQL, with})
	withQuery := func(err error) error {
		if err == nil || clauses == "" {
			return err
		}
		return fmt.Errorf("SELECT * FROM %s %s: %w", r.report.Name, clauses, err)
	}
	rows, err := handle.Query(ctx, "SELECT "+r.selected+" FROM "+name+" "+clauses, args...)
	if err != nil {
		return withQuery(err)
	}
	defer func() { _ = rows.Close() }() // Err has reported any error
	into := make([]any, len(r.columns))
	for i, c := range r.columns {
		into[i] = targetFor(c.Type.Kind)
	}
	cells := make([]schema.Value, 1+len(into)) // the first is for the key
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		for i, c := range r.columns {
			cells[1+i], err = valueOf(into[i], &c.Type)
			if err != nil {
				return fmt.Errorf("column %s: %w", c.Name, err)
			}
		}
		key, packed := r.report.Rows.OfCells(cells)
		row := reflect.New(r.report.RowType).Elem()
		if err := r.report.Rows.Unpack(key, packed, row); err != nil {
			return err
		}
		to.Set(reflect.Append(to, row))
	}
	return withQuery(rows.Err())
}

// prefixed puts a WITH clause in front of each query, after that has been translated.
type prefixed struct {
	model.SQL
	with string
}

func (p prefixed) Query(ctx context.Context, query string, args ...any) (model.Rows, error) {
	return p.SQL.Query(ctx, p.with+query, args...)
}

// targetFor returns a variable into which every driver can scan a value.
func targetFor(k schema.Kind) any {
	switch k {
	case schema.Timestamp, schema.Date:
		return new(sql.NullTime)
	case schema.Bool:
		return new(sql.NullBool)
	case schema.Float64:
		return new(sql.NullFloat64)
	}
	return new(sql.NullString)
}

// valueOf converts what was scanned. The column of a report may have another type than its field.
func valueOf(scanned any, t *schema.Type) (schema.Value, error) {
	switch v := scanned.(type) {
	case *sql.NullTime:
		if v.Valid && t.Kind == schema.Date {
			return schema.ParseValue(v.Time.UTC().Format(time.DateOnly), t)
		}
		return orNull(schema.Value{Int: v.Time.UnixMicro()}, v.Valid, t)
	case *sql.NullBool:
		if v.Valid && v.Bool {
			return schema.Value{Int: 1}, nil
		}
		return orNull(schema.Value{}, v.Valid, t)
	case *sql.NullFloat64:
		return orNull(schema.Value{Int: int64(math.Float64bits(v.Float64))}, v.Valid, t)
	}
	text := scanned.(*sql.NullString)
	if !text.Valid || !t.Number() {
		return orNull(schema.Value{Text: text.String}, text.Valid, t)
	}
	number, is := sqltext.ParseDecimal(text.String)
	if !is {
		return schema.Value{}, errors.New("the value is not a number")
	}
	rounded := number.Round(t.Scale)
	if t.Kind != schema.Decimal && rounded.Compare(number) != 0 {
		return schema.Value{}, errors.New("the value is not an integer: round it in the SELECT, or make the field a float64 or a decimal")
	}
	value, err := schema.ParseValue(rounded.String(), t)
	if err != nil {
		return value, fmt.Errorf("the number does not fit into %s", t)
	}
	return value, nil
}

func orNull(v schema.Value, valid bool, t *schema.Type) (schema.Value, error) {
	switch {
	case valid:
		return v, nil
	case t.Null:
		return schema.Null, nil
	}
	return v, errors.New("the value is NULL: make the field a pointer, or use coalesce in the SELECT")
}
