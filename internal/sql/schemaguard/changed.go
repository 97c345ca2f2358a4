package schemaguard

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

const (
	// lockedTables has the relations that this transaction has used. Objects below 16384 are PostgreSQL's own. An
	// index that is newer than the snapshot does no harm, because the planner knows when it may use one.
	lockedTables = `(SELECT DISTINCT relation FROM pg_catalog.pg_locks WHERE pid = pg_backend_pid() AND locktype = 'relation'
		AND relation >= 16384 AND pg_index_has_property(relation, 'index_scan') IS NULL) AS locked`

	// latest holds for a row of a catalog that no later transaction has replaced. It is also false for a while
	// after a change that was rolled back.
	latest = `(xmax = 0 OR age(xmax) > age(pg_snapshot_xmin(pg_current_snapshot())::xid))`

	// untouched is true if the snapshot has the newest definition of a locked relation. Otherwise it is false or null.
	untouched = `(SELECT ` + latest + ` AND NOT EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = relation AND NOT ` + latest + `)
		FROM pg_catalog.pg_class WHERE oid = relation)`

	// words has the names in a statement, which the only argument lists.
	words = `string_to_array($1::text, chr(1))::name[]`

	// sameRows is true if the changes of a locked relation leave its rows as the snapshot sees them. A column that
	// was added or renamed matters only if the statement names it, or if another column had that name before.
	sameRows = `(SELECT c.relfilenode = coalesce(pg_relation_filenode(c.oid), 0)
		AND (pg_identify_object_as_address('pg_catalog.pg_class'::regclass, c.oid, 0)).object_names
			= ARRAY[(SELECT nspname::text FROM pg_catalog.pg_namespace WHERE oid = c.relnamespace), c.relname::text]
		AND NOT EXISTS (
			SELECT FROM generate_series(1, 1600) AS n,
				pg_identify_object_as_address('pg_catalog.pg_class'::regclass, c.oid, n) AS newest
			WHERE coalesce(n <> (SELECT attnum FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attname = newest.object_names[3]::name),
				newest.object_names[3]::name = ANY (` + words + `)))
		FROM pg_catalog.pg_class c WHERE c.oid = relation)`

	// changedTables names the locked relations whose rows the snapshot can't see.
	changedTables = `SELECT relation::regclass::text AS name FROM ` + lockedTables + `
		WHERE CASE WHEN ` + untouched + ` THEN false ELSE ` + sameRows + ` IS NOT TRUE END`

	// allUntouched is the check for a statement that may read tables which it does not name.
	allUntouched = `SELECT NOT EXISTS (SELECT FROM ` + lockedTables + ` WHERE ` + untouched + ` IS NOT TRUE)`
)

// ChangedError means that the results of a statement must not be used.
type ChangedError struct {
	Name string // of the table or function, as in SQL
}

func (e *ChangedError) Error() string {
	return fmt.Sprintf("the definition of %q is newer than the read", e.Name)
}

// Confirm returns a [*ChangedError] if a transaction has read a table that its snapshot is too old for. Call it
// after the last query, and before you trust any result. It takes a round trip on PostgreSQL. MySQL refuses such a
// read by itself, and a snapshot of SQLite includes the schema.
func Confirm(ctx context.Context, tx sqltable.Conn, d sqldialect.Dialect) error {
	if d != sqldialect.PostgreSQL {
		return nil
	}

	found, err := sqltable.Strings(ctx, tx, 1, changedTables, "")
	if err != nil {
		return fmt.Errorf("look for migrations during the read: %w", err)
	}
	if len(found) > 0 {
		return fmt.Errorf("a migration has run meanwhile, so try again: %w", &ChangedError{Name: found[0][0]})
	}
	return nil
}
