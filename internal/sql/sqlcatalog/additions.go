package sqlcatalog

import (
	"context"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// IndexNames returns the indexes of a table, without its primary key.
func (c Catalog) IndexNames(ctx context.Context, table string) ([]string, error) {
	return c.values(ctx, byDialect{
		sqldialect.SQLite: `SELECT name FROM pragma_index_list(?) WHERE origin = 'c' ORDER BY 1`,
		sqldialect.PostgreSQL: `SELECT relname::text FROM pg_index JOIN pg_class ON oid = indexrelid
			WHERE indrelid = to_regclass(quote_ident($1)) AND indisvalid AND NOT indisprimary ORDER BY 1`,
		sqldialect.MySQL: `SELECT DISTINCT index_name FROM information_schema.statistics
			WHERE table_schema = database() AND table_name = ? AND index_name <> 'PRIMARY' ORDER BY 1`,
	}[c.dialect], table)
}

// Dependents returns what would stay with a table or view if that were renamed, and not with its name: the names of
// views, and descriptions of other objects. On MySQL, those objects stay with the name.
func (c Catalog) Dependents(ctx context.Context, table string) ([]string, error) {
	if c.dialect == sqldialect.MySQL {
		return nil, nil
	}

	return c.values(ctx, byDialect{
		sqldialect.SQLite: `SELECT name FROM sqlite_schema WHERE type = 'view' AND lower(sql) || ' ' GLOB '*[^a-z0-9_]' || lower(?) || '[^a-z0-9_]*' ORDER BY 1`,
		sqldialect.PostgreSQL: `SELECT CASE WHEN v.relnamespace = t.relnamespace THEN v.relname::text
				ELSE coalesce(v.oid::regclass::text, pg_describe_object(d.classid, d.objid, 0)) END
			FROM pg_class t JOIN pg_depend d ON d.refclassid = t.tableoid AND d.refobjid = t.oid
			LEFT JOIN pg_rewrite w ON d.classid = w.tableoid AND d.objid = w.oid LEFT JOIN pg_class v ON v.oid = w.ev_class
			WHERE t.oid = to_regclass(quote_ident($1)) AND d.classid IN ('pg_rewrite'::regclass, 'pg_proc'::regclass, 'pg_publication_rel'::regclass)
			UNION SELECT 'row security' FROM pg_class WHERE oid = to_regclass(quote_ident($1)) AND relrowsecurity ORDER BY 1`,
	}[c.dialect], table)
}

// Grants returns the privileges on a table or its columns, such as "SELECT to reports". It omits those of the owner,
// and on MySQL those of the user. MySQL shows the privileges of others only to administrators.
func (c Catalog) Grants(ctx context.Context, table string) ([]string, error) {
	if c.dialect == sqldialect.SQLite {
		return nil, nil
	}

	return c.values(ctx, byDialect{
		sqldialect.PostgreSQL: `SELECT DISTINCT privilege_type || ' to ' || coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC')
			FROM pg_class t, LATERAL (SELECT relacl UNION ALL SELECT attacl FROM pg_attribute WHERE attrelid = t.oid) AS a (list), aclexplode(list)
			WHERE t.oid = to_regclass(quote_ident($1)) AND grantee <> relowner ORDER BY 1`,
		sqldialect.MySQL: `SELECT DISTINCT concat(privilege_type, ' to ', grantee) FROM (
			SELECT grantee, privilege_type, table_name FROM information_schema.table_privileges WHERE table_schema = database()
			UNION ALL SELECT grantee, privilege_type, table_name FROM information_schema.column_privileges WHERE table_schema = database()
			UNION ALL SELECT grantee, privilege_type, NULL FROM information_schema.schema_privileges
			WHERE database() LIKE table_schema AND privilege_type IN ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
			) AS r WHERE coalesce(table_name = ?, true) AND replace(grantee, '''', '') <> current_user() ORDER BY 1`,
	}[c.dialect], table)
}
