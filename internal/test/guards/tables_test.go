package guards

import (
	"net/url"
	"path"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/waltz"
)

// flaw is a way to create the table notes, and what its refusal says.
type flaw struct{ name, system, create, remedy string }

var flaws = []flaw{
	{"nocase", "sqlite", `CREATE TABLE notes (note TEXT COLLATE NOCASE PRIMARY KEY)`, "without that collation"},
	{"unlogged", "postgresql", `CREATE UNLOGGED TABLE notes (note text)`, "ALTER TABLE notes SET LOGGED"},
	{"collation", "mariadb", `CREATE TABLE notes (note VARCHAR(10) PRIMARY KEY) DEFAULT CHARSET=utf8mb4`, "ALTER TABLE notes CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_"},
	{"myisam", "mariadb", `CREATE TABLE notes (note VARCHAR(10)) ENGINE=MyISAM`, "ALTER TABLE notes ENGINE=InnoDB"},
}

func withEachFlaw(t *testing.T, test func(*testing.T, *site, flaw)) {
	t.Parallel()
	for _, f := range flaws {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, f.system, 1)
			s.exec(f.create)
			test(t, s, f)
		})
	}
}

// awaitFact waits until the view has stored a fact.
func (s *site) awaitFact(condition string) {
	s.t.Helper()
	db, err := sqldb.Open(s.db)
	require.NoError(s.t, err)
	defer db.Close()
	poll.Eventually(s.t, func() bool {
		var one int
		return db.QueryRowContext(s.t.Context(), "SELECT 1 FROM waltz_view_kinds WHERE "+condition).Scan(&one) == nil
	}, patience, time.Millisecond)
}

func TestAnUnsafeTableIsRefusedOnlyWhereItIsUsed(t *testing.T) {
	withEachFlaw(t, func(t *testing.T, s *site, f flaw) {
		in := s.start(applier.Options{})
		in.commit(charging(seven, card.ID(7)))

		require.ErrorContains(t, in.try(putting(noted, seven)), f.remedy)

		require.EqualValues(t, 0, s.end())
		in.stop()
		s.start(applier.Options{}).commit(charging(seven, card.ID(7)))
		s.start(applier.Options{UncheckedTables: []string{"notes"}}).commit(putting(noted, seven))
	})
}

func TestANewViewStopsBeforeItWritesAnUnsafeTable(t *testing.T) {
	withEachFlaw(t, func(t *testing.T, s *site, f flaw) {
		s.append(noted, "", seven)

		require.ErrorContains(t, <-s.start(applier.Options{}).ended, f.remedy)
	})
}

func TestAViewThatHasServedIsRefusedAtItsStartAndNotAtAnEvent(t *testing.T) {
	withEachFlaw(t, func(t *testing.T, s *site, f flaw) {
		in := s.start(applier.Options{})
		in.commit(charging(seven, card.ID(7)))
		s.awaitFact("fact = 'served'")

		in.reaches(s.append(noted, "", seven)).stop()

		require.Contains(t, statustest.Inspect(t, s.db), "bad: A handler uses a table that is not safe")
		_, err := s.open(applier.Options{})
		require.ErrorContains(t, err, f.remedy)
	})
}

func TestAViewOfAnEarlierReleaseMustSayWhichTablesItDoesNotUse(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	s.start(applier.Options{}).reaches(s.append(charged, "", seven)).stop()
	s.exec(flaws[0].create, `DELETE FROM waltz_view_kinds WHERE header = 0`)

	_, err := s.open(applier.Options{})

	require.ErrorContains(t, err, "Options.UncheckedTables")
	s.start(applier.Options{UncheckedTables: []string{"notes"}}).commit(charging(seven, card.ID(7)))
}

func TestRowSecurityThatHidesRowsIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	in := s.start(applier.Options{})
	in.commit(charging(seven, card.ID(7)))
	in.stop()

	address, err := url.Parse(s.db)
	require.NoError(t, err)
	user := "of_" + path.Base(address.Path)
	s.exec("CREATE USER "+user+" PASSWORD 'secret'", "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO "+user,
		"ALTER TABLE charges ENABLE ROW LEVEL SECURITY")
	address.User = url.UserPassword(user, "secret")
	limited := *s
	limited.db = address.String()

	_, err = limited.open(applier.Options{})
	require.ErrorContains(t, err, "DISABLE ROW LEVEL SECURITY")
	require.ErrorContains(t, err, `CREATE POLICY waltz ON "charges" TO "`+user+`"`)

	s.exec("CREATE POLICY waltz ON charges TO " + user + " USING (true)")
	limited.start(applier.Options{}).commit(charging(seven, card.ID(7)))
}

func TestANewViewWritesNoTableThatHasRows(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		s.exec(`INSERT INTO charges VALUES (7, 50, '')`)
		in := s.start(applier.Options{})

		require.ErrorContains(t, in.try(charging(seven, card.ID(7))), "Options.SeededTables")

		require.Equal(t, waltz.None, s.end())
		s.awaitFact("fact = 'refusing'")
		in.stop()
		require.Contains(t, statustest.Inspect(t, s.db), "bad: It refuses decisions, because the table charges had rows")
		s.start(applier.Options{SeededTables: []string{"charges"}}).commit(charging(seven, card.ID(7)))
		require.NotContains(t, statustest.Inspect(t, s.db), "refuses decisions")
	})
}

func TestATableThatCouldNotBeReadDoesNotCountAsEmpty(t *testing.T) {
	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, s *site) {
		s.exec(`INSERT INTO charges VALUES (7, 50, '')`)
		var reachable atomic.Bool
		proxy, stop := dbtest.Intercept(t, s.db, func(piece []byte) bool {
			return reachable.Load() || !rowOfCharges.Match(piece)
		})
		t.Cleanup(stop)
		s.db = proxy

		_, err := s.open(applier.Options{})
		require.ErrorContains(t, err, "check whether the table charges has rows")

		reachable.Store(true)
		require.ErrorContains(t, s.start(applier.Options{}).try(charging(seven, card.ID(7))), "Options.SeededTables")
	})
}

var rowOfCharges = regexp.MustCompile(`SELECT 1 FROM .charges. LIMIT 1`)

func TestARestartForgetsNoTableThatHadRows(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	s.exec(`CREATE TABLE notes (note TEXT)`, `INSERT INTO notes VALUES ('old')`)
	s.start(applier.Options{}).reaches(s.append(charged, "", seven)).stop()

	in := s.start(applier.Options{})
	require.ErrorContains(t, in.try(putting(noted, seven)), "had rows before")
	in.stop()

	s.exec(`DELETE FROM notes`)
	in = s.start(applier.Options{})
	in.commit(putting(noted, seven))
	in.stop()
	s.start(applier.Options{}).commit(putting(noted, seven))
	require.NotContains(t, statustest.Inspect(t, s.db), "not safe")
}
