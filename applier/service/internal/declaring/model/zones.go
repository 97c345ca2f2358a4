package model

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/waltz"
)

// withoutLocalZone returns a declaration whose functions get no time in time.Local, from the log or
// from the database. The date, the weekday and the text of such a time would depend on the host.
func (d Declaration) withoutLocalZone() Declaration {
	declared := d
	if zones := shape.ZonesOf(d.Type, d.JSON); zones != nil {
		d.Decode = func(c waltz.Committed) (any, error) {
			value, err := declared.Decode(c)
			if err != nil {
				return value, err
			}
			return zones.Decoded(reflect.ValueOf(value), c.Data).Interface(), nil
		}
	}
	if d.Apply != nil {
		var scanned ScanZones
		d.Apply = func(ctx context.Context, tx View, c waltz.Committed, value any) error {
			return declared.Apply(ctx, View{SQL: scanned.Over(tx), Dialect: tx.Dialect}, c, value)
		}
	}
	return d
}

// ScanZones replaces time.Local in the results of queries. Its zero value is ready, and it may be
// used concurrently.
type ScanZones struct {
	byType sync.Map // of *shape.Zones, by the type of a destination
}

// Over returns a handle that scans no local times. Those of PostgreSQL are in UTC. Those of SQLite
// have the offset of their text.
func (z *ScanZones) Over(v View) SQL {
	if v.Dialect == sqldialect.MySQL { // its driver is set to UTC
		return v.SQL
	}
	return zonedSQL{v.SQL, zoning{z, v.Dialect}}
}

type zoning struct {
	*ScanZones
	dialect sqldialect.Dialect
}

func (z zoning) scan(row Row, dest []any) error {
	if err := row.Scan(dest...); err != nil {
		return err
	}
	for _, d := range dest {
		if v := reflect.ValueOf(d); v.Kind() == reflect.Pointer && !v.IsNil() {
			z.replace(v.Elem())
		}
	}
	return nil
}

func (z zoning) replace(to reflect.Value) {
	value := to
	if to.Kind() == reflect.Interface {
		value = to.Elem()
	}
	if value.Kind() <= reflect.Complex128 || value.Kind() == reflect.String {
		return
	}
	known, has := z.byType.Load(value.Type())
	if !has {
		known, _ = z.byType.LoadOrStore(value.Type(), shape.ZonesOf(value.Type(), true))
	}
	zone := func(time.Time) *time.Location { return time.UTC }
	if z.dialect == sqldialect.SQLite {
		zone = shape.FixedZone
	}
	if replaced, changed := known.(*shape.Zones).Replace(value, zone); changed {
		to.Set(replaced)
	}
}

type zonedSQL struct {
	SQL
	zoning zoning
}

func (s zonedSQL) QueryRow(ctx context.Context, query string, args ...any) Row {
	return zonedRow{s.SQL.QueryRow(ctx, query, args...), s.zoning}
}

func (s zonedSQL) Query(ctx context.Context, query string, args ...any) (Rows, error) {
	rows, err := s.SQL.Query(ctx, query, args...)
	if err != nil {
		return rows, err
	}
	return zonedRows{rows, s.zoning}, nil
}

type zonedRow struct {
	row    Row
	zoning zoning
}

func (r zonedRow) Scan(dest ...any) error { return r.zoning.scan(r.row, dest) }

type zonedRows struct {
	Rows
	zoning zoning
}

func (r zonedRows) Scan(dest ...any) error { return r.zoning.scan(r.Rows, dest) }
