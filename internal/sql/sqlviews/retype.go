package sqlviews

import (
	"context"
	"database/sql"
	_ "embed"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

//go:embed retype.sql
var retypeBlock string

// dropAdapters drops the adapters of retype.sql that nothing reads any more. They would be in the way of a change.
const dropAdapters = `DO $$ DECLARE adapter regclass; BEGIN
FOR adapter IN
  SELECT oid FROM pg_class AS c WHERE relname LIKE 'waltz\_adapter\_%' AND relkind = 'v'
    AND pg_has_role(relowner, 'USAGE') AND has_schema_privilege(relnamespace, 'USAGE') AND NOT EXISTS (
    SELECT FROM pg_depend AS d LEFT JOIN pg_rewrite AS w ON d.classid = w.tableoid AND d.objid = w.oid
    WHERE d.refobjid IN (c.oid, c.reltype) AND d.deptype = 'n' AND w.ev_class IS DISTINCT FROM c.oid)
LOOP
  EXECUTE 'DROP VIEW ' || adapter;
END LOOP; END $$`

// prepareRetyping returns the statements that come before postgres.sql. That block and retype.sql call each other.
func prepareRetyping() string {
	quote := sqldialect.PostgreSQL.QuoteText
	return "SET LOCAL waltz.publish = " + quote(block) + ";\nSET LOCAL waltz.retype = " + quote(retypeBlock) + ";\n" + dropAdapters
}

// related reports whether retype.sql accepts a change between two types: PostgreSQL converts one to the other by itself.
func (p Publisher) related(ctx context.Context, a, b *sql.ColumnType) bool {
	const query = `SELECT EXISTS (SELECT FROM pg_cast JOIN pg_type AS s ON s.oid = castsource JOIN pg_type AS t ON t.oid = casttarget
		WHERE castcontext = 'i' AND (upper(s.typname), upper(t.typname)) IN (($1, $2), ($2, $1)))`
	if a.DatabaseTypeName() == b.DatabaseTypeName() {
		return true
	}
	var related bool
	err := p.DB.QueryRowContext(ctx, query, a.DatabaseTypeName(), b.DatabaseTypeName()).Scan(&related)
	return err == nil && related
}
