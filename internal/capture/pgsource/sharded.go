package pgsource

import "context"

// refuseSharded refuses the tables whose rows an extension keeps in other tables. They would be copied
// once, and then never change.
func (c *Conn) refuseSharded(ctx context.Context, s *State, oids []uint32) error {
	const installed = `SELECT to_regclass('pg_catalog.pg_dist_partition') IS NOT NULL, EXISTS (
		SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = '_timescaledb_catalog' AND relname = 'hypertable'
		AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'))`
	var timescale bool
	if err := c.QueryRow(ctx, installed).Scan(&s.citus, &timescale); err != nil {
		return err
	}
	refuse := func(query, reason string) error {
		found, err := collect[uint32](ctx, c, query, oids)
		for _, oid := range found {
			s.refusals[oid] = Finding{Text: showTable(s.trees[oid].root().name()) + " can't be captured: " + reason + "; select from an ordinary or a partitioned table"}
		}
		return err
	}
	if s.citus {
		const query = "SELECT logicalrelid::oid FROM pg_dist_partition WHERE logicalrelid = ANY ($1::oid[])"
		if err := refuse(query, "it is distributed by Citus, and its shards send no changes"); err != nil {
			return err
		}
	}
	if !timescale {
		return nil
	}
	const query = `SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		JOIN _timescaledb_catalog.hypertable ON schema_name = nspname AND table_name = relname WHERE c.oid = ANY ($1::oid[])`
	return refuse(query, "it is a hypertable of TimescaleDB, and its chunks send no changes")
}
