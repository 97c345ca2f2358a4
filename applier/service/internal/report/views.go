package report

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
)

// State returns the store for the state of the reports, behind a connection.
func (s *Site) State(c sqltable.Conn) viewstate.Reports {
	return viewstate.On(c, s.Dialect).Reports(s.Service)
}

// Locked calls do while no other process changes the schema of the database.
func (s *Site) Locked(ctx context.Context, db *sql.DB, do func(context.Context) error) error {
	m, err := migrations.New(db, migrations.Dialect(s.Dialect.ID()), migrations.Options{})
	if err != nil {
		return err
	}
	return m.While(ctx, do)
}

// Digests returns what [viewstate.Reports.Views] has when some views are published.
func Digests(views []sqlviews.View) map[string]string {
	all := map[string]string{}
	for _, v := range views {
		all[v.Name] = fmt.Sprintf("%x", sha256.Sum256([]byte(v.SQL)))
	}
	return all
}

// CheckName returns an error if a name is taken by something that is not among the views of the reports.
func (s *Site) CheckName(ctx context.Context, db *sql.DB, name string) error {
	conn := sqltable.Standard(db)
	exists, err := sqlcatalog.On(conn, s.Dialect).Exists(ctx, name)
	if err != nil || !exists {
		return err
	}
	own, err := s.State(conn).Views(ctx) // it is read afterwards, because a view is recorded before it is created
	if _, is := own[name]; err != nil || is {
		return err
	}
	return fmt.Errorf("report %s: the database already has a table or a view with this name: give the report another one", name)
}

// Publish replaces the SQL views of the reports. Call it within [Site.Locked]. After a crash, the next
// call finishes the work.
func (s *Site) Publish(ctx context.Context, db *sql.DB, views []sqlviews.View, guards ...sqlviews.Guard) error {
	conn := sqltable.Standard(db)
	was, err := s.State(conn).Views(ctx)
	if err != nil {
		return err
	}
	existing, err := sqlcatalog.On(conn, s.Dialect).Relations(ctx)
	if err != nil {
		return err
	}
	exists := func(name string) bool {
		return slices.Contains(existing, sqlcatalog.Relation{Name: name, View: true})
	}
	wanted := Digests(views)
	pending := maps.Clone(was)
	var change sqlviews.Change
	for _, v := range views {
		if was[v.Name] == wanted[v.Name] && exists(v.Name) {
			continue
		}
		if err := s.CheckName(ctx, db, v.Name); err != nil {
			return err
		}
		change.Stale = append(change.Stale, v)
		pending[v.Name] = ""
	}
	for _, name := range slices.Sorted(maps.Keys(was)) {
		if wanted[name] == "" && exists(name) {
			change.Gone = append(change.Gone, name)
			pending[name] = ""
		}
	}
	change.Own = slices.Sorted(maps.Keys(pending))
	change.Locks = slices.DeleteFunc(slices.Clone(change.Own), func(name string) bool { return pending[name] != "" || !exists(name) })
	// The digests change together with the views, so that no failover comes between them.
	state := s.State(conn)
	var before, after []string
	for _, name := range change.Own {
		if pending[name] == "" {
			before = append(before, state.SetView(name, ""))
		}
		if wanted[name] == "" {
			after = append(after, state.ForgetView(name))
		} else if pending[name] == "" {
			after = append(after, state.SetView(name, wanted[name]))
		}
	}
	if err := sqlviews.Briefly(ctx, db, s.Dialect, slices.Concat(before, statementsOf(s.Dialect, &change), after), guards...); err != nil {
		return fmt.Errorf("change the SQL views of the reports: %w", err)
	}
	return nil
}

func statementsOf(d sqldialect.Dialect, c *sqlviews.Change) (all []string) {
	if d == sqldialect.PostgreSQL && len(c.Stale)+len(c.Gone) > 0 {
		return c.Statements()
	}
	for _, name := range c.Gone {
		all = append(all, "DROP VIEW IF EXISTS "+d.Quote(name))
	}
	for _, v := range c.Stale {
		if d == sqldialect.MySQL {
			all = append(all, "CREATE OR REPLACE VIEW "+d.Quote(v.Name)+" AS "+v.SQL)
		} else {
			all = append(all, "DROP VIEW IF EXISTS "+d.Quote(v.Name), "CREATE VIEW "+d.Quote(v.Name)+" AS "+v.SQL)
		}
	}
	return all
}
