package pgsource

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
)

// Look is what one query has seen of the source.
type Look struct {
	Digest   string      // differs if the catalog may have changed for a state's tables
	Snapshot Snapshot    // in which the catalog was read
	Flushed  capture.LSN // how much of the WAL is durable
	Time     time.Time   // by the source's clock
	// Harm is a *SetupError if the source would take a capturer for a synchronous standby, or nil.
	Harm error
}

// flushedSQL is the durable end of the WAL. Aurora refuses the function until the set-up is done.
const flushedSQL = "CASE current_setting('wal_level') WHEN 'logical' THEN pg_current_wal_flush_lsn() ELSE '0/0' END"

const lookStatement = "waltz_look"

// Look runs one cheap query, which waits for no lock on a table. If its digest is that of s.Look, the state is still true.
func (c *Conn) Look(ctx context.Context, s *State) (Look, error) {
	var look Look
	var snapshot, standbys string
	var flushed uint64
	err := c.prepareLook(ctx, s.lookSQL)
	if err == nil {
		err = c.QueryRow(ctx, lookStatement).Scan(&look.Digest, &snapshot, &flushed, &look.Time, &standbys)
	}
	if err == nil {
		look.Snapshot, err = ParseSnapshot(snapshot)
	}
	if err != nil {
		return Look{}, fmt.Errorf("look for changes in the catalog: %w", err)
	}
	look.Flushed = capture.LSN(flushed)
	if isSynchronous(standbys, c.PgConn().ParameterStatus("application_name")) {
		look.Harm = &SetupError{Problems: []Finding{synchronousProblem(standbys)}}
	}
	return look, nil
}

func (c *Conn) prepareLook(ctx context.Context, sql string) error {
	switch {
	case sql == "":
		return errors.New("the state does not come from Inspect")
	case sql == c.look:
		return nil
	case c.look != "":
		if err := c.Deallocate(ctx, lookStatement); err != nil {
			return err
		}
		c.look = ""
	}
	if _, err := c.Prepare(ctx, lookStatement, sql); err != nil {
		return err
	}
	c.look = sql
	return nil
}

// watched has the OIDs of what a state was read from.
type watched struct {
	tables, partitions, parents, indexed, described, types, collations []uint32
}

func watch(s *State) watched {
	w := watched{types: slices.Clone(s.types)}
	for _, table := range s.Tables {
		t := s.trees[table.Identity.OID]
		root := t.root()
		w.tables = append(w.tables, root.OID)
		w.types = append(w.types, root.RowType)
		primary := slices.ContainsFunc(root.Indexes, func(i index) bool { return i.Primary })
		for _, r := range t[1:] {
			w.partitions = append(w.partitions, r.OID)
			if !r.leaf() {
				w.parents = append(w.parents, r.OID)
			} else if !primary || r.ReplicaIdentity == identityIndex { // a partition can't drop its table's primary key
				w.indexed = append(w.indexed, r.OID)
			}
		}
		for _, c := range s.columns[root.OID] {
			w.types = append(w.types, c.Types...)
			w.described = append(w.described, c.Composites...)
			if c.Collation != 0 {
				w.collations = append(w.collations, c.Collation)
			}
		}
	}
	return w
}

// lookSQL returns a query that sums hashes of the versions of all catalog rows of a state, and of the rows that
// would change it by appearing. It has constants and no joins, so it is planned once and reads only indexed rows.
func lookSQL(s *State) string {
	var sums []string
	sum := func(catalog, fields, condition string) {
		sums = append(sums, fmt.Sprintf("(SELECT sum(hashtextextended(concat_ws(' ', xmin, %s), 0)) FROM %s WHERE %s)", fields, catalog, condition))
	}
	sumOf := func(catalog, fields, column string, oids ...[]uint32) {
		if all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(oids...)))); len(all) > 0 {
			sum(catalog, fields, column+" = ANY ("+oidArray(all)+")")
		}
	}
	tables, schemas := s.searched()
	inSchemas := "nspname = ANY (" + nameArray(schemas) + ")"
	sum("pg_namespace", "oid, has_schema_privilege(oid, 'USAGE')", inSchemas)
	sum("pg_class", "oid, has_table_privilege(oid, 'SELECT'), has_any_column_privilege(oid, 'SELECT'), row_security_active(oid)",
		"relname = ANY ("+nameArray(tables)+") AND relnamespace = ANY (ARRAY(SELECT oid FROM pg_namespace WHERE "+inSchemas+"))")
	w := watch(s)
	sumOf("pg_class", "oid", "oid", w.partitions)
	sumOf("pg_inherits", "inhrelid", "inhparent", w.tables, w.parents)
	sumOf("pg_index", "indexrelid", "indisunique AND indrelid", w.tables, w.indexed)
	sumOf("pg_attribute", "attrelid, attnum", "attnum > 0 AND attrelid", w.tables, w.described)
	sumOf("pg_constraint", "oid", "NOT convalidated AND conrelid", slices.Collect(maps.Keys(s.refusals)))
	sumOf("pg_type", "oid", "oid", w.types)
	sumOf("pg_enum", "oid", "enumtypid", w.types)
	if names := s.objectNames(); names != nil {
		sum("pg_type", "oid", "typname = ANY ("+nameArray(names)+")")
		sum("pg_proc", "oid", "pronamespace <> 'pg_catalog'::regnamespace AND proname = ANY ("+nameArray(names)+")")
	}
	sumOf("pg_collation", "oid", "oid", w.collations)
	sum("pg_class", "oid", "relname = 'pg_dist_partition'") // a hypertable shows by its first chunk
	if s.citus {
		sumOf("pg_dist_partition", "logicalrelid::oid", "logicalrelid", w.tables)
	}
	sum("pg_publication", "oid", "pubname = "+literal(s.publication.name))
	sumOf("pg_publication_rel", "oid", "prpubid", []uint32{s.Publication})
	return "SELECT concat(" + strings.Join(sums, ", ' ',\n") + `), pg_current_snapshot()::text,
(` + flushedSQL + ` - '0/0')::int8, clock_timestamp(),
current_setting('synchronous_standby_names')`
}
