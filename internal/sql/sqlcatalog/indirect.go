package sqlcatalog

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Reach has the names through which a statement may use a table that it does not name.
type Reach struct {
	Watched []string // tables whose writes run other code, such as a trigger
	Others  []string // SQL views, functions, partitions, and tables whose changes cascade to a trigger
	Schemas []string // that were not searched
	Hidden  bool     // the user lacks the privilege to see triggers
}

// reaching returns names, each with the first letter of its field in [Reach].
var reaching = byDialect{
	sqldialect.SQLite: `SELECT tbl_name, iif(type = 'trigger', 'W', 'O') FROM sqlite_schema WHERE type IN ('trigger', 'view')`,

	// Only the functions of users have rows in pg_depend.
	sqldialect.PostgreSQL: `
WITH tables AS (SELECT * FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'f') AND relnamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)),
	calls AS (SELECT classid, objid FROM pg_depend d JOIN pg_proc p ON p.oid = d.refobjid JOIN pg_language l ON l.oid = p.prolang
		WHERE refclassid = 'pg_proc'::regclass AND lanname NOT IN ('c', 'internal')),
	watched AS (SELECT tgrelid AS oid FROM pg_trigger WHERE NOT tgisinternal
		UNION SELECT adrelid FROM pg_attrdef JOIN calls ON classid = 'pg_attrdef'::regclass AND objid = oid
		UNION SELECT conrelid FROM pg_constraint JOIN calls ON classid = 'pg_constraint'::regclass AND objid = oid
		UNION SELECT oid FROM tables WHERE relkind <> 'v' AND (relhasrules OR relrowsecurity))
SELECT relname::text, 'W' FROM tables WHERE oid IN (SELECT oid FROM watched UNION SELECT relid FROM watched, pg_partition_ancestors(oid) AS a (relid))
UNION SELECT relname::text, 'O' FROM tables WHERE relkind IN ('v', 'f') OR oid IN (SELECT inhrelid FROM pg_inherits) OR relkind = 'r' AND relhassubclass
	OR oid IN (SELECT confrelid FROM pg_constraint WHERE confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd')) AND EXISTS (SELECT FROM watched)
UNION SELECT proname::text, 'O' FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
	WHERE lanname NOT IN ('c', 'internal') AND pronamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)`,

	sqldialect.MySQL: `
SELECT CAST(event_object_table AS BINARY), 'W' FROM information_schema.triggers WHERE event_object_schema = DATABASE()
UNION SELECT CAST(table_name AS BINARY), 'O' FROM information_schema.views WHERE table_schema = DATABASE()
UNION SELECT CAST(routine_name AS BINARY), 'O' FROM information_schema.routines WHERE routine_schema = DATABASE()
UNION SELECT CAST(schema_name AS BINARY), 'S' FROM information_schema.schemata WHERE schema_name <> DATABASE()`,
}

// Reach returns what a statement can name to read or write any table.
func (c Catalog) Reach(ctx context.Context) (r Reach, _ error) {
	rows, err := c.strings(ctx, 2, reaching[c.dialect])
	if err != nil {
		return r, err
	}
	lists := map[string]*[]string{"W": &r.Watched, "O": &r.Others, "S": &r.Schemas}
	for _, row := range rows {
		*lists[row[1]] = append(*lists[row[1]], row[0])
	}

	if c.dialect == sqldialect.MySQL {
		r.Hidden, err = c.hidesTriggers(ctx)
	}
	return r, err
}

var triggerGrant = regexp.MustCompile("^GRANT .*(?:ALL PRIVILEGES|TRIGGER).* ON `?(.+?)`?\\.\\* TO ")

// hidesTriggers reports whether the user of MySQL lacks the privilege TRIGGER on its database. Unlike the
// information schema, SHOW GRANTS also has what comes from roles.
func (c Catalog) hidesTriggers(ctx context.Context) (bool, error) {
	database, err := c.Schema(ctx)
	if err != nil {
		return false, err
	}
	grants, err := c.values(ctx, "SHOW GRANTS")
	return !slices.ContainsFunc(grants, func(grant string) bool {
		on := triggerGrant.FindStringSubmatch(grant)
		return on != nil && (on[1] == "*" || strings.ReplaceAll(on[1], `\_`, "_") == database)
	}), err
}
