package sqlcatalog_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func TestCreatedFollowsTheStatements(t *testing.T) {
	for _, c := range []struct {
		dialect         sqldialect.Dialect
		statements, all string
	}{
		{sqldialect.PostgreSQL, `CREATE TABLE A (x int); create unlogged table if not exists "B c"(x int); CREATE OR REPLACE VIEW v AS SELECT 1`, "a,B c,v"},
		{sqldialect.PostgreSQL, `CREATE TABLE app.a (x int); CREATE TABLE other.b (x int); CREATE TEMP TABLE c (x int)`, "a,other.b"},
		{sqldialect.PostgreSQL, `/* CREATE TABLE a */ INSERT INTO notes VALUES ('CREATE TABLE b') -- CREATE TABLE c`, ""},
		{sqldialect.PostgreSQL, `CREATE TABLE a (x int); CREATE TABLE b (x int); CREATE TABLE c (x int); DROP TABLE IF EXISTS a, c CASCADE`, "b"},
		{sqldialect.PostgreSQL, `CREATE TABLE a (x int); ALTER TABLE a RENAME x TO y; ALTER TABLE a RENAME COLUMN y TO z`, "a"},
		{sqldialect.PostgreSQL, `ALTER TABLE theirs RENAME TO mine; CREATE INDEX i ON theirs (x)`, ""},
		{sqldialect.SQLite, `CREATE TABLE [A] (x); CREATE TABLE n (x); DROP TABLE a; ALTER TABLE n RENAME TO "A"`, "a"},
		{sqldialect.MySQL, "CREATE TABLE A (x int); CREATE TABLE `b` (x int); RENAME TABLE A TO c, b TO other.b", "c,other.b"},
		{sqldialect.MySQL, "# was: CREATE TABLE theirs\nCREATE TABLE a (x int)", "a"},
		{sqldialect.MySQL, `CREATE TABLE a (x int) COMMENT "as in CREATE TABLE theirs"; INSERT INTO a VALUES ('don\'t CREATE TABLE theirs')`, "a"},
		{sqldialect.PostgreSQL, `COMMENT ON TABLE a IS E'don\'t CREATE TABLE theirs'; /* /* old */ CREATE TABLE theirs (x int) */`, ""},
		{sqldialect.PostgreSQL, `CREATE FUNCTION f() RETURNS void LANGUAGE sql AS $f$ CREATE TABLE theirs (x int) $f$`, ""},
		{sqldialect.PostgreSQL, `DO $$ BEGIN CREATE TABLE a (x int) END $$ CREATE TABLE b (x int[] DEFAULT ARRAY['] CREATE TABLE theirs'])`, "a,b"},
		{sqldialect.PostgreSQL, `DO $$BEGIN END$$ SELECT $$ CREATE TABLE theirs $$ CREATE TABLE a (x int)`, "a"},
		{sqldialect.SQLite, `CREATE TABLE a ("it's" TEXT DEFAULT 'CREATE TABLE theirs')`, "a"},
		{sqldialect.SQLite, `CREATE TABLE 'a' (x); CREATE TABLE"b""c"(x)`, `a,b"c`},
		{sqldialect.PostgreSQL, "-- old\rCREATE TABLE ÄB (x int); CREATE TABLE db.other.a (x int); ALTER TABLE other.a RENAME TO b", "Äb,other.b"},
		{sqldialect.MySQL, `CREATE TABLE /*!32312 IF NOT EXISTS*/ app.2fa (x int); CREATE TABLE "a" (x int)`, "2fa,a"},
	} {
		var names []string
		for _, d := range sqlcatalog.Definitions(c.dialect, "app", strings.Split(c.statements, ";")) {
			names = append(names, strings.TrimPrefix(d.Schema+"."+d.Name, "app."))
		}
		assert.Equal(t, c.all, strings.Join(names, ","), c.statements)
	}
}
