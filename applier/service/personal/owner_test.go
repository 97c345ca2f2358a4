package personal

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// copyKeys copies all rows of a table of keys into an empty database, as a dump does.
func copyKeys(t *testing.T, from, to service.Database) service.Database {
	var tables []keytable.Table
	for _, d := range []service.Database{from, to} {
		db, dialect, err := service.OpenDB(d)
		require.NoError(t, err)
		defer db.Close()
		tables = append(tables, keytable.Table{DB: db, Dialect: sqldialect.Of(dialect)})
	}

	var rows []swap
	require.NoError(t, tables[0].Each(t.Context(), "", func(name, content string) error {
		rows = append(rows, swap{Name: name, Content: content})
		return nil
	}))
	require.NoError(t, tables[1].Create(t.Context()))
	require.NoError(t, tables[1].Write(t.Context(), rows...))
	return to
}

// forgetOwners leaves the table as release 0.6.0 has it.
func forgetOwners(t *testing.T, o service.Options) {
	inKeys(t, o, "DELETE FROM waltz_personal_keys WHERE name LIKE 'owner.%'")
}

// requireHeld erases a person, who must become unreadable without any change of the table's keys, marks or alarms.
func requireHeld(t *testing.T, o service.Options, id string, name Text) *service.Service {
	t.Helper()
	const kept = "name NOT LIKE 'owner.%'"
	inKeys(t, o, "DROP TABLE IF EXISTS earlier", "CREATE TABLE earlier AS SELECT * FROM waltz_personal_keys")
	s, stop := start(t, o)
	put(t, s, left{id})
	require.Equal(t, "erased", shown(t, s, name))
	stop()

	held, waiting, err := Waiting(t.Context(), o, events()...)
	require.NoError(t, err)
	require.True(t, held)
	require.Equal(t, []string{id}, waiting)

	rotating := o
	rotating.KeysSecret = strings.Repeat("22", 32) + "," + o.KeysSecret
	require.NoError(t, service.Migrate(t.Context(), rotating, events()...))

	s, _ = start(t, o)
	require.Equal(t, "erased", shown(t, s, name))
	_, err = tryJoin(t, s, "", id)
	require.ErrorIs(t, err, ErrErased)
	require.ErrorContains(t, followerOf(s).checkOwner(t.Context()), "waiting erasures: 1")
	require.Zero(t, countRows(t, o, kept+" AND (name, content) NOT IN (SELECT name, content FROM earlier)"))
	return s
}

func requireDestroys(t *testing.T, o service.Options, id string, name Text) {
	t.Helper()
	held, _, err := Waiting(t.Context(), o, events()...)
	require.NoError(t, err)
	require.False(t, held)

	s, stop := start(t, o)
	defer stop()
	put(t, s, left{id})

	require.Equal(t, "erased", shown(t, s, name))
	require.NoError(t, followerOf(s).checkOwner(t.Context()))
	require.Equal(t, 1, countRows(t, o, "content = 'erased' AND name = 'person."+parse(name).person+"'"))
}

func TestARestoredLogDestroysKeysOnlyInItsOwnTable(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			testrun.NeedsBuildTools(t)
			o, _ := newSite(t, system)
			o.Log = "file://" + t.TempDir()
			o.Schemes = []waltz.Scheme{embedded.Scheme}
			s, stop := start(t, o)
			ann := join(t, s, "ann")
			stop()
			backup := t.TempDir()
			runWaltz(t, "backup", "run", "--log", o.Log, "--to", backup, "--keys-db", "none")
			restored := func() service.Options {
				dir := filepath.Join(t.TempDir(), "log")
				runWaltz(t, "restore", "--from", backup, "--dir", dir)
				trial := o
				trial.Log = "file://" + dir
				trial.Database = newFile(t)
				return trial
			}

			apart := restored()
			spare, _ := newSite(t, system)
			apart.KeysDatabase = copyKeys(t, o.KeysDatabase, spare.KeysDatabase)
			requireDestroys(t, apart, "ann", ann)

			requireHeld(t, restored(), "ann", ann)
			forgetOwners(t, o)
			s = requireHeld(t, restored(), "ann", ann)

			require.NoError(t, followerOf(s).claim(t.Context(), true))
			eventually(t, func() bool { return livingKeys(t, o) == 0 })
		})
	}
}

