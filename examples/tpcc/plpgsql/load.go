package plpgsql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// Load copies the rows into their tables.
func (s *System) Load(ctx context.Context, b spec.Batch) error {
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		return errors.Join(
			copyRows(ctx, tx, "items", b.Items),
			copyRows(ctx, tx, "warehouses", b.Warehouses),
			copyRows(ctx, tx, "stock", b.Stock),
			copyRows(ctx, tx, "districts", b.Districts),
			copyRows(ctx, tx, "customers", b.Customers),
			copyRows(ctx, tx, "history", b.History),
			copyRows(ctx, tx, "orders", b.Orders),
			copyRows(ctx, tx, "new_orders", b.NewOrders),
			copyRows(ctx, tx, "order_lines", b.Lines),
		)
	})
}

// copyRows relies on the columns having the order of the fields.
func copyRows[K, R any](ctx context.Context, tx pgx.Tx, table string, entries []spec.Entry[K, R]) error {
	if len(entries) == 0 {
		return nil
	}
	var text []byte
	for _, e := range entries {
		if table != "history" { // which needs no key here
			text = appendFields(text, reflect.ValueOf(e.Key))
		}
		text = appendFields(text, reflect.ValueOf(e.Row))
		text[len(text)-1] = '\n'
	}
	if _, err := tx.Conn().PgConn().CopyFrom(ctx, bytes.NewReader(text), "COPY "+table+" FROM STDIN"); err != nil {
		return fmt.Errorf("load %s: %w", table, err)
	}
	return nil
}

// appendFields appends each field and a tab. The population's strings need no escapes.
func appendFields(text []byte, v reflect.Value) []byte {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		return append(text, "\\N\t"...)
	}
	v = reflect.Indirect(v)
	if at, is := reflect.TypeAssert[time.Time](v); is {
		return append(at.AppendFormat(text, time.RFC3339), '\t')
	}
	if v.Kind() != reflect.Struct {
		return fmt.Appendf(text, "%v\t", v)
	}
	for _, field := range v.Fields() {
		text = appendFields(text, field)
	}
	return text
}
