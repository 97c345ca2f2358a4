package contexts

import (
	_ "embed"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/migrations"
)

// recipe is a row of the table "Change a view" in docs/contexts/deploys.md, with its rollback.
type recipe struct {
	name string
	play func(*shop)
}

// recipes returns the recipes for contexts. Each builds on those before it.
func recipes() []recipe {
	return []recipe{
		{"a changed type", (*shop).widenPoints},
		{"a new table from an old kind", (*shop).addTotals},
		{"a renamed kind", (*shop).renameKind},
		{"a removed field", (*shop).removeMemo},
		{"a field that was ignored", (*shop).useChannel},
	}
}

func (s *shop) widenPoints() {
	s.migrate(s.on(alter+"ALTER points TYPE bigint;", alter+"MODIFY points bigint NOT NULL;"))
	s.buyers.widePoints.Store(true)
}

//go:embed testdata/fill.sql
var fillTotals string

func (s *shop) addTotals() {
	_, afterLock, _ := strings.Cut(fillTotals, "\n")
	fill := s.on(fillTotals, "SELECT count(*) FROM waltz_high_water_marks FOR UPDATE;\n"+afterLock)

	s.migrate("CREATE TABLE totals (customer bigint PRIMARY KEY, cents bigint NOT NULL);")
	s.deploy(func(b *build) { b.writesTotals = true })
	s.migrate(fill)

	// After a rollback to a release that does not write the table, it must be filled again.
	s.deploy(func(b *build) { b.writesTotals = false })
	s.deploy(func(b *build) { b.writesTotals = true })
	s.migrate(fill)

	s.verify()
	s.deploy(func(b *build) { b.readsTotals = true })
	s.deploy(func(b *build) { b.readsTotals = false })
	if s.coin() {
		s.deploy(func(b *build) { b.readsTotals = true })
	}
}

func (s *shop) renameKind() {
	s.deploy(func(b *build) { b.knowsNewName = true })
	s.deploy(func(b *build) { b.usesNewName = true })
	s.deploy(func(b *build) { b.usesNewName = false })
}

func (s *shop) removeMemo() {
	s.deploy(func(b *build) { b.dropsMemo = true })
	s.deploy(func(b *build) { b.dropsMemo = false })
	s.deploy(func(b *build) { b.dropsMemo = true })
	s.verify("purchases.memo")
	s.buyers.noMemo.Store(true)
	s.migrate(alter + "DROP COLUMN memo;")
}

// useChannel rebuilds the view in a new database, returns to the old one, and switches again.
func (s *shop) useChannel() {
	old, rebuilt := s.db, s.newDatabase()
	s.connect(rebuilt)
	s.migrate(alter + "ADD channel bigint;")
	s.deploy(func(b *build) { b.usesChannel = true })

	s.connect(old)
	s.deploy(func(b *build) { b.usesChannel = false })
	s.connect(rebuilt)
	s.deploy(func(b *build) { b.usesChannel = true })
}

// swapShadow changes a table of MySQL as gh-ost does, with the lock that the manual asks for. It copies most rows
// beside the writers, and the last ones while they wait.
func (s *shop) swapShadow() {
	const copyRows = "INSERT IGNORE INTO shadow SELECT * FROM purchases"
	s.exec("CREATE TABLE shadow LIKE purchases")
	s.exec(copyRows)
	s.buyers.traffic()

	locker, err := s.pool.Conn(s.t.Context())
	require.NoError(s.t, err)
	defer locker.Close()
	_, err = locker.ExecContext(s.t.Context(), "LOCK TABLES waltz_high_water_marks WRITE")
	require.NoError(s.t, err)
	s.exec(copyRows)
	s.exec("RENAME TABLE purchases TO replaced, shadow TO purchases")
	_, err = locker.ExecContext(s.t.Context(), "UNLOCK TABLES")
	require.NoError(s.t, err)

	s.exec("DROP TABLE replaced")
}

// on chooses a statement by the system.
func (s *shop) on(postgreSQL, mySQL string) string {
	if s.schema.Dialect == migrations.Postgres {
		return postgreSQL
	}
	return mySQL
}
