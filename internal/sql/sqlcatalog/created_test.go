package sqlcatalog

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func TestCreatedFollowsTheStatements(t *testing.T) {
	for _, c := range []struct {
		dialect         sqldialect.Dialect
		statements, all string
	}{
		{sqldialect.PostgreSQL, `CREATE TABLE A (x int); create unlogged table if not exists "B c"(x int); CREATE OR REPLACE VIEW v AS SELECT 1`, "a,B c,v"},
		{sqldialect.PostgreSQL, `CREATE TABLE app.a (x int); CREATE TABLE other.b (x int); CREATE TEMP TABLE c (x int)`, "a"},
		{sqldialect.PostgreSQL, `/* CREATE TABLE a */ INSERT INTO notes VALUES ('CREATE TABLE b') -- CREATE TABLE c`, ""},
		{sqldialect.PostgreSQL, `CREATE TABLE a (x int); CREATE TABLE b (x int); CREATE TABLE c (x int); DROP TABLE IF EXISTS a, c CASCADE`, "b"},
		{sqldialect.PostgreSQL, `CREATE TABLE a (x int); ALTER TABLE a RENAME x TO y; ALTER TABLE a RENAME COLUMN y TO z`, "a"},
		{sqldialect.PostgreSQL, `ALTER TABLE theirs RENAME TO mine; CREATE INDEX i ON theirs (x)`, ""},
		{sqldialect.SQLite, `CREATE TABLE [A] (x); CREATE TABLE n (x); DROP TABLE a; ALTER TABLE n RENAME TO "A"`, "a"},
		{sqldialect.MySQL, "CREATE TABLE A (x int); CREATE TABLE `b` (x int); RENAME TABLE A TO c, b TO other.b", "c"},
		{sqldialect.MySQL, "# was: CREATE TABLE theirs\nCREATE TABLE a (x int)", "a"},
		{sqldialect.MySQL, `CREATE TABLE a (x int) COMMENT "as in CREATE TABLE theirs"; INSERT INTO a VALUES ('don\'t CREATE TABLE theirs')`, "a"},
		{sqldialect.PostgreSQL, `COMMENT ON TABLE a IS E'don\'t CREATE TABLE theirs'; /* /* old */ CREATE TABLE theirs (x int) */`, ""},
		{sqldialect.PostgreSQL, `CREATE FUNCTION f() RETURNS void LANGUAGE sql AS $f$ CREATE TABLE theirs (x int) $f$`, ""},
		{sqldialect.PostgreSQL, `DO $$ BEGIN CREATE TABLE a (x int) END $$ CREATE TABLE b (x int[] DEFAULT ARRAY['] CREATE TABLE theirs'])`, "a,b"},
		{sqldialect.PostgreSQL, `DO $$BEGIN END$$ SELECT $$ CREATE TABLE theirs $$ CREATE TABLE a (x int)`, "a"},
		{sqldialect.SQLite, `CREATE TABLE a ("it's" TEXT DEFAULT 'CREATE TABLE theirs')`, "a"},
	} {
		assert.Equal(t, c.all, strings.Join(created(c.dialect, "app", strings.Split(c.statements, ";")), ","), c.statements)
	}
}
