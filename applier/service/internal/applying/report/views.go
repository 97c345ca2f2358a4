package report

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/sql/plain"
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
	own, err := s.Published(ctx, db) // it is read afterwards, because a view is recorded before it is created
	if _, is := own[name]; err != nil || is {
		return err
	}
	return fmt.Errorf("report %s: %w", name, ErrNameTaken)
}

// Publish replaces the SQL views of the reports. Call it within [Site.Locked]. After a crash, the next
// call finishes the work.
func (s *Site) Publish(ctx context.Context, db *sql.DB, views []sqlviews.View, guards ...sqlviews.Guard) error {
	state := s.State(sqltable.Standard(db))
	was, err := state.Views(ctx)
	if err != nil {
		return err
	}
	wanted := Digests(views)
	owned := slices.Sorted(maps.Keys(was))
	c, err := s.publisher(db).Compare(ctx, owned, views, func(v sqlviews.View, _ sqlviews.Object) bool { return was[v.Name] == wanted[v.Name] })
	if err != nil {
		return fmt.Errorf("change the SQL views of the reports: %w", err)
	}
	c.Guards = guards
	c.Direct = sqlviews.Names(views)
	c.InPlace = true // reports don't require the privilege ALTER
	for _, v := range c.Stale {
		c.Claim = append(c.Claim, state.SetView(v.Name, ""))
		c.Record = append(c.Record, state.SetView(v.Name, wanted[v.Name]))
	}
	for _, name := range owned {
		c.Followers = append(c.Followers, s.ReaderPrefix+name)
		if wanted[name] == "" {
			c.Claim = append(c.Claim, state.SetView(name, ""))
			c.Record = append(c.Record, state.ForgetView(name))
		}
	}
	if err := s.publisher(db).Publish(ctx, c); err != nil {
		return fmt.Errorf("change the SQL views of the reports: %w", err)
	}
	return nil
}

// renewMax limits [Site.Renew], which may wait for the lock of the migrations.
const renewMax = 15 * time.Second

// Renew repairs those of some views that are published, but missing or stand-ins. On MySQL, it also makes the
// current user their definer, so that the previous user can be dropped. An administrator, whose account
// may be temporary, takes over only the views that can't be read.
func (s *Site) Renew(ctx context.Context, db *sql.DB, views []sqlviews.View) error {
	ctx, cancel := context.WithTimeout(ctx, renewMax)
	defer cancel()
	p := s.publisher(db)

	repair, others, err := s.planRepair(ctx, db, views)
	if err != nil {
		return err
	}
	if needed, err := p.NeedsRenewal(ctx, others); err != nil || !needed && len(repair.Stale) == 0 {
		return err
	}

	return s.Locked(ctx, db, func(ctx context.Context) error {
		repair, others, err := s.planRepair(ctx, db, views) // another instance may have come between
		if err == nil && len(repair.Stale) > 0 {
			s.Logger.Warn("SQL views of reports are missing or incomplete, and are created again", "sql_views", sqlviews.Names(repair.Stale))
			err = p.Publish(ctx, repair)
		}
		if err != nil || s.Dialect != sqldialect.MySQL {
			return err
		}
		return p.Renew(ctx, others)
	})
}

// planRepair returns the change that restores those of some views that are published, and the views that
// this user may take over.
func (s *Site) planRepair(ctx context.Context, db *sql.DB, views []sqlviews.View) (*sqlviews.Change, []sqlviews.View, error) {
	published, err := s.State(sqltable.Standard(db)).Views(ctx)
	if err != nil {
		return nil, nil, err
	}
	wanted := Digests(views)
	views = slices.DeleteFunc(slices.Clone(views), func(v sqlviews.View) bool { return published[v.Name] != wanted[v.Name] })

	c, err := s.publisher(db).Compare(ctx, sqlviews.Names(views), views, func(sqlviews.View, sqlviews.Object) bool { return true })
	if err != nil {
		return nil, nil, err
	}
	c.Direct = c.Own
	c.InPlace = true

	if s.Migrating && s.Dialect == sqldialect.MySQL {
		views = slices.DeleteFunc(views, func(v sqlviews.View) bool {
			_, err := plain.Probe(ctx, db, "SELECT * FROM "+s.Dialect.Quote(v.Name))
			return err == nil
		})
	}
	return c, views, nil
}

func (s *Site) publisher(db *sql.DB) sqlviews.Publisher {
	staging := sqlviews.Staging{New: "waltz_report_new_", Old: "waltz_report_old_", Marker: "waltz_report_new_marker", Numbered: true}
	return sqlviews.Publisher{DB: db, Dialect: s.Dialect, Staging: staging}
}
