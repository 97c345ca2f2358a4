package pgsource

import (
	"context"

	"github.com/waltz-log/waltz/internal/capture"
)

// Values of pg_class.relkind and relreplident.
const (
	kindTable       = "r"
	kindPartitioned = "p"

	identityDefault = "d"
	identityFull    = "f"
	identityIndex   = "i"
)

// tree is a table, followed by its partitions at all levels.
type tree []relation

// relation is a row of pg_class, with what belongs to it.
type relation struct {
	Root, OID        uint32
	Schema, Name     string
	Kind             string
	Logged           bool
	RowSecurity      bool
	System           bool
	Visible          bool // the role may use its schema
	Owned            bool // the role may publish it
	RowType          uint32
	NameVersion      capture.RowVersion
	HadChildren      bool
	Child            *capture.TableName // one that inherits from it, and is no partition
	ReplicaIdentity  string
	File, Toast      uint32
	Link             uint32
	Parent           uint32
	Bound            string   // such as FOR VALUES IN (1)
	BoundColumns     []string // "" for one that the parent compares in a way of its own
	Rows             int64
	Order            int64    // a digest of its columns' names
	Stored, Computed []string // its stored and virtual generated columns
	Indexes          []index  // the unique ones, the best key first
}

// index is a unique index on plain columns, without a condition.
type index struct {
	OID                 uint32 // of its constraint, if it has one: that outlasts REINDEX CONCURRENTLY
	Name                string
	Columns             []string
	Primary, Identity   bool
	Deferrable, Overlap bool
	Nullable            bool
}

// treesSQL walks pg_inherits, because pg_partition_tree ignores the snapshot and waits for locks.
const treesSQL = `
WITH RECURSIVE tree (root, oid, depth, link, parent) AS (
	SELECT DISTINCT oid, oid, 0, 0::int8, 0::oid FROM unnest($1::oid[]) oid
	UNION ALL
	SELECT t.root, i.inhrelid, t.depth + 1, i.xmin::text::int8, t.oid
	FROM tree t JOIN pg_class p ON p.oid = t.oid JOIN pg_inherits i ON i.inhparent = t.oid
	WHERE p.relkind = 'p' AND NOT i.inhdetachpending
)
SELECT json_build_object(
	'Root', t.root::int8, 'OID', c.oid::int8, 'Schema', n.nspname, 'Name', c.relname, 'Kind', c.relkind,
	'Logged', c.relpersistence = 'p',
	'RowSecurity', c.relrowsecurity,
	'System', c.oid < 16384,
	'Visible', has_schema_privilege(n.oid, 'USAGE'),
	'Owned', pg_has_role(c.relowner, 'USAGE') AND has_schema_privilege(n.oid, 'USAGE'),
	'RowType', c.reltype::int8,
	'NameVersion', (SELECT json_build_object('xmin', xmin::text::int8, 'harmless', typowner::text) FROM pg_type WHERE oid = c.reltype),
	'HadChildren', c.relhassubclass,
	'Child', (
		SELECT json_build_object('schema', kn.nspname, 'name', k.relname)
		FROM pg_inherits i JOIN pg_class k ON k.oid = i.inhrelid JOIN pg_namespace kn ON kn.oid = k.relnamespace
		WHERE c.relkind = 'r' AND c.relhassubclass AND i.inhparent = c.oid ORDER BY k.oid LIMIT 1),
	'ReplicaIdentity', c.relreplident, 'File', c.relfilenode::int8, 'Toast', c.reltoastrelid::int8, 'Link', t.link,
	'Parent', t.parent::int8, 'Bound', pg_get_expr(c.relpartbound, 0),
	'BoundColumns', ARRAY(
		SELECT (
			SELECT attname FROM pg_attribute WHERE attrelid = t.parent AND attnum = u.number AND attcollation = u.coll
			AND (SELECT opcdefault FROM pg_opclass WHERE oid = u.class))
		FROM pg_partitioned_table p, unnest(p.partattrs, p.partclass, p.partcollation) WITH ORDINALITY u (number, class, coll, place)
		WHERE p.partrelid = t.parent ORDER BY u.place),
	'Rows', CASE WHEN c.reltuples > 0 THEN c.reltuples::int8 ELSE pg_stat_get_live_tuples(c.oid) END,
	'Order', g.names, 'Stored', g.stored, 'Computed', g.computed,
	'Indexes', (
		SELECT json_agg(json_build_object(
			'OID', coalesce(
				(SELECT oid FROM pg_constraint WHERE conrelid = c.oid AND conindid = i.indexrelid AND contype IN ('p', 'u')),
				i.indexrelid)::int8,
			'Name', (SELECT relname FROM pg_class WHERE oid = i.indexrelid),
			'Columns', k.names, 'Nullable', k.nullable, 'Primary', i.indisprimary, 'Identity', i.indisreplident,
			'Deferrable', NOT i.indimmediate, 'Overlap', i.indisexclusion)
			ORDER BY i.indisreplident DESC, i.indisprimary DESC, i.indexrelid)
		FROM pg_index i, LATERAL (
			SELECT array_agg(a.attname ORDER BY u.place), bool_or(NOT a.attnotnull OR EXISTS (
				SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n' AND conkey[1] = a.attnum AND NOT convalidated))
			FROM unnest(i.indkey) WITH ORDINALITY u (number, place) JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = u.number
			WHERE u.place <= i.indnkeyatts) k (names, nullable)
		WHERE i.indrelid = c.oid AND i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL))
FROM tree t JOIN pg_class c ON c.oid = t.oid JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
	SELECT array_agg(attname) FILTER (WHERE attgenerated = 's'), array_agg(attname) FILTER (WHERE attgenerated = 'v'),
		hashtextextended(array_agg(attname ORDER BY attnum)::text, 0)
	FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) g (stored, computed, names)
ORDER BY t.depth, c.oid`

// readTrees returns the trees of some tables, by OID.
func (c *Conn) readTrees(ctx context.Context, oids []uint32) (map[uint32]tree, error) {
	relations, err := collect[relation](ctx, c, treesSQL, oids)
	trees := map[uint32]tree{}
	for _, r := range relations {
		trees[r.Root] = append(trees[r.Root], r)
	}
	return trees, err
}

func (t tree) root() relation { return t[0] }

func (r relation) name() capture.TableName { return capture.TableName{Schema: r.Schema, Name: r.Name} }

func (r relation) leaf() bool { return r.Kind != kindPartitioned }

func (r relation) identity(t *capture.Table) capture.Relation {
	return capture.Relation{
		OID: r.OID, Leaf: r.leaf(), ReplicaIdentity: r.ReplicaIdentity, File: r.File, Toast: r.Toast,
		Link: r.Link, Parent: r.Parent, Default: r.Bound == "DEFAULT", Bound: r.bound(t),
	}
}
