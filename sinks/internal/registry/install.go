package registry

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Installer creates the tables of one version, or checks those that the user has created.
type Installer struct {
	tables.Layout
	Registry *Registry
	Guards   []sqlviews.Guard // must be true for the version to be created
	// CheckSteps checks what the user has created for the materialized views. Only external tables need it.
	CheckSteps func(context.Context, tables.Layout) error
}

// Install creates the tables of a sink, unless they exist. Then start returns the high-water marks
// from which the sink begins. It creates no SQL views. If the database has the
// same version with other rules, Install changes nothing and returns a [*MeaningError].
func (in Installer) Install(ctx context.Context, start func(context.Context) ([]int64, error)) error {
	if err := in.RefusalIn(ctx, in.Registry.Catalog()); err != nil {
		return err
	}
	if err := in.Registry.Migrate(ctx); err != nil {
		return err
	}
	all, v, err := in.installed(ctx)
	switch {
	case err != nil:
		return err
	case v != nil && v.Unverified(in.Sink) && !in.Sink.AcceptsTables:
		return in.crashSafe(ctx)
	case v != nil:
		return errors.Join(in.Registry.AcceptDescriptors(ctx, *v, in.Layout), in.crashSafe(ctx))
	case in.External:
		return in.register(ctx, all, start)
	}
	return in.Registry.Locked(ctx, func(ctx context.Context) error { return in.create(ctx, start) })
}

// installed returns all versions, and among them that of a layout, or nil. It must have the same rules.
func (in Installer) installed(ctx context.Context) ([]Version, *Version, error) {
	all, err := in.Registry.Versions(ctx)
	for i := range all {
		if v := &all[i]; v.Sink == in.Sink.Name && v.Version == in.Sink.Version {
			return all, v, errors.Join(err, v.Fits(in.Layout))
		}
	}
	return all, nil, err
}

// VersionOf returns the version that a layout describes.
func VersionOf(l tables.Layout) Version {
	v := Version{Sink: l.Sink.Name, Version: l.Sink.Version, Fingerprint: l.Sink.Fingerprint(), show: l.Sink.Declared.Append(l.Show()), copied: l.Automatic}
	v.Tables = l.Sink.TableNames()
	v.private = l.Sink.Private
	v.Kept = l.Sink.Kept
	if l.ViewPlan() != nil || v.Kept.Steps != 0 { // the steps of earlier versions need a sweep
		v.Stamp = noPlan
	}
	return v
}

// register adds a version whose tables the user has created. It takes no lock, because the table of the
// lock may be missing, and this user can't create it.
func (in Installer) register(ctx context.Context, all []Version, start func(context.Context) ([]int64, error)) error {
	v := VersionOf(in.Layout)
	err := errors.Join(unclaimed(all, v.Sink, viewsOf(v.show)), in.check(ctx))
	if err != nil {
		return err
	}
	if v.Start, err = start(ctx); err != nil {
		return err
	}
	// The migration of version 1 has its SQL views.
	v.Shown = v.Version == 1 && !slices.ContainsFunc(all, func(other Version) bool { return other.Sink == v.Sink })
	err = sqlviews.Execute(ctx, in.Registry.DB, []string{in.insertion(v) + in.Registry.UnlessDuplicate()})
	if err == nil || tables.IsDuplicate(err) { // another process may have been faster
		_, _, err = in.installed(ctx)
	}
	return err
}

// UnlessDuplicate returns the end of an INSERT for which instances race. On PostgreSQL, which logs
// every error, the loser then inserts no row. Other databases return a duplicate key.
func (r *Registry) UnlessDuplicate() string {
	if r.Dialect == sqldialect.PostgreSQL {
		return " ON CONFLICT DO NOTHING"
	}
	return ""
}

// create creates the tables, after it has made sure that their SQL views can be created, too.
func (in Installer) create(ctx context.Context, start func(context.Context) ([]int64, error)) error {
	all, exists, err := in.installed(ctx)
	if exists != nil || err != nil {
		return err
	}
	v := VersionOf(in.Layout)
	p, err := in.Registry.Plan(ctx, all, v)
	if err != nil {
		return err
	}
	if err := in.freeTables(ctx); err != nil {
		return err
	}
	if err := p.Try(ctx, in.Layout); err != nil {
		return err
	}
	if v.Start, err = start(ctx); err != nil {
		return err
	}

	// Readers see a first version at once, so it needs its indexes.
	in.Bulk = in.Bulk && ShownOf(all, v.Sink).Version != 0
	create := sqlcatalog.Closed(in.Dialect, in.Create()...)
	err = sqlviews.Execute(ctx, in.Registry.DB, slices.Concat(in.Drop(), create, []string{in.insertion(v)}), in.Guards...)
	if err != nil && in.Dialect == sqldialect.MySQL { // it has committed each statement, and the next start may have other columns
		if _, exists, failed := in.installed(ctx); exists == nil && failed == nil && !Refused(err) {
			err = errors.Join(err, sqlviews.Execute(ctx, in.Registry.DB, in.Drop()))
		}
	}
	return err
}

// freeTables returns an error if the name of a table that is to be created is in use. An empty table with
// the right columns is free: MySQL keeps it if a process dies before the version is in the registry.
func (in Installer) freeTables(ctx context.Context) error {
	v := VersionOf(in.Layout)
	found, err := in.Registry.publisher().Objects(ctx, v.TableNames())
	if err != nil {
		return err
	}
	for _, view := range in.NewTables() {
		name := in.Table(view)
		o, exists := found[name]
		if !exists {
			continue
		}
		columns, err := in.columns(ctx, name)
		if err != nil {
			return err
		}
		delete(columns, viewstate.PartitionColumn)
		if o.View || len(columns) != len(view.Columns) || slices.ContainsFunc(view.Names(), func(c string) bool { return columns[c].Name == "" }) {
			return foreignName(name)
		}
		switch err := in.Registry.DB.QueryRowContext(ctx, "SELECT 1 FROM "+in.Dialect.Quote(name)+" LIMIT 1").Scan(new(int)); {
		case err == nil:
			return foreignName(name)
		case !errors.Is(err, sql.ErrNoRows):
			return fmt.Errorf("look at table %s: %w", name, err)
		}
	}
	return nil
}

// insertion returns the statement that adds a version to the registry.
func (in Installer) insertion(v Version) string {
	v.show = withDescriptors(v.show, in.Sink.Descriptors)
	now := time.Now().UnixMilli()
	var paused viewstate.PauseBit
	if v.Stamp != "" {
		paused = viewstate.Fenced
	}
	return fmt.Sprintf(
		"INSERT INTO waltz_sinks (name, version, fingerprint, tables, show_sql, start_marks, shown, shown_at, paused, created_at) VALUES ('%s', %d, '%s', '%s', %s, %s, %d, %d, %d, %d)",
		v.Sink, v.Version, viewstate.JoinStamp(v.Fingerprint, v.Stamp), viewstate.JoinTables(v.Tables, v.Kept), in.Registry.asJSON(v.show), in.Registry.asJSON(v.Start), asInt(v.Shown), int64(asInt(v.Shown))*now, paused, now,
	)
}

// asJSON returns a text in SQL that has a value as JSON.
func (r *Registry) asJSON(value any) string { return r.Dialect.QuoteText(string(toJSON(value))) }

// toJSON encodes a value that consists of texts and whole numbers, which can't fail.
func toJSON(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic("tables: " + err.Error())
	}
	return text
}
