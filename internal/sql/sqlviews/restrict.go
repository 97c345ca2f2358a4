package sqlviews

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Grants returns a query for the roles that have a privilege on some tables or views of PostgreSQL, apart from
// their owners. Its columns are relation and grantee, as GRANT writes them, and the role's ID.
func Grants(names []string) string {
	return fmt.Sprintf(`SELECT DISTINCT c.oid::regclass::text AS relation, CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END AS grantee, a.grantee AS id
		FROM unnest(ARRAY[%s]::text[]) AS name JOIN pg_class AS c ON c.oid = to_regclass(quote_ident(name))
		JOIN pg_attribute ON attrelid = c.oid, aclexplode(c.relacl || attacl) AS a WHERE a.grantee <> c.relowner`,
		strings.Join(xslices.Map(names, sqldialect.PostgreSQL.QuoteText), ", "))
}

// Restrict returns the statements that take back what default privileges have granted on new tables or views.
// Run them in the transaction that creates those. Only PostgreSQL needs any.
func Restrict(d sqldialect.Dialect, names ...string) []string {
	if d != sqldialect.PostgreSQL || len(names) == 0 {
		return nil
	}
	return []string{sqlcatalog.Revoke(Grants(names))}
}

// closeNewViews returns the statements that take back what default privileges have granted to public roles on the
// new views of a change. A view that replaces another has the grants of that one.
func closeNewViews(c *Change) []string {
	created := slices.DeleteFunc(Names(c.Stale), func(name string) bool { return c.Found[name].View })
	if len(created) == 0 {
		return nil
	}
	return []string{sqlcatalog.Revoke(Grants(created) + " AND a.grantee IN (" + sqlcatalog.PublicRoles + ")")}
}
