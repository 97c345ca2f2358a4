package sqlviews

import (
	"context"
	"database/sql"
	_ "embed"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

//go:embed retype.sql
var retypeBlock string

// dropAdapters drops the adapters of retype.sql that nothing reads any more. They would be in the way of a change.
const dropAdapters = `DO $$ DECLARE adapter regclass; BEGIN LOOP
  SELECT oid INTO adapter FROM pg_class AS c WHERE relname LIKE 'waltz\_adapter\_%' AND relkind = 'v'
    AND pg_has_role(relowner, 'USAGE') AND has_schema_privilege(relnamespace, 'USAGE') AND NOT EXISTS (
    SELECT FROM pg_depend AS d LEFT JOIN pg_rewrite AS w ON d.classid = w.tableoid AND d.objid = w.oid
    WHERE d.refobjid IN (c.oid, c.reltype) AND d.deptype = 'n' AND w.ev_class IS DISTINCT FROM c.oid);
  EXIT WHEN NOT FOUND;
  EXECUTE 'DROP VIEW ' || adapter;
END LOOP; END $$`

// Adapted returns a warning for each object of a reader that reads one of some views through an adapter.
func (p Publisher) Adapted(ctx context.Context, names []string) ([]string, error) {
	if p.Dialect != sqldialect.PostgreSQL {
		return nil, nil
	}
	query := fmt.Sprintf(`WITH RECURSIVE above (name, class, id, adapter) AS (
		SELECT name, 0::oid, to_regclass(quote_ident(name))::oid, true FROM unnest(ARRAY[%s]::text[]) AS name
		UNION
		SELECT name, coalesce(c.tableoid, d.classid), coalesce(c.oid, d.objid), starts_with(c.relname, 'waltz_adapter_')
		FROM above JOIN pg_depend AS d ON adapter AND d.refclassid = 'pg_class'::regclass AND d.refobjid = id AND d.deptype = 'n'
		LEFT JOIN pg_rewrite AS w ON d.classid = w.tableoid AND d.objid = w.oid LEFT JOIN pg_class AS c ON c.oid = w.ev_class
		WHERE class <> 0 OR starts_with(c.relname, 'waltz_adapter_'))
		SELECT pg_describe_object(class, id, 0), name FROM above WHERE adapter IS NOT TRUE ORDER BY 1, 2`,
		xslices.Join(names, ", ", sqldialect.PostgreSQL.QuoteText))
	rows, err := sqltable.Strings(ctx, sqltable.Standard(p.DB), 2, query)
	return xslices.Map(rows, func(row []string) string {
		return fmt.Sprintf("%s reads %s with its earlier types, and fails on a value that does not fit them: create it again", row[0], row[1])
	}), err
}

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
