package migrations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Status returns all migrations of this module, and which of them the database has.
// It changes nothing, and only needs the right to read.
func (m *Migrator) Status(ctx context.Context) ([]Migration, error) {
	applied, err := m.applied(ctx)
	if err != nil {
		return nil, err
	}
	return m.status(applied), nil
}

func (m *Migrator) status(applied []int64) []Migration {
	all := slices.Clone(m.known)
	for i := range all {
		all[i].Applied = slices.Contains(applied, all[i].Version)
	}
	return all
}

// HasPending reports whether migrations are pending. Use it in a readiness check.
func (m *Migrator) HasPending(ctx context.Context) (bool, error) {
	status, err := m.Status(ctx)
	return slices.ContainsFunc(status, func(s Migration) bool { return !s.Applied }), err
}

// Version returns the version of the database's schema, or 0 if there is none.
func (m *Migrator) Version(ctx context.Context) (int64, error) {
	applied, err := m.applied(ctx)
	return latest(applied), err
}

func latest(versions []int64) int64 { return slices.Max(append([]int64{0}, versions...)) }

// Check returns a [*SchemaError] if the schema is older or newer than the one that this
// module needs. It changes nothing.
func (m *Migrator) Check(ctx context.Context) error {
	applied, err := m.applied(ctx)
	if err != nil {
		return err
	}
	e := &SchemaError{Database: latest(applied), Known: m.Known()}
	e.Pending = slices.DeleteFunc(m.status(applied), func(s Migration) bool { return s.Applied })
	if e.Database > e.Known || len(e.Pending) > 0 {
		return e
	}
	return nil
}

// pending reports whether err says that migrations are pending.
func pending(err error) bool {
	e, is := errors.AsType[*SchemaError](err)
	return is && e.Database <= e.Known
}

// find looks for the version table. It returns the schema in which new tables are
// created, and the schema in which the table was found. They are "" if there is none.
var find = map[Dialect]string{
	SQLite: "SELECT 'main', coalesce((SELECT 'main' FROM sqlite_master WHERE type = 'table' AND name = '%s'), '')",
	Postgres: "SELECT coalesce(current_schema(), ''), coalesce((SELECT n.nspname FROM pg_catalog.pg_class c " +
		"JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = to_regclass('%s')), '')",
	MySQL: "SELECT coalesce(database(), ''), coalesce((SELECT table_schema FROM information_schema.tables " +
		"WHERE table_schema = database() AND table_name = '%s'), '')",
}

// exists reports whether there is a version table. It returns an error if search_path
// leads to a table in another schema than the first one. Otherwise Up would create
// new, empty tables in the first schema, and everything would be applied to the view
// again.
func (m *Migrator) exists(ctx context.Context, table string) (bool, error) {
	var current, found string
	if err := m.db.QueryRowContext(ctx, fmt.Sprintf(find[m.dialect], table)).Scan(&current, &found); err != nil {
		return false, fmt.Errorf("migrations: look for %s: %w", table, err)
	}
	switch {
	case current == "" && m.dialect == Postgres:
		return false, fmt.Errorf("migrations: %w", viewstate.ErrNoSchema)
	case current == "":
		return false, errors.New("migrations: there is no database for the tables: add its name to the address")
	case found != "" && found != current:
		return false, fmt.Errorf("migrations: %s is in schema %s, but new tables would be created in %s: connect with search_path=%s to use the existing tables, or with search_path=%s to create new ones",
			table, found, current, found, current)
	}
	return found != "", nil
}

// applied returns the versions that the database has. Unlike goose, it does not create the version table. If
// somebody has dropped a table of the migration allTables, that migration is pending again.
func (m *Migrator) applied(ctx context.Context) ([]int64, error) {
	applied, err := m.versionsIn(ctx, m.table)
	if !slices.Contains(applied, 1) {
		former, failed := m.versionsIn(ctx, FormerVersionTable)
		if len(former) == 0 { // otherwise a role whose grants are older than the version table can still inspect
			return applied, cmp.Or(err, failed)
		}
		applied = append(former, applied...)
	}
	if !slices.Contains(applied, allTables) {
		return applied, nil
	}

	complete, err := m.hasTables(ctx)
	if !complete {
		applied = slices.DeleteFunc(applied, func(version int64) bool { return version == allTables })
	}
	return applied, err
}

// versionsIn returns the rows of a version table, or none if there is no such table.
func (m *Migrator) versionsIn(ctx context.Context, table string) (all []int64, _ error) {
	if there, err := m.exists(ctx, table); err != nil || !there {
		return nil, err
	}
	var v int64
	query := "SELECT version_id FROM " + table + " ORDER BY version_id"
	if err := sqltable.Each(ctx, sqltable.Standard(m.db), query, nil, []any{&v}, func() { all = append(all, v) }); err != nil {
		return nil, fmt.Errorf("migrations: read %s: %w; if a privilege is missing: %s", table, err, viewstate.OwnerRemedy)
	}
	return all, nil
}

// hasTables reports whether the database has all tables of the migration allTables.
func (m *Migrator) hasTables(ctx context.Context) (bool, error) {
	existing, err := sqlcatalog.On(sqltable.Standard(m.db), sqldialect.Of(m.dialect)).Relations(ctx)
	if err != nil {
		return false, fmt.Errorf("migrations: %w", err)
	}
	missing := func(table string) bool { return !slices.Contains(existing, sqlcatalog.Relation{Name: table}) }
	all := append(viewstate.ServiceTables(), viewstate.ViewKindsTable, heartbeat.Table, viewstate.CopiesTable, viewstate.SinksTable, ProgramsTable)
	return !slices.ContainsFunc(all, missing), nil
}
