package registry

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Drop removes the tables of a version that readers don't see, with its marks and dead letters.
func (r *Registry) Drop(ctx context.Context, sink string, version int) error {
	return r.WithVersion(ctx, sink, version, func(ctx context.Context, _ []Version, v Version) error {
		if v.Shown {
			return fmt.Errorf("readers see version %d of sink %s: promote another version first, or remove the whole sink with --all", version, sink)
		}
		removal, err := r.removal(ctx, v)
		if err != nil {
			return err
		}
		r.forgetHeartbeats(ctx, sink, version)
		hidden := "NOT " + hasVersion(sink, version, "shown <> 0") // a failover may lose the promotion of its successor
		return r.Briefly(ctx, v.tables(), removal, hidden)
	})
}

// DropAll removes all versions of a sink, and the SQL views through which they are read.
func (r *Registry) DropAll(ctx context.Context, sink string) error {
	return r.Locked(ctx, func(ctx context.Context) error {
		all, err := r.Settled(ctx, sink)
		if err != nil {
			return err
		}
		p, err := r.Plan(ctx, all, Version{Sink: sink})
		if err != nil {
			return err
		}
		for _, v := range all {
			if v.Sink != sink {
				continue
			}
			removal, err := r.removal(ctx, v)
			if err != nil {
				return err
			}
			r.forgetHeartbeats(ctx, sink, v.Version)
			p.Then, p.tables = append(p.Then, removal...), append(p.tables, v.tables()...)
		}
		if p.Then == nil {
			return fmt.Errorf("the database has no sink %s", sink)
		}
		r.forgetHeartbeats(ctx, sink, 0) // those of a captured sink
		checkpoints := viewstate.CheckpointsTable(sink)
		if exists, err := r.Catalog().Exists(ctx, checkpoints); err != nil {
			return err
		} else if exists {
			p.Then = append(dropTables(r.Dialect, []string{checkpoints}), p.Then...)
		}
		return p.Publish(ctx)
	})
}

// forgetHeartbeats ignores errors, because a drop must not need privileges on that table.
func (r *Registry) forgetHeartbeats(ctx context.Context, sink string, version int) {
	_ = heartbeat.Forget(ctx, sqltable.Standard(r.DB), r.Dialect, heartbeat.Subject{Kind: heartbeat.Sink, Name: sink, Version: version})
}

// tables returns the names that the tables of a version have in the database.
func (v *Version) tables() []string {
	return xslices.Map(v.Tables, func(table string) string { return viewstate.SinkTable(table, v.Version) })
}

// removal returns the statements that remove a version. Its row in the registry is the last to go,
// so they can be run again.
func (r *Registry) removal(ctx context.Context, v Version) ([]string, error) {
	steps, err := r.stepTables(ctx, v.Sink, v.Version)
	names := append(v.tables(), steps...)
	slices.Reverse(names)
	return append(dropTables(r.Dialect, names), forget(r.Dialect, v.Sink, v.Version)...), err
}

func dropTables(d sqldialect.Dialect, names []string) (statements []string) {
	if d != sqldialect.SQLite { // one statement drops all tables or none
		return []string{"DROP TABLE IF EXISTS " + d.List(names...)}
	}
	for _, name := range names {
		statements = append(statements, "DROP TABLE IF EXISTS "+d.Quote(name))
	}
	return statements
}

// forget returns the statements that remove everything that is known of a version.
func forget(d sqldialect.Dialect, sink string, version int) []string {
	row := fmt.Sprintf("DELETE FROM waltz_sinks WHERE name = '%s' AND version = %d", sink, version)
	return append(viewstate.Forget(d, viewstate.View{Name: sink, Version: version}), row)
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
	return sqlviews.Execute(ctx, r.DB, statements, "NOT "+hasVersion(sink, version, "1 = 1"))
}

// DropTables drops all of some tables, or none.
func (r *Registry) DropTables(ctx context.Context, names ...string) error {
	return r.Briefly(ctx, names, dropTables(r.Dialect, names))
}

// stepTables returns the tables that the database has for the materialized views of a version.
func (r *Registry) stepTables(ctx context.Context, sink string, version int) ([]string, error) {
	f := &fill.Filler{Store: tables.StoreOf(r.Dialect, sink, version), DB: r.DB}
	found, err := f.Objects(ctx)
	return found.Tables(), err
}
