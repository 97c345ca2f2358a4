package registry

import (
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// A gateway does not read through the SQL views. It reads the tables behind them, whose names change with each version
// and with each edit of a materialized view. PostgreSQL grants by table, so a publication passes that privilege on.

// planReaders lets the users who read the tables of the shown version read their successors.
func (p *Publication) planReaders(shown Version) {
	if p.registry.Dialect != sqldialect.PostgreSQL || len(p.Stale) == 0 || len(shown.Tables) == 0 {
		return
	}
	old := append(shown.tables(), viewstate.SinksTable)
	store := tables.StoreOf(p.registry.Dialect, p.to.Sink, p.to.Version)
	names := strings.NewReplacer("{old}", textList(old), "{new}", textList(p.to.tables()), "{views}", textList(sqlviews.Names(p.views)),
		"{prefix}", store.Prefix, "{state}", textList(store.StateTables()))
	p.Then = append(p.Then, names.Replace(passOnTables))
}

// passOnTables finds the users who may read the registry and all old tables. Each gets the tables with the state of the materialized
// views, and those behind the SQL views that it may read. So a new table or view still needs a grant.
const passOnTables = `DO $$
DECLARE
  old oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM unnest(ARRAY[{old}]) AS n);
  tables oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM unnest(ARRAY[{new}]) AS n);
  views oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM unnest(ARRAY[{views}]) AS n);
  state oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM unnest(ARRAY[{state}]) AS n);
  who name;
  what regclass;
BEGIN
  FOR who IN
    SELECT DISTINCT CASE a.grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(a.grantee) END
    FROM pg_class, aclexplode(relacl) AS a WHERE oid = ANY (old) AND a.privilege_type = 'SELECT'
  LOOP
    CONTINUE WHEN EXISTS (SELECT FROM unnest(old) AS o WHERE NOT has_table_privilege(who, o, 'SELECT'));
    FOR what IN
      SELECT oid FROM pg_class WHERE relkind IN ('r', 'p') AND pg_has_role(relowner, 'USAGE') AND (oid = ANY (state) OR oid IN (
        SELECT d.refobjid FROM pg_rewrite AS w JOIN pg_depend AS d ON d.classid = 'pg_rewrite'::regclass AND d.objid = w.oid
        JOIN pg_class AS t ON d.refclassid = 'pg_class'::regclass AND t.oid = d.refobjid
        WHERE w.ev_class = ANY (views) AND has_table_privilege(who, w.ev_class, 'SELECT') AND (starts_with(t.relname, '{prefix}') OR t.oid = ANY (tables))))
    LOOP
      CONTINUE WHEN has_table_privilege(who, what, 'SELECT');
      EXECUTE format('GRANT SELECT ON %s TO %I', what, who);
    END LOOP;
  END LOOP;
END $$`