func TestAnAbandonedMoveDoesNotGetTheKeys(t *testing.T) {
	t.Parallel()
	testrun.NeedsBuildTools(t)
	o, _ := newSite(t, "sqlite")
	o.Log = "file://" + t.TempDir()
	o.Schemes = []waltz.Scheme{embedded.Scheme}
	s, stop := start(t, o)
	ann := join(t, s, "ann")
	stop()
	backup := t.TempDir()
	dir := filepath.Join(t.TempDir(), "log")

	runWaltz(t, "log", "seal", "--log", o.Log)
	runWaltz(t, "backup", "run", "--log", o.Log, "--to", backup, "--keys-db", "none")
	runWaltz(t, "restore", "--from", backup, "--move-from", o.Log, "--dir", dir)
	runWaltz(t, "log", "unseal", "--log", o.Log)
	s, stop = start(t, o)
	join(t, s, "bob")
	awaitMarks(t, s)
	stop()

	o.Log = "file://" + dir
	o.Database = newFile(t)
	requireHeld(t, o, "ann", ann)
}

func TestAnUnrelatedLogIsAdoptedOnlyIfItHasUsedTheTable(t *testing.T) {
	t.Parallel()
	first, _ := newSite(t, "sqlite")
	s, stop := start(t, first)
	ann := join(t, s, "ann")
	bob := join(t, s, "bob")
	cy := join(t, s, "cy")
	awaitMarks(t, s)
	stop()
	second, _ := newSite(t, "sqlite")
	second.KeysDatabase = first.KeysDatabase

	requireHeld(t, second, "ann", ann)
	_, stop = start(t, first)
	require.ErrorContains(t, Adopt(t.Context(), second, append(events()[:2], Keys(byLeaving()))...), "whose instances are running")
	stop()
	require.NoError(t, Adopt(t.Context(), second, events()...))
	eventually(t, func() bool { return livingKeys(t, first) == 2 })

	forgetOwners(t, first)
	requireDestroys(t, second, "bob", bob)
	requireDestroys(t, first, "cy", cy)
}

func TestACopyOfTheLogsDatabaseDestroysKeysOnlyInItsOwnTable(t *testing.T) {
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	production := pair.CreateDatabase(t)
	o, _ := newSite(t, "sqlite")
	o.Log = pair.URL(production)
	o.Schemes = []waltz.Scheme{pglog.Scheme}
	o.KeysDatabase = postgres.At(o.Log)
	s, stop := start(t, o)
	ann := join(t, s, "ann")
	bob := join(t, s, "bob")
	awaitMarks(t, s)
	stop()
	copied := func(parameter string) (with, without service.Options) {
		name := pair.CreateDatabase(t)
		require.NoError(t, pair.Load(name, pair.Dump(t, production)))
		without = o
		without.Log = withParameter(pair.URL(name), parameter)
		without.Database = newFile(t)
		with = without
		with.KeysDatabase = postgres.At(pair.URL(name))
		return with, without
	}

	// Neither another address of the table nor its failover makes it a copy.
	_, staging := copied("environment=staging")
	staging.KeysDatabase = postgres.At(pair.Primary().URL(production))
	requireHeld(t, staging, "ann", ann)
	require.ErrorContains(t, Adopt(t.Context(), staging, events()...), "this database is a copy")
	_, trial := copied("")
	pair.KillPrimary(t, func() {})
	pair.NewStandby(t)
	requireHeld(t, trial, "ann", ann)

	separate, _ := copied("environment=staging")
	separate.KeysDatabase = copyKeys(t, o.KeysDatabase, newFile(t))
	requireDestroys(t, separate, "ann", ann)

	// Staging upgrades first.
	forgetOwners(t, o)
	_, staging = copied("environment=staging")
	requireHeld(t, staging, "ann", ann)
	whole, _ := copied("environment=staging")
	requireDestroys(t, whole, "ann", ann)
	beside := staging
	beside.Log = withParameter(o.Log, "log-schema=trial")
	beside.Database = newFile(t)
	backup := t.TempDir()
	runWaltz(t, "backup", "run", "--log", o.Log, "--to", backup, "--keys-db", "none")
	runWaltz(t, "restore", "--from", backup, "--into", beside.Log)
	requireHeld(t, beside, "ann", ann)
	requireDestroys(t, o, "bob", bob)

	runWaltz(t, "log", "promote", "--log", trial.Log)
	eventually(t, func() bool { return livingKeys(t, o) == 0 })
}

func withParameter(address, parameter string) string {
	switch {
	case parameter == "":
		return address
	case strings.Contains(address, "?"):
		return address + "&" + parameter
	}
	return address + "?" + parameter
}
