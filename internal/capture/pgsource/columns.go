package pgsource

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/capture"
)

// column is a row of pg_attribute, with its type.
type column struct {
	Table      uint32
	Column     capture.Column
	Identity   capture.ColumnIdentity
	Enum       capture.Enum
	Generated  bool
	Nested     bool     // an array of a domain over an array
	Types      []uint32 // all within its type that are not built in
	Composites []uint32 // the relations of the composite types among them
	Collation  uint32   // 0 for the default
}

// columnsSQL follows domains and arrays to the base type (chain), and also composite types and ranges to all
// types whose definition decides how a value is printed (part). OIDs below 16384 are built in, and 100 is the
// default collation.
const columnsSQL = `
SELECT json_build_object(
	'Table', a.attrelid::int8,
	'Column', json_build_object('number', a.attnum, 'name', a.attname, 'not_null', a.attnotnull, 'type', json_build_object(
		'schema', (SELECT nspname FROM pg_namespace WHERE oid = t.typnamespace),
		'name', t.typname,
		'sql', format_type(t.oid, base.modifier) || CASE WHEN base.arrays > 0 THEN '[]' ELSE '' END,
		'modifier', base.modifier,
		'array', base.arrays > 0,
		'labels', (SELECT json_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum WHERE t.typtype = 'e' AND enumtypid = t.oid),
		'extension', (
			SELECT e.extname FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
			WHERE d.classid = 'pg_type'::regclass AND d.objid = t.oid AND d.deptype = 'e'),
		'collation', (
			SELECT json_build_object(
				'schema', (SELECT nspname FROM pg_namespace WHERE oid = l.collnamespace),
				'name', l.collname,
				'provider', CASE l.collprovider WHEN 'i' THEN 'icu' WHEN 'b' THEN 'builtin' ELSE 'libc' END,
				'locale', coalesce(j->>'colllocale', j->>'colliculocale', l.collcollate),
				'ctype', l.collctype,
				'rules', j->>'collicurules',
				'version', pg_collation_actual_version(l.oid),
				'nondeterministic', NOT l.collisdeterministic)
			FROM pg_collation l, to_jsonb(l) j WHERE l.oid = a.attcollation AND l.oid <> 100))),
	'Identity', json_build_object('number', a.attnum, 'type', a.atttypid::int8, 'parts', parts.digest,
		'default', (SELECT oid::int8 FROM pg_attrdef WHERE adrelid = a.attrelid AND adnum = a.attnum), 'version', json_build_object(
		'xmin', a.xmin::text::int8,
		'harmless', to_hex(hashtextextended(ROW(
			a.attnotnull, a.atthasmissing, a.attidentity, a.attstattarget, a.attstorage, a.attcompression, a.attacl, a.attoptions,
			a.attislocal, a.attinhcount, (SELECT oid FROM pg_attrdef WHERE adrelid = a.attrelid AND adnum = a.attnum))::text, 0)))),
	'Enum', (
		SELECT json_build_object('Writers', json_object_agg(enumlabel, writer), 'Earlier', json_agg(digest))
		FROM (
			SELECT enumlabel, xmin::text::int8, to_hex(hashtextextended(string_agg(concat(oid, ':', xmin), ' ') OVER (ORDER BY oid), 0))
			FROM pg_enum WHERE t.typtype = 'e' AND enumtypid = t.oid) e (enumlabel, writer, digest)),
	'Generated', a.attgenerated <> '',
	'Nested', base.arrays > 1,
	'Types', parts.types, 'Composites', parts.composites, 'Collation', nullif(a.attcollation, 100)::int8)
FROM pg_attribute a, LATERAL (
	WITH RECURSIVE chain (oid, modifier, arrays, depth) AS (
		SELECT a.atttypid, a.atttypmod, 0, 0
		UNION ALL
		SELECT CASE y.typtype WHEN 'd' THEN y.typbasetype ELSE y.typelem END,
			CASE y.typtype WHEN 'd' THEN y.typtypmod ELSE c.modifier END, c.arrays + (y.typtype <> 'd')::int, c.depth + 1
		FROM chain c, LATERAL (SELECT * FROM pg_type WHERE oid = c.oid LIMIT 1) y
		WHERE y.typtype = 'd' OR y.oid = (SELECT typarray FROM pg_type WHERE oid = y.typelem)
	)
	SELECT * FROM chain ORDER BY depth DESC LIMIT 1
) base, LATERAL (SELECT * FROM pg_type WHERE oid = base.oid LIMIT 1) t, LATERAL (
	WITH RECURSIVE part (oid) AS (
		SELECT a.atttypid WHERE a.atttypid >= 16384
		UNION
		SELECT within FROM part p, LATERAL (SELECT * FROM pg_type WHERE oid = p.oid LIMIT 1) y, unnest(
			ARRAY[y.typbasetype, y.typelem]
			|| ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = y.typrelid AND attnum > 0)
			|| ARRAY(SELECT rngsubtype FROM pg_range WHERE y.oid IN (rngtypid, rngmultitypid))) within
		WHERE within >= 16384
	)
	SELECT array_agg(y.oid::int8), array_agg(y.typrelid::int8) FILTER (WHERE y.typrelid <> 0),
		to_hex(hashtextextended(string_agg(coalesce(
			(SELECT string_agg(concat(oid, ':', xmin), ' ' ORDER BY oid) FROM pg_enum WHERE enumtypid = y.oid),
			(SELECT string_agg(concat(attnum, ':', xmin), ' ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = y.typrelid AND attnum > 0)),
			',' ORDER BY y.oid), 0))
	FROM part p, LATERAL (SELECT * FROM pg_type WHERE oid = p.oid LIMIT 1) y
) parts (types, composites, digest)
WHERE a.attrelid = ANY ($1::oid[]) AND a.attnum > 0 AND NOT a.attisdropped
ORDER BY a.attnum`

// readColumns returns the columns of some tables, by the table's OID.
func (c *Conn) readColumns(ctx context.Context, oids []uint32) (map[uint32][]column, error) {
	all, err := collect[column](ctx, c, columnsSQL, oids)
	columns := map[uint32][]column{}
	for _, column := range all {
		column.Identity.Enum = column.Enum
		columns[column.Table] = append(columns[column.Table], column)
	}
	return columns, err
}

func (c column) describe(table capture.TableName) capture.Column {
	described := c.Column
	prefix := fmt.Sprintf("column %s of %s can't be captured: ", show(described.Name), showTable(table))
	switch {
	case c.Generated:
		described.Refusal = prefix + "it is generated; write its expression in the view"
	case c.Nested:
		described.Refusal = prefix + "it is an array of a domain over an array; leave it out of the view, or give it a plain array type"
	}
	return described
}
