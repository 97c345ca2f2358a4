package migrations

import (
	"context"
	"errors"
	"fmt"
	"maps"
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
	out := make([]Migration, len(m.known))
	for i, k := range m.known {
		out[i] = k
		out[i].Applied = applied[k.Version]
	}
	return out, nil
}

// HasPending reports whether migrations are pending. Use it in a readiness check.
func (m *Migrator) HasPending(ctx context.Context) (bool, error) {
	status, err := m.Status(ctx)
	return slices.ContainsFunc(status, func(s Migration) bool { return !s.Applied }), err
}

// Version returns the version of the database's schema, or 0 if there is none.
func (m *Migrator) Version(ctx context.Context) (int64, error) {
	applied, err := m.applied(ctx)
	if err != nil {
		return 0, err
	}
	latest := int64(0)
	for v := range applied {
		latest = max(latest, v)
	}
	return latest, nil
}

// Check returns a [*SchemaError] if the schema is older or newer than the one that this
// module needs. It changes nothing.
func (m *Migrator) Check(ctx context.Context) error {
	version, err := m.Version(ctx)
	if err != nil {
		return err
	}
	status, err := m.Status(ctx)
	if err != nil {
		return err
	}
	e := &SchemaError{Database: version, Known: m.Known(), table: m.table, hidden: version == 0 && m.dialect == MySQL}
	for _, s := range status {
		if !s.Applied {
			e.Pending = append(e.Pending, s)
		}
	}
	if version > e.Known || len(e.Pending) > 0 {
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
func (m *Migrator) exists(ctx context.Context) (bool, error) {
	var current, found string
	if err := m.db.QueryRowContext(ctx, fmt.Sprintf(find[m.dialect], m.table)).Scan(&current, &found); err != nil {
		return false, fmt.Errorf("migrations: look for %s: %w", m.table, err)
	}
	switch {
	case current == "" && m.dialect == Postgres:
		return false, fmt.Errorf("migrations: %w", viewstate.ErrNoSchema)
	case current == "":
		return false, errors.New("migrations: there is no database for the tables: add its name to the address")
	case found != "" && found != current:
		return false, fmt.Errorf("migrations: %s is in schema %s, but new tables would be created in %s: connect with search_path=%s to use the existing tables, or with search_path=%s to create new ones",
			m.table, found, current, found, current)
	}
	return found != "", nil
}

// applied returns the versions in the version table. Unlike goose, it does not create this
// table.
func (m *Migrator) applied(ctx context.Context) (map[int64]bool, error) {
	if there, err := m.exists(ctx); err != nil || !there {
		return nil, err
	}
	applied := make(map[int64]bool)
	var v int64
	query := "SELECT version_id FROM " + m.table + " WHERE version_id > 0"
	if err := sqltable.Each(ctx, sqltable.Standard(m.db), query, nil, []any{&v}, func() { applied[v] = true }); err != nil {
		return nil, fmt.Errorf("migrations: read %s: %w", m.table, err)
	}
	if m.repeatable() == nil {
		return applied, nil
	}
	complete, err := m.hasTables(ctx)
	if !complete {
		maps.DeleteFunc(applied, func(version int64, _ bool) bool { return version <= m.Known() })
	}
	return applied, err
}

// repeatable returns the tables of migrations that can be repeated. If somebody has dropped one of
// these tables, the migrations are pending again.
func (m *Migrator) repeatable() []string {
	return map[string][]string{
		ServicesVersionTable:   viewstate.ServiceTables(),
		HeartbeatsVersionTable: {heartbeat.Table, viewstate.CopiesTable},
		KindsVersionTable:      {viewstate.ViewKindsTable},
	}[m.table]
}

// hasTables reports whether the database has all tables of repeatable migrations.
func (m *Migrator) hasTables(ctx context.Context) (bool, error) {
	existing, err := sqlcatalog.On(sqltable.Standard(m.db), sqldialect.Of(m.dialect)).Relations(ctx)
	if err != nil {
		return false, fmt.Errorf("migrations: %w", err)
	}
	missing := func(table string) bool { return !slices.Contains(existing, sqlcatalog.Relation{Name: table}) }
	return !slices.ContainsFunc(m.repeatable(), missing), nil
}
