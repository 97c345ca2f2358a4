package report

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// HasReports reports whether a database has reports of the service, or remains of them.
func (s *Site) HasReports(ctx context.Context, db *sql.DB) (bool, error) {
	conn := sqltable.Standard(db)
	return sqlcatalog.On(conn, s.Dialect).Readable(ctx, s.State(conn).InstancesTable)
}

// Remove removes all reports, once no instance that has some is running. It is for a program without
// reports, and returns when that is done, or when ctx ends.
func (s *Site) Remove(ctx context.Context) {
	db, err := s.OpenDB()
	if err != nil {
		s.Logger.Warn("the reports of an earlier program could not be removed", "error", err)
		return
	}
	defer db.Close()
	job := retry.Job{Name: "remove the reports of an earlier program", Logger: s.Logger.Logger, Pauses: retry.Backoff{Min: 2 * s.LookEvery, Max: 20 * time.Second}}
	defer job.Reset()
	for {
		pause := s.LookEvery
		removed, err := s.tryToRemove(ctx, db)
		if removed && err == nil || ctx.Err() != nil {
			return
		}
		if err != nil {
			pause = job.Failed(ctx, err)
		} else {
			job.Reset()
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func (s *Site) tryToRemove(ctx context.Context, db *sql.DB) (removed bool, _ error) {
	if s.StandsBy() {
		return false, nil
	}
	has, used, err := s.inspect(ctx, db)
	if err != nil || !has || used {
		return !has, err
	}
	err = s.Rename(ctx, func() error {
		return s.Locked(ctx, db, func(ctx context.Context) error {
			has, used, err := s.inspect(ctx, db) // another instance may have come between
			removed = !used
			if err != nil || !has || used {
				return err
			}
			return s.drop(ctx, db)
		})
	})
	return removed, err
}

// inspect reports whether the database has reports, and whether a running instance has some.
func (s *Site) inspect(ctx context.Context, db *sql.DB) (has, used bool, _ error) {
	has, err := s.HasReports(ctx, db)
	if err != nil || !has {
		return false, false, err
	}
	programs, err := s.State(sqltable.Standard(db)).Programs(ctx)
	return true, len(programs) > 0, err
}

// drop drops the SQL views first, so that nobody reads a part. The marks are next, and take the stamp of
// the plan with them. Each drop of a table drops them again, because a failover may have brought them back.
// The table that [Site.HasReports] looks for is the last.
func (s *Site) drop(ctx context.Context, db *sql.DB) error {
	conn := sqltable.Standard(db)
	state := s.State(conn)
	prefix := viewstate.ReportsPrefix(s.Service)
	found, err := sqlcatalog.On(conn, s.Dialect).Prefixed(ctx, prefix, prefix)
	if err != nil {
		return err
	}
	if found[state.NamesTable] != "" {
		if err := s.Publish(ctx, db, nil); err != nil {
			return err
		}
	}
	dropTable := func(name string) string { return "DROP TABLE IF EXISTS " + s.Dialect.Quote(name) }
	if err := sqlviews.Briefly(ctx, db, s.Dialect, []string{dropTable(state.MarksTable)}); err != nil {
		return err
	}
	var statements []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		switch table := found[name]; {
		case name == state.InstancesTable:
		case name == table:
			statements = append(statements, dropTable(name))
		case found[table] != "": // the index goes with its table
		default:
			if err := sqlviews.RemoveIndex(ctx, db, s.Dialect, table, name); err != nil {
				return err
			}
		}
	}
	for _, statement := range append(statements, dropTable(state.InstancesTable)) {
		if err := sqlviews.Briefly(ctx, db, s.Dialect, []string{dropTable(state.MarksTable), statement}); err != nil {
			return err
		}
	}
	s.Logger.Info("the reports of an earlier program were removed")
	return nil
}
