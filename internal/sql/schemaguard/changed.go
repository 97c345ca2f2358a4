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

	// replaced holds for a row of a catalog that a later transaction has replaced for certain.
	replaced = `CASE WHEN ` + latest + ` THEN false ELSE (SELECT pg_xact_status((oldest::text::bigint + age(oldest::xid) - age(xmax))::text::xid8) = 'committed'
		FROM pg_snapshot_xmin(pg_current_snapshot()) AS oldest) END`

	// redirected holds for a locked SQL view that has a new query, and for a table that has lost a partition.
	redirected = `(EXISTS (SELECT FROM pg_catalog.pg_rewrite WHERE ev_class = relation AND ` + replaced + `)
		OR EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhparent = relation AND ` + replaced + `))`

	// untouched is true if the snapshot has the newest definition of a locked relation. Otherwise it is false or null.
	untouched = `(SELECT ` + latest + ` AND NOT EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = relation AND NOT ` + latest + `)
		AND (SELECT ` + latest + ` FROM pg_catalog.pg_namespace WHERE oid = relnamespace) AND (relkind = 'r' AND NOT relhassubclass OR NOT ` + redirected + `)
		FROM pg_catalog.pg_class WHERE oid = relation)`

	// newestColumns is at least the newest number of columns of the table c. Each one takes a lookup.
	newestColumns = `CASE WHEN (pg_identify_object_as_address('pg_catalog.pg_class'::regclass, c.oid, c.relnatts + 8)).object_names[3] IS NULL
		THEN c.relnatts + 8 ELSE 1600 END`

	// rewrittenTables has all tables that a migration has rewritten since the snapshot began. It scans pg_class.
	rewrittenTables = `(SELECT oid::regclass::text AS name FROM pg_catalog.pg_class WHERE oid >= 16384 AND relkind IN ('r', 'm') AND relpersistence <> 't'
		AND CASE WHEN xmax = 0 THEN false ELSE relfilenode NOT IN (0, pg_relation_filenode(oid)) END) AS rewritten`

	// beginOfChanged begins a query for the locked relations whose rows the snapshot can't see. A condition on the name
	// newest of a new column follows, which says whether that column was read, and then endOfChanged. A column that
	// has taken the name of another counts in any case, and so does a table that has become a partition.
	beginOfChanged = `SELECT relation::regclass::text AS name FROM ` + lockedTables + ` WHERE CASE WHEN ` + untouched + ` THEN false
		ELSE (SELECT c.relfilenode = coalesce(pg_relation_filenode(c.oid), 0) AND NOT ` + redirected + `
		AND (c.relispartition OR coalesce(pg_partition_root(c.oid), c.oid) = c.oid)
		AND (pg_identify_object_as_address('pg_catalog.pg_class'::regclass, c.oid, 0)).object_names
			= ARRAY[(SELECT nspname::text FROM pg_catalog.pg_namespace WHERE oid = c.relnamespace), c.relname::text]
		AND NOT EXISTS (
			SELECT FROM generate_series(1, ` + newestColumns + `) AS n,
				CAST((pg_identify_object_as_address('pg_catalog.pg_class'::regclass, c.oid, n)).object_names[3] AS name) AS newest
			WHERE coalesce(n <> (SELECT attnum FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attname = newest), `
	endOfChanged = `)) FROM pg_catalog.pg_class c WHERE c.oid = relation) IS NOT TRUE END`

	// allUntouched is the check for a statement that may read tables which it does not name.
	allUntouched = `SELECT NOT EXISTS (SELECT FROM ` + lockedTables + ` WHERE ` + untouched + ` IS NOT TRUE)`
)

// ChangedTables is the query of [Confirm]. Each of its rows is a table that the transaction's snapshot is too old for.
const ChangedTables = beginOfChanged + "false" + endOfChanged

// ChangedError means that the results of a statement must not be used.
type ChangedError struct {
	Name string // of the table or function, as in SQL
}

func (e *ChangedError) Error() string {
	return fmt.Sprintf("the definition of %q is newer than the read", e.Name)
}

// Allowed reports whether a role of PostgreSQL may run [ChangedTables]. One that may not must still be able to
// read. Its views warn of that.
func Allowed(ctx context.Context, tx sqltable.Conn) (allowed bool, _ error) {
	err := sqltable.First(ctx, tx, `SELECT has_table_privilege('pg_catalog.pg_locks', 'SELECT') AND has_function_privilege('pg_catalog.pg_lock_status()', 'EXECUTE')`, &allowed)
	return allowed, err
}

// Confirm returns a [*ChangedError] if a transaction has read a table that its snapshot is too old for. Call it
// after the last query, and before you trust any result. It takes two round trips on PostgreSQL. MySQL refuses such a
// read by itself, and a snapshot of SQLite includes the schema.
func Confirm(ctx context.Context, tx sqltable.Conn, d sqldialect.Dialect) error {
	if d != sqldialect.PostgreSQL {
		return nil
	}

	allowed, err := Allowed(ctx, tx)
	if err != nil || !allowed {
		return err
	}

	found, err := sqltable.Strings(ctx, tx, 1, ChangedTables)
	if err != nil {
		return fmt.Errorf("look for migrations during the read: %w", err)
	}
	if len(found) > 0 {
		return fmt.Errorf("a migration has run meanwhile, so try again: %w", &ChangedError{Name: found[0][0]})
	}
	return nil
}
