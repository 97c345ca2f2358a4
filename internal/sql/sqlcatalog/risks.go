package sqlcatalog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// Risk is something that a person has done to a table of a service, and that may do harm later.
type Risk struct {
	Table string
	Text  string // ends with the remedy
}

// constraints lists the table, the sort and the name of all constraints but primary keys. A foreign key
// counts for both its tables. SQLite does not list checks, and MariaDB has one of its own for a JSON column.
var constraints = byDialect{
	sqldialect.SQLite: `SELECT t.name, 'unique index', i.name FROM sqlite_schema t, pragma_index_list(t.name) i WHERE i."unique" AND i.origin <> 'pk'
		UNION SELECT t.name, 'foreign key to', k."table" FROM sqlite_schema t, pragma_foreign_key_list(t.name) k
		UNION SELECT lower(k."table"), 'foreign key from', t.name FROM sqlite_schema t, pragma_foreign_key_list(t.name) k`,
	sqldialect.PostgreSQL: `SELECT relname::text, sort, name FROM (
		SELECT indrelid, 'unique index', indexrelid::regclass::text FROM pg_index WHERE indisunique AND NOT indisprimary
		UNION SELECT conrelid, 'constraint', conname::text FROM pg_constraint WHERE contype IN ('c', 'f', 't', 'x')
		UNION SELECT confrelid, 'foreign key from', conrelid::regclass::text FROM pg_constraint WHERE contype = 'f'
		) AS k (id, sort, name) JOIN pg_class ON oid = id WHERE relnamespace <> 'pg_catalog'::regnamespace AND pg_table_is_visible(id)`,
	sqldialect.MySQL: `SELECT table_name, 'unique index', CAST(index_name AS BINARY) FROM information_schema.statistics
		WHERE table_schema = database() AND non_unique = 0 AND index_name <> 'PRIMARY'
		UNION SELECT table_name, 'constraint', CAST(constraint_name AS BINARY) FROM information_schema.table_constraints
		WHERE table_schema = database() AND constraint_type IN ('CHECK', 'FOREIGN KEY') AND constraint_name NOT IN (
			SELECT column_name FROM information_schema.columns WHERE table_schema = database() AND data_type = 'longtext')
		UNION SELECT referenced_table_name, 'foreign key from', CAST(table_name AS BINARY) FROM information_schema.key_column_usage
		WHERE table_schema = database() AND referenced_table_schema = database()`,
}

// publicWriters lists the public roles with the tables that they may write. On PostgreSQL, these are also the roles
// of the HTTP APIs of Supabase, Neon and PostgREST. MySQL shows the privileges of others only to administrators.
var publicWriters = byDialect{
	sqldialect.PostgreSQL: `SELECT r.name, t.relname::text FROM pg_class t, (
			SELECT 0::oid, 'public' UNION SELECT oid, rolname::text FROM pg_roles WHERE oid IN (` + PublicRoles + `)
		) AS r (id, name)
		WHERE t.relkind IN ('r', 'p') AND pg_table_is_visible(t.oid) AND has_schema_privilege(r.name, t.relnamespace, 'USAGE')
		AND (has_table_privilege(r.name, t.oid, 'DELETE, TRUNCATE') OR has_any_column_privilege(r.name, t.oid, 'INSERT, UPDATE'))
		AND (NOT t.relrowsecurity OR EXISTS (
			SELECT FROM pg_policy WHERE polrelid = t.oid AND polpermissive AND polcmd <> 'r' AND polroles && ARRAY[0::oid, r.id]))`,
	sqldialect.MySQL: `SELECT DISTINCT grantee, table_name FROM information_schema.tables, (
			SELECT grantee, privilege_type, '%' AS pattern FROM information_schema.user_privileges
			UNION ALL SELECT grantee, privilege_type, '%' FROM information_schema.schema_privileges WHERE database() LIKE table_schema
			UNION ALL SELECT grantee, privilege_type, table_name FROM information_schema.table_privileges WHERE table_schema = database()
		) AS r WHERE table_schema = database() AND table_name LIKE CAST(pattern AS BINARY) AND privilege_type IN ('INSERT', 'UPDATE', 'DELETE')
		AND replace(substring_index(grantee, '@', 1), '''', '') IN ('', 'PUBLIC')`,
}

// Risks returns the constraints that somebody has added to the tables that Waltz keeps for a service. It also
// returns the public roles that may write those tables, the service's other tables, or Waltz's own.
func (c Catalog) Risks(ctx context.Context, kept, others []string) (all []Risk, _ error) {
	added, err := c.strings(ctx, 3, constraints[c.dialect]+" ORDER BY 1, 3")
	for _, row := range added {
		const text = "the table %s has the %s %q, which decisions don't check, so a committed transaction can fail: " +
			"drop it, and put the rule into the decisions or into NewUnique"
		if table := row[0]; slices.Contains(kept, table) {
			all = append(all, Risk{table, fmt.Sprintf(text, table, row[1], row[2])})
		}
	}
	if err != nil || c.dialect == sqldialect.SQLite {
		return all, err
	}

	writers, err := c.strings(ctx, 2, publicWriters[c.dialect]+" ORDER BY 1, 2")
	writable := map[string][]string{}
	for _, row := range writers {
		if table := row[1]; slices.Contains(kept, table) || slices.Contains(others, table) || strings.HasPrefix(table, "waltz_") {
			writable[row[0]] = append(writable[row[0]], table)
		}
	}

	for _, role := range slices.Sorted(maps.Keys(writable)) {
		const text = "the role %s may write %s of the service, such as %s, and decisions would not know of its changes: " +
			"revoke that, also from the default privileges"
		tables := writable[role]
		all = append(all, Risk{tables[0], fmt.Sprintf(text, role, plural.Count(len(tables), "table"), tables[0])})
	}
	return all, err
}
