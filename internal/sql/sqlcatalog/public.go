package sqlcatalog

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// PublicRoles selects the IDs of the roles under which Supabase, Neon and PostgREST offer tables over HTTP. The
// migration that creates all of Waltz's tables has the same names.
const PublicRoles = `SELECT oid FROM pg_roles WHERE rolname IN ('anon', 'anonymous', 'authenticated', 'web_anon')`

// Revoke returns a statement for PostgreSQL that takes back all privileges which a query lists in its columns
// relation and grantee.
func Revoke(grants string) string {
	return "DO $$ DECLARE g record; BEGIN FOR g IN " + grants +
		" LOOP EXECUTE 'REVOKE ALL ON ' || g.relation || ' FROM ' || g.grantee; END LOOP; END $$"
}

// newGrants lists the privileges of public roles on the tables and views that this transaction has created outside of
// a savepoint. An ALTER rewrites a relation's row in pg_class, but not the dependency of its type.
const newGrants = `SELECT DISTINCT c.oid::regclass::text AS relation, a.grantee::regrole::text AS grantee
	FROM pg_class AS c, aclexplode(c.relacl) AS a WHERE a.grantee <> c.relowner AND a.grantee IN (` + PublicRoles + `) AND EXISTS (
		SELECT FROM pg_depend AS d WHERE d.classid = 'pg_type'::regclass AND d.objid = c.reltype AND d.xmin = pg_current_xact_id()::xid)`

// CloseNew returns the statement that takes back what default privileges have granted to the [PublicRoles] in this
// transaction. Existing tables keep their grants.
func CloseNew() string { return Revoke(newGrants) }

// Closed adds [CloseNew] to the statements of one transaction, if they create something in PostgreSQL.
func Closed(d sqldialect.Dialect, statements ...string) []string {
	creates := func(statement string) bool { return strings.HasPrefix(statement, "CREATE ") }
	if d != sqldialect.PostgreSQL || !slices.ContainsFunc(statements, creates) {
		return statements
	}
	return append(slices.Clip(statements), CloseNew())
}
