package sqlcatalog

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// IndexState says whether queries can use an index.
type IndexState uint8

// The states of an index.
const (
	IndexMissing IndexState = iota
	IndexInvalid            // on PostgreSQL: a concurrent build is running, or has failed
	IndexValid
)

// Index returns the state of an index of a table.
func (c Catalog) Index(ctx context.Context, table, name string) (IndexState, error) {
	rows, err := c.strings(ctx, 1, byDialect{
		sqldialect.SQLite: `SELECT 'true' FROM pragma_index_list(?) WHERE name = ?`,
		sqldialect.PostgreSQL: `SELECT i.indisvalid::text FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
			WHERE i.indrelid = to_regclass(quote_ident($1)) AND c.relname::text = $2`,
		sqldialect.MySQL: `SELECT 'true' FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = ? AND index_name = ?`,
	}[c.dialect], table, name)
	switch {
	case len(rows) == 0:
		return IndexMissing, err
	case rows[0][0] == "true":
		return IndexValid, err
	}
	return IndexInvalid, err
}

// IndexHeldUp reports whether a concurrent build on PostgreSQL may have reached statement_timeout
// only because it had to wait: it has filled the index, and an older snapshot is still open.
func (c Catalog) IndexHeldUp(ctx context.Context, name string) (bool, error) {
	rows, err := c.strings(ctx, 1, `SELECT 'x' FROM pg_index i, pg_stat_activity a
		WHERE i.indexrelid = to_regclass(quote_ident($1)) AND i.indisready AND current_setting('statement_timeout') <> '0'
		AND a.datname = current_database() AND a.pid <> pg_backend_pid() AND age(a.backend_xmin) >= age(i.xmin)`, name)
	return len(rows) > 0, err
}

// IndexBuild describes how far PostgreSQL is with an index of a table. It returns "" if it is
// building none, if the user may not see that session, and on other databases.
func (c Catalog) IndexBuild(ctx context.Context, table string) (string, error) {
	builds, err := c.IndexBuilds(ctx)
	return builds[table], err
}

// IndexBuilds returns [Catalog.IndexBuild] for all tables that have one.
func (c Catalog) IndexBuilds(ctx context.Context) (map[string]string, error) {
	builds := map[string]string{}
	if c.dialect != sqldialect.PostgreSQL {
		return builds, nil
	}
	rows, err := c.strings(ctx, 2, `SELECT relname::text, concat(phase, ', ' || 100 * blocks_done / nullif(blocks_total, 0) || '%', ', for process ' || nullif(current_locker_pid, 0))
		FROM pg_stat_progress_create_index JOIN pg_class ON oid = relid WHERE datname = current_database() AND pg_table_is_visible(oid)`)
	for _, row := range rows {
		builds[row[0]] = row[1]
	}
	return builds, err
}

// InvalidIndexes returns what concurrent builds have left on PostgreSQL.
func (c Catalog) InvalidIndexes(ctx context.Context) ([]string, error) {
	if c.dialect != sqldialect.PostgreSQL {
		return nil, nil
	}
	rows, err := sqltable.Strings(ctx, c.conn, 1,
		"SELECT relname::text FROM pg_index JOIN pg_class AS c ON c.oid = indexrelid WHERE NOT indisvalid AND pg_table_is_visible(c.oid)")
	return slices.Concat(rows...), err
}
