package registry

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Drop removes the tables of a version that readers don't see, with its marks and dead letters.
func (r *Registry) Drop(ctx context.Context, sink string, version int) error {
	return r.WithVersion(ctx, sink, version, func(ctx context.Context, all []Version, v Version) error {
		if v.Shown {
			return fmt.Errorf("readers see version %d of sink %s: promote another version first, or remove the whole sink with --all", version, sink)
		}
		others := slices.DeleteFunc(all, func(o Version) bool { return o.Sink != sink || o.Version == version })
		removal, err := r.removal(ctx, v, others)
		if err != nil {
			return err
		}
		foreign, err := r.ForeignIndexes(ctx, v, others)
		if err != nil {
			return err
		}
		for _, o := range others {
			if o.Shown && Written(o.Version) == Written(version) { // a replacement does not start a sink that has ended
				subject := heartbeat.Subject{Kind: heartbeat.Sink, Name: sink, Version: version}
				_ = heartbeat.HandOver(ctx, sqltable.Standard(r.DB), r.Dialect, subject, o.Version) // as in forgetHeartbeats
			}
		}
		r.forgetHeartbeats(ctx, sink, version)
		hidden := "NOT " + hasVersion(sink, version, "shown <> 0") // a failover may lose the promotion of its successor
		guards := []sqlviews.Guard{hidden}
		for _, o := range others {
			guards = append(guards, hasVersion(sink, o.Version, "1 = 1")) // or a version to which it leaves tables
		}
		if err := r.Briefly(ctx, v.TableNames(), removal, guards...); err != nil {
			return err
		}
		r.forgetFindings(ctx, sink, version)
		if len(foreign) > 0 {
			r.Log.Warn("indexes that were made by hand are gone with the old tables: to keep such an index, list it under indexes in the file",
				"sink", sink, "version", version, "indexes", strings.Join(foreign, ", "))
		}
		return nil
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
		versions := []int{0} // a captured sink has its verdict there
		for _, v := range all {
			if v.Sink != sink {
				continue
			}
			removal, err := r.removal(ctx, v, nil)
			if err != nil {
				return err
			}
			r.forgetHeartbeats(ctx, sink, v.Version)
			versions = append(versions, v.Version)
			p.Then, p.tables = append(p.Then, removal...), append(p.tables, v.TableNames()...)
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
		if err := p.Publish(ctx); err != nil {
			return err
		}
		r.forgetFindings(ctx, sink, versions...)
		return nil
	})
}

// forgetFindings deletes verdicts and skipped kinds. It must follow the removal of the tables, because a drop may give way
// to readers.
func (r *Registry) forgetFindings(ctx context.Context, sink string, versions ...int) {
	for _, version := range versions {
		view := viewstate.View{Name: sink, Version: version}
		verdicts.Forget(ctx, sqltable.Standard(r.DB), r.Dialect, view)
		_ = viewstate.On(sqltable.Standard(r.DB), r.Dialect).DeleteKindFacts(ctx, view) // a later version ignores what stays
	}
}

// forgetHeartbeats ignores errors, because a drop must not need privileges on that table.
func (r *Registry) forgetHeartbeats(ctx context.Context, sink string, version int) {
	_ = heartbeat.Forget(ctx, sqltable.Standard(r.DB), r.Dialect, heartbeat.Subject{Kind: heartbeat.Sink, Name: sink, Version: version})
}

// TableNames returns the names that the tables of a version have in the database.
func (v *Version) TableNames() []string {
	return xslices.Map(v.Tables, func(table string) string { return v.Kept.Table(table, v.Version) })
}

// removal returns the statements that remove a version, except what others use. Its row in the registry is
// the last to go, so they can be run again.
func (r *Registry) removal(ctx context.Context, v Version, others []Version) ([]string, error) {
	names, err := r.ownTables(ctx, v, others)
	slices.Reverse(names)
	return append(dropTables(r.Dialect, names), forget(r.Dialect, v.Sink, v.Version)...), err
}

// ownTables returns the tables and steps of a version that other versions of its sink don't use.
func (r *Registry) ownTables(ctx context.Context, v Version, others []Version) ([]string, error) {
	store := v.Store(r.Dialect)
	steps, err := r.stepTables(ctx, store)
	names := append(v.TableNames(), steps...)
	for _, o := range others {
		used := o.TableNames()
		shared := o.Store(r.Dialect).StepPrefix()
		names = slices.DeleteFunc(names, func(name string) bool {
			return slices.Contains(used, name) || strings.HasPrefix(name, shared) && name != store.Prefix
		})
	}
	return names, err
}

// ownIndex matches the names of the indexes that Waltz creates for materialized views, and for a table's indexes.
var ownIndex = regexp.MustCompile(`^waltz_|__v\d+_\d+$`)

// ForeignIndexes returns the indexes that were made by hand and would be dropped with a version, each as
// "index on table". others are the versions of its sink that stay.
func (r *Registry) ForeignIndexes(ctx context.Context, v Version, others []Version) (foreign []string, _ error) {
	tables, err := r.ownTables(ctx, v, others)
	if err != nil {
		return nil, err
	}

	for _, table := range tables {
		indexes, err := r.Catalog().IndexNames(ctx, table)
		if err != nil {
			return nil, fmt.Errorf("read the indexes of the table %s: %w", table, err)
		}
		for _, index := range slices.DeleteFunc(indexes, ownIndex.MatchString) {
			foreign = append(foreign, index+" on "+table)
		}
	}
	return foreign, nil
}

func dropTables(d sqldialect.Dialect, names []string) (statements []string) {
	if d != sqldialect.SQLite && len(names) > 0 { // one statement drops all tables or none
		return []string{"DROP TABLE IF EXISTS " + d.List(names...)}
	}
	for _, name := range names {
		statements = append(statements, "DROP TABLE IF EXISTS "+d.Quote(name))
	}
	return statements
}

// forget returns the statements that remove everything that is known of a version.
func forget(d sqldialect.Dialect, sink string, version int) []string {
	return append(viewstate.Forget(d, viewstate.View{Name: sink, Version: version}), unregister(sink, version))
}

func unregister(sink string, version int) string {
	return fmt.Sprintf("DELETE FROM waltz_sinks WHERE name = '%s' AND version = %d", sink, version)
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
func (r *Registry) stepTables(ctx context.Context, store upkeep.Store) ([]string, error) {
	f := &fill.Filler{Store: store, DB: r.DB}
	found, err := f.Objects(ctx)
	return found.Tables(), err
}
