package portable

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/applier/internal/sqltext"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Over returns a handle whose queries are translated.
func (t *Translator) Over(inner model.SQL) model.SQL { return handle{inner, t} }

type handle struct {
	model.SQL
	translator *Translator
}

func (h handle) Query(ctx context.Context, query string, args ...any) (model.Rows, error) {
	p := h.translator.plan(query)
	query, args, err := h.translator.bind(p, args)
	if err != nil {
		return nil, err
	}
	if h.translator.dialect == sqldialect.PostgreSQL {
		return h.postgres(p).Query(ctx, query, args...)
	}
	rows, err := h.SQL.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return &textRows{Rows: rows, computed: p.computed}, nil
}

func (h handle) QueryRow(ctx context.Context, query string, args ...any) model.Row {
	if h.translator.dialect != sqldialect.PostgreSQL {
		rows, err := h.Query(ctx, query, args...)
		return firstRow{rows, err}
	}
	p := h.translator.plan(query)
	query, args, err := h.translator.bind(p, args)
	if err != nil {
		return firstRow{err: err}
	}
	return h.postgres(p).QueryRow(ctx, query, args...)
}

// postgres returns the handle for a query. pgx gives local times, and the other drivers give UTC.
func (h handle) postgres(p *plan) model.SQL {
	if p.kept {
		return h.translator.zones.Over(model.View{SQL: h.SQL, Dialect: sqldialect.PostgreSQL})
	}
	return h.SQL
}

// firstRow is like *sql.Row.
type firstRow struct {
	rows model.Rows
	err  error
}

func (r firstRow) Scan(dest ...any) error {
	if r.err != nil {
		return r.err
	}
	defer func() { _ = r.rows.Close() }() // after another error
	for _, d := range dest {
		if _, raw := d.(*sql.RawBytes); raw {
			return errors.New("sql: RawBytes isn't allowed on Row.Scan")
		}
	}
	if !r.rows.Next() {
		return cmp.Or(r.rows.Err(), sql.ErrNoRows)
	}
	if err := r.rows.Scan(dest...); err != nil {
		return err
	}
	return r.rows.Close()
}

// textRows scan what database/sql refuses and pgx accepts: a text into a time, and a decimal such
// as 30.00 into an integer. They convert only after an error, so every other result is the
// driver's.
type textRows struct {
	model.Rows
	converts bool
	computed []bool // as in plan
}

// Scan gives an interface the integers that SQLite would have calculated itself as int64.
func (r *textRows) Scan(dest ...any) error {
	if err := r.scan(dest); err != nil {
		return err
	}
	for i := range min(len(dest), len(r.computed)) {
		if value, is := dest[i].(*any); is && r.computed[i] {
			text, _ := (*value).(string)
			if n, err := strconv.ParseInt(text, 10, 64); err == nil {
				*value = n
			}
		}
	}
	return nil
}

func (r *textRows) scan(dest []any) error {
	if !r.converts && r.Rows.Scan(dest...) == nil {
		return nil
	}
	r.converts = true
	converting := make([]any, len(dest))
	for i, d := range dest {
		converting[i] = d
		if v := reflect.ValueOf(d); v.Kind() == reflect.Pointer && !v.IsNil() && needsConversion(v.Type().Elem()) {
			converting[i] = converter{v.Elem()}
		}
	}
	return r.Rows.Scan(converting...)
}

func needsConversion(t reflect.Type) bool {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	isInteger := t.Kind() >= reflect.Int && t.Kind() <= reflect.Uint64
	return isInteger || t.ConvertibleTo(reflect.TypeFor[time.Time]()) || reflect.PointerTo(t).Implements(reflect.TypeFor[sql.Scanner]())
}

// converter scans into a time, an integer or an sql.Scanner, or into a pointer to one of them.
type converter struct{ to reflect.Value }

func (c converter) Scan(value any) error {
	if c.to.Kind() == reflect.Pointer {
		c.to.SetZero()
		if value == nil {
			return nil
		}
		c.to.Set(reflect.New(c.to.Type().Elem()))
		return converter{c.to.Elem()}.Scan(value)
	}
	err := c.assign(value)
	if err == nil {
		return nil
	}
	if at, is := sqltext.ParseTime(value); is && c.assign(at.UTC()) == nil {
		return nil
	}
	for _, number := range asNumbers(value) {
		if c.assign(number) == nil {
			return nil
		}
	}
	return err
}

// asNumbers returns the other forms of a decimal, with the exact ones first. A Scanner may know only
// those that SQLite itself calculates.
func asNumbers(value any) (all []any) {
	d, is := sqltext.ParseDecimal(value)
	if !is {
		return nil
	}
	if d.Floor().Compare(d) == 0 {
		all = append(all, d.Floor().String())
		if n, err := strconv.ParseInt(d.Floor().String(), 10, 64); err == nil {
			all = append(all, n, float64(n))
		}
	} else if f, err := strconv.ParseFloat(d.String(), 64); err == nil && f != math.Floor(f) {
		all = append(all, f)
	}
	return all
}

func (c converter) assign(value any) error {
	if scanner, is := c.to.Addr().Interface().(sql.Scanner); is {
		return scanner.Scan(value)
	}
	var signed sql.Null[int64]
	var unsigned sql.Null[uint64]
	switch at, isTime := value.(time.Time); {
	case value == nil:
		return fmt.Errorf("a %s can't hold NULL: scan into a pointer", c.to.Type())
	case isTime && c.to.Kind() == reflect.Struct:
		c.to.Set(reflect.ValueOf(at).Convert(c.to.Type()))
	case c.to.CanInt() && signed.Scan(value) == nil && !c.to.OverflowInt(signed.V):
		c.to.SetInt(signed.V)
	case c.to.CanUint() && unsigned.Scan(value) == nil && !c.to.OverflowUint(unsigned.V):
		c.to.SetUint(unsigned.V)
	default:
		return fmt.Errorf("a %s can't hold this %T", c.to.Type(), value)
	}
	return nil
}
