package postgres

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/tables"
)

const hasCitus = `SELECT to_regclass('pg_catalog.pg_dist_placement') IS NOT NULL`

// readShards looks at Waltz's tables and those of the view's schema. It names the tables that have several
// shards or no copy on this node, and says whether one node has all the shards. A table that
// Citus does not manage counts as one shard on this node.
const readShards = `
WITH shards AS (
	SELECT c.relname, array_agg(coalesce(p.groupid, here.groupid)) AS nodes, bool_and(p.groupid <> here.groupid) AS remote
	FROM pg_dist_local_group here, pg_class c
	LEFT JOIN pg_dist_shard s ON s.logicalrelid = c.oid
	LEFT JOIN pg_dist_placement p ON p.shardid = s.shardid
	WHERE c.relkind IN ('r', 'p') AND (c.relnamespace = to_regnamespace(quote_ident(current_schema()))
		OR c.oid IN ('waltz_high_water_marks'::regclass, 'waltz_keys'::regclass, 'waltz_dead_letters'::regclass))
	GROUP BY c.oid, c.relname, s.shardid
), distributed AS (
	SELECT relname FROM shards GROUP BY relname HAVING count(*) > 1 OR bool_or(remote)
)
SELECT (SELECT coalesce(string_agg(relname, ', ' ORDER BY relname), '') FROM distributed),
	EXISTS (SELECT FROM shards, unnest(nodes) node GROUP BY node HAVING count(*) = (SELECT count(*) FROM shards))`

// checkEngine looks for distributed engines, which speak PostgreSQL's protocol but may lack its guarantees.
func (d *database) checkEngine(ctx context.Context, o applier.Options) error {
	if d.cockroachDB {
		tables.Warn(o, "the server is CockroachDB, on which Waltz is untested: prefer PostgreSQL")
		return nil
	}
	return d.checkCitus(ctx, o)
}

// checkCitus refuses a new view whose tables Citus spreads over several nodes. Citus commits on
// all nodes or on none, but at different moments, and a snapshot covers only one node.
func (d *database) checkCitus(ctx context.Context, o applier.Options) error {
	distributed, oneNode, err := d.distributedTables(ctx)
	if err != nil {
		tables.Warn(o, "can't tell whether Citus distributes the view's tables", "error", err)
		return nil
	}
	if distributed == "" {
		return nil
	}
	if oneNode {
		tables.Warn(o, "Citus distributes the view's tables: keep all their shards on one node with Waltz's tables, "+
			"or a reader may see a new high-water mark with old rows", "tables", distributed)
		return nil
	}

	problem := fmt.Errorf("the view's schema has tables that Citus keeps on other nodes (%s): nodes share no snapshot, "+
		"so a reader could see a new high-water mark with old rows; call undistribute_table for these tables, "+
		"or give the view a schema without them; to use several databases, give each a set of partitions", distributed)
	return tables.RefuseNew(ctx, d.DB, d.Dialect, o, problem)
}

// distributedTables returns the results of readShards, or no names if the database lacks Citus.
func (d *database) distributedTables(ctx context.Context) (names string, oneNode bool, err error) {
	var installed bool
	err = d.DB.QueryRowContext(ctx, hasCitus).Scan(&installed)
	if err != nil || !installed {
		return "", false, err
	}

	err = d.DB.QueryRowContext(ctx, readShards).Scan(&names, &oneNode)
	return names, oneNode, err
}
