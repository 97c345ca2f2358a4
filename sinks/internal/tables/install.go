package tables

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Install creates the tables of a sink, unless they exist. Then start returns the high-water marks
// from which the sink begins. [Registry.Refresh] creates the SQL views. If the database has the
// same version with other rules, Install changes nothing and returns a [*MeaningError].
func (r *Registry) Install(ctx context.Context, l Layout, start func(context.Context) ([]int64, error)) error {
	if err := r.refusal(ctx, l); err != nil {
		return err
	}
	if err := r.migrate(ctx, l); err != nil {
		return err
	}
	all, v, err := r.installed(ctx, l)
	switch {
	case err != nil:
		return err
	case v != nil:
		return r.crashSafe(ctx, l)
	case l.External:
		return r.register(ctx, l, all, start)
	}
	return r.locked(ctx, func(ctx context.Context) error { return r.create(ctx, l, start) })
}

// installed returns all versions, and among them that of a layout, or nil. It must have the same rules.
func (r *Registry) installed(ctx context.Context, l Layout) ([]Version, *Version, error) {
	all, err := r.Versions(ctx)
	for i := range all {
		if v := &all[i]; v.Sink == l.Sink.Name && v.Version == l.Sink.Version {
			return all, v, errors.Join(err, v.Fits(l))
		}
	}
	return all, nil, err
}

// version returns the version that a layout describes.
func (l Layout) version() Version {
	v := Version{Sink: l.Sink.Name, Version: l.Sink.Version, Fingerprint: l.Sink.Fingerprint(), show: l.Show(), copied: l.Automatic}
	for _, view := range l.Sink.Views {
		v.Tables = append(v.Tables, view.Table)
	}
	if l.plan() != nil {
		v.stamp = noPlan
	}
	return v
}

// register adds a version whose tables the user has created. It takes no lock, because the table of the
// lock may be missing, and this user can't create it.
func (r *Registry) register(ctx context.Context, l Layout, all []Version, start func(context.Context) ([]int64, error)) error {
	v := l.version()
	err := errors.Join(unclaimed(all, v.Sink, viewsOf(v.show)), r.check(ctx, l))
	if err != nil {
		return err
	}
	if v.Start, err = start(ctx); err != nil {
		return err
	}
	// The migration of version 1 has its SQL views.
	v.Shown = v.Version == 1 && !slices.ContainsFunc(all, func(other Version) bool { return other.Sink == v.Sink })
	if err = sqlviews.Execute(ctx, r.DB, []string{r.insertion(v)}); is(err, duplicateKey) { // another process was faster
		_, _, err = r.installed(ctx, l)
	}
	return err
}

// create creates the tables, after it has made sure that their SQL views can be created, too.
func (r *Registry) create(ctx context.Context, l Layout, start func(context.Context) ([]int64, error)) error {
	all, exists, err := r.installed(ctx, l)
	if exists != nil || err != nil {
		return err
	}
	v := l.version()
	p, err := r.plan(ctx, all, v)
	if err != nil {
		return err
	}
	if err := r.freeTables(ctx, l); err != nil {
		return err
	}
	if err := r.tryChanges(ctx, l, p); err != nil {
		return err
	}
	if v.Start, err = start(ctx); err != nil {
		return err
	}
	err = sqlviews.Execute(ctx, r.DB, slices.Concat(l.Drop(), l.Create(), []string{r.insertion(v)}), l.Guards...)
	if err != nil && r.Dialect == sqldialect.MySQL { // it has committed each statement, and the next start may have other columns
		if _, exists, failed := r.installed(ctx, l); exists == nil && failed == nil && !refused(err) {
			err = errors.Join(err, sqlviews.Execute(ctx, r.DB, l.Drop()))
		}
	}
	return err
}

// freeTables returns an error if the name of a table that is to be created is in use. An empty table with
// the right columns is free: MySQL keeps it if a process dies before the version is in the registry.
func (r *Registry) freeTables(ctx context.Context, l Layout) error {
	v := l.version()
	found, err := r.publisher().Objects(ctx, v.tables())
	if err != nil {
		return err
	}
	for _, view := range l.Sink.Views {
		name := l.Table(view)
		o, exists := found[name]
		if !exists {
			continue
		}
		columns, err := r.columns(ctx, name)
		if err != nil {
			return err
		}
		delete(columns, partitionColumn)
		if o.View || len(columns) != len(view.Columns) || slices.ContainsFunc(view.Names(), func(c string) bool { return columns[c].Name == "" }) {
			return foreignName(name)
		}
		switch err := r.DB.QueryRowContext(ctx, "SELECT 1 FROM "+r.Dialect.Quote(name)+" LIMIT 1").Scan(new(int)); {
		case err == nil:
			return foreignName(name)
		case !errors.Is(err, sql.ErrNoRows):
			return fmt.Errorf("look at table %s: %w", name, err)
		}
	}
	return nil
}

// insertion returns the statement that adds a version to the registry.
func (r *Registry) insertion(v Version) string {
	now := time.Now().UnixMilli()
	var paused viewstate.PauseBit
	if v.stamp != "" {
		paused = viewstate.Fenced
	}
	return fmt.Sprintf(
		"INSERT INTO waltz_sinks (name, version, fingerprint, tables, show_sql, start_marks, shown, shown_at, paused, created_at) VALUES ('%s', %d, '%s', '%s', %s, %s, %d, %d, %d, %d)",
		v.Sink, v.Version, viewstate.JoinStamp(v.Fingerprint, v.stamp), strings.Join(v.Tables, " "), r.asJSON(v.show), r.asJSON(v.Start), asInt(v.Shown), int64(asInt(v.Shown))*now, paused, now,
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
