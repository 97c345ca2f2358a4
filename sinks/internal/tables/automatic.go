package tables

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// This file has what a sink needs that makes and drops its versions by itself: see [Layout.Automatic].

// Presence is the little of a [Version] that is cheap to read.
type Presence struct {
	Version       int
	Shown, Paused bool
}

// Presences returns the versions of a sink, in ascending order. The registry must exist.
func (r *Registry) Presences(ctx context.Context, sink string) (all []Presence, err error) {
	query := fmt.Sprintf("SELECT version, shown <> 0, (paused & %d) <> 0 FROM waltz_sinks WHERE name = '%s' ORDER BY version", viewstate.Paused, sink)
	err = r.each(ctx, query, func(rows *sql.Rows) error {
		var p Presence
		err := rows.Scan(&p.Version, &p.Shown, &p.Paused)
		all = append(all, p)
		return err
	})
	return all, err
}

// Row returns the mark of a version in a partition, as applier.Fits needs it.
func (r *Registry) Row(ctx context.Context, sink string, version int, p txn.Partition) (_ driver.Row, found bool, _ error) {
	rows, err := r.Rows(ctx, sink, version)
	i := slices.IndexFunc(rows, func(row driver.Row) bool { return row.Partition == p })
	if err != nil || i < 0 {
		return driver.Row{}, false, err
	}
	return rows[i], true, nil
}

// Rows is like [Registry.Row], for all partitions of the version.
func (r *Registry) Rows(ctx context.Context, sink string, version int) ([]driver.Row, error) {
	return viewfit.Rows(ctx, r.state(), viewstate.View{Name: sink, Version: version})
}

// HasTable reports whether the database has a table.
func (r *Registry) HasTable(ctx context.Context, name string) (bool, error) {
	return r.catalog().Exists(ctx, name)
}

// Prepare creates the registry, and executes statements while no other process changes a sink.
func (r *Registry) Prepare(ctx context.Context, statements []string) error {
	if err := r.migrate(ctx, Layout{}); err != nil {
		return err
	}
	return r.locked(ctx, func(ctx context.Context) error { return sqlviews.Execute(ctx, r.DB, statements) })
}

// Transaction calls do in a transaction without time limits, and commits it if do succeeds.
func (r *Registry) Transaction(ctx context.Context, do func(*sql.Tx) error) error {
	f := &fill.Filler{Store: upkeep.Store{Dialect: r.Dialect}, DB: r.DB}
	return f.Transaction(ctx, do)
}

// IsDuplicate reports whether a row was refused because its key exists.
func IsDuplicate(err error) bool { return is(err, duplicateKey) }

// CopyFrom returns the statement that fills a table from that of another version, which has all its columns.
func (l Layout) CopyFrom(v *rules.View, version int) string {
	columns := l.Dialect.List(v.Names()...)
	return fmt.Sprintf("INSERT INTO %s (%s) SELECT %[2]s FROM %s", l.Dialect.Quote(l.Table(v)), columns, l.Dialect.Quote(Versioned(v.Table, version)))
}

// Discard is like [Registry.Drop], but the version may be gone already.
func (r *Registry) Discard(ctx context.Context, sink string, version int) error {
	err := r.Drop(ctx, sink, version)
	if err == nil {
		return nil
	}
	all, failed := r.Presences(ctx, sink)
	if failed != nil || slices.ContainsFunc(all, func(p Presence) bool { return p.Version == version }) {
		return err
	}
	return r.AfterDrop(ctx, sink, version, forget(r.Dialect, sink, version)) // a slow instance may have added marks
}

// AfterDrop executes statements, unless the registry has a version. Then the error is sqlviews.ErrChanged.
func (r *Registry) AfterDrop(ctx context.Context, sink string, version int, statements []string) error {
	return sqlviews.Execute(ctx, r.DB, statements, dropped(sink, version))
}

// DropTables drops all of some tables, or none.
func (r *Registry) DropTables(ctx context.Context, names ...string) error {
	return r.inUse(ctx, r.briefly(ctx, dropTables(r.Dialect, names)), names)
}

// beforePromotion refuses a version that a later one has overtaken, and gives PostgreSQL statistics of its
// tables. Those that materialized views read get them during the fill.
func (r *Registry) beforePromotion(ctx context.Context, l Layout, all []Version) error {
	if shown := shownOf(all, l.Sink.Name); shown.Version > l.Sink.Version {
		return fmt.Errorf("readers already see version %d of sink %s", shown.Version, l.Sink.Name)
	}
	if r.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	var statements []string
	for _, v := range l.Sink.Views {
		if plan := l.plan(); plan != nil {
			if _, read := plan.Reads[l.Table(v)]; read {
				continue
			}
		}
		statements = append(statements, "ANALYZE (SKIP_LOCKED) "+r.Dialect.Quote(l.Table(v)))
	}
	return r.Transaction(ctx, func(tx *sql.Tx) error { return upkeep.ExecAll(ctx, sqltable.Standard(tx), statements...) })
}
