package deploy

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func TestTheStoredNamesOfOwnTables(t *testing.T) {
	for _, c := range []struct {
		dialect sqldialect.Dialect
		sql     string
		empty   map[string]bool
	}{
		{sqldialect.SQLite, `CREATE TABLE "Order lines" (x); CREATE TABLE größe AS SELECT 1`, map[string]bool{"order": true, "gr": false}},
		{sqldialect.SQLite, `CREATE TABLE a (x DEFAULT '--'); CREATE TABLE [b] (x); INSERT INTO a VALUES (1)`, map[string]bool{"a": false, "b": true}},
		{sqldialect.PostgreSQL, `DO $$BEGIN /* /* */ CREATE TABLE a */ EXECUTE 'CREATE TABLE s.b ()'; END$$`, map[string]bool{"b": true}},
		{sqldialect.MySQL, `CREATE TABLE "a" (x int) # to select from`, map[string]bool{"a": true}},
	} {
		assert.Equal(t, c.empty, createdBy(c.dialect, []string{c.sql}), c.sql)
	}
}

func TestAProgramKeepsTheNamesThatEarlierReleasesStored(t *testing.T) {
	got := ownTables(sqldialect.MySQL, []string{"# create table for orders\nCREATE TABLE orders AS SELECT 1"})
	assert.Equal(t, map[string]bool{"for": true, "orders": true}, got)
}
