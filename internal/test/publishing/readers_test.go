package publishing

import (
	"context"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// On MySQL, a view is read with the privileges of its definer.
func TestViewsOutliveTheirCreator(t *testing.T) {
	forEach(t, owners, []string{"mariadb"}, func(s *site) {
		s.serving = true
		const enough = "SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, DROP, CREATE VIEW ON *"
		creator, asCreator := s.user("ALL ON *")
		s.publish(asCreator, first)
		_, asReader := s.user("SELECT ON pub_old")

		_, asLimited := s.user("SELECT, INSERT, UPDATE, DELETE ON *")
		s.publish(asLimited, first)

		successor, asSuccessor := s.user(enough)
		s.publish(asSuccessor, first)
		s.exec("DROP USER " + creator)
		require.Equal(s, []string{"1"}, s.read(asReader, "SELECT n FROM pub_old"), "the creator is dropped after the restart")

		s.exec("DROP USER " + successor)
		_, asLast := s.user(enough)
		s.publish(asLast, first)
		require.Equal(s, []string{"1"}, s.read(asReader, "SELECT n FROM pub_old"), "the creator is dropped before the restart")
		require.Empty(s, s.views("waltz_"))
	})
}

func TestMigrateTakesOverOnlyViewsThatFail(t *testing.T) {
	testrun.Long(t)
	forEach(t, []owner{ofReports}, []string{"mariadb"}, func(s *site) {
		creator, asCreator := s.user("ALL ON *")
		s.publish(asCreator, first)
		visitor, asVisitor := s.user("ALL ON *")
		s.publish(asVisitor, first)
		s.exec("DROP USER " + visitor)
		require.Equal(s, 1, s.seen())

		s.exec("DROP USER " + creator)
		s.publish(s.address, first)
		require.Equal(s, 1, s.seen())
	})
}

// MariaDB does not give a view the privileges that its definer has through a role.
func TestRenewalBreaksNoView(t *testing.T) {
	testrun.Long(t)
	forEach(t, owners, []string{"mariadb"}, func(s *site) {
		s.serving = true
		_, asCreator := s.user("ALL ON *")
		s.publish(asCreator, first)
		name, address := s.user("USAGE ON *")
		role := name + "_role"
		setDefault := "SET DEFAULT ROLE " + role + " FOR " + name
		if dbtest.IsMySQL() {
			setDefault = "SET DEFAULT ROLE " + role + " TO " + name
		}
		s.exec("CREATE ROLE "+role, "GRANT ALL ON * TO "+role, "GRANT "+role+" TO "+name, setDefault)
		s.publish(address, first)
		require.Equal(s, 1, s.seen())
		require.Empty(s, s.views("waltz_"))
	})
}

func TestSQLSecurityStays(t *testing.T) {
	testrun.Long(t)
	forEach(t, owners, []string{"mariadb"}, func(s *site) {
		s.publish(s.address, first)
		s.exec("ALTER SQL SECURITY INVOKER VIEW pub_main AS SELECT 1 AS n, 1 AS x")
		s.publish(s.address, second)
		require.Equal(s, 2, s.seen())
		require.Equal(s, []string{"INVOKER"}, s.read(s.address, "SELECT security_type FROM information_schema.views WHERE table_schema = database() AND table_name = 'pub_main'"))
	})
}

func TestTriggersStay(t *testing.T) {
	forEach(t, owners, []string{"sqlite"}, func(s *site) {
		s.publish(s.address, first)
		s.exec("CREATE TABLE wishes (n INTEGER)",
			"CREATE TRIGGER a INSTEAD OF INSERT ON pub_main BEGIN INSERT INTO wishes VALUES (NEW.n); END",
			"CREATE TRIGGER b INSTEAD OF DELETE ON Pub_Main BEGIN INSERT INTO wishes VALUES (OLD.n); END")
		s.publish(s.address, edition{1, "new", []string{"n", "y"}})
		s.exec("INSERT INTO pub_main (n, y) VALUES (7, 7)", "DELETE FROM pub_main")
		require.Equal(s, []string{"7", "1"}, s.read(s.address, "SELECT n FROM wishes ORDER BY rowid"))
	})
}

func TestReadersKeepTheirViewsAndGrants(t *testing.T) {
	forEach(t, owners, dbtest.Systems(), func(s *site) {
		if s.hasLink() {
			return // a reader's view stays in the file of its version
		}
		if s.owner.name != ofSink.name {
			testrun.Long(s)
		}
		s.publish(s.address, first)
		asReader := s.address
		if s.dialect != sqldialect.SQLite {
			_, asReader = s.user("SELECT ON pub_main")
		}
		s.exec("CREATE VIEW dashboard AS SELECT m.n FROM pub_main AS m", "CREATE VIEW tile AS SELECT n + 10 AS n FROM dashboard")
		next := edition{2, "new", []string{"added", "n"}}
		for _, query := range []string{"SELECT n FROM pub_old", "SELECT x FROM pub_main"} {
			s.exec("CREATE VIEW chart AS " + query)
			err := s.try(s.address, next)
			require.ErrorIs(s, err, sqlviews.ErrNeeded, query)
			require.ErrorContains(s, err, "chart")
			require.NotContains(s, err.Error(), "WZ002")
			require.Equal(s, 1, s.seen())
			require.Empty(s, s.views("waltz_"))
			s.exec("DROP VIEW chart")
		}
		s.publish(s.address, next)
		require.Equal(s, []string{"12"}, s.read(s.address, "SELECT n FROM tile"))
		require.Equal(s, []string{"2"}, s.read(asReader, "SELECT added FROM pub_main"))
	})
}

func TestReadersViewsOutlastAWiderType(t *testing.T) {
	forEach(t, owners, []string{"postgresql"}, func(s *site) {
		s.publish(s.address, edition{1, "old", []string{"n", "x::int"}})
		read := "pub_main"
		if s.owner.name == ofReports.name {
			require.NoError(s, s.showSource(s.Context(), s.address, fixednames.Source{DB: s.open(s.address), Version: 1, Prefix: "current_"}))
			read = "current_pub_main"
		}
		s.exec("CREATE VIEW chart AS SELECT x FROM "+read, "CREATE MATERIALIZED VIEW copied AS SELECT x FROM "+read)
		s.publish(s.address, second)
		s.exec("REFRESH MATERIALIZED VIEW copied")
		require.Equal(s, []string{"bigint 2 2"}, s.read(s.address, "SELECT concat_ws(' ', pg_typeof(chart.x), chart.x, copied.x) FROM chart, copied"))
		warnings, err := sqlviews.Publisher{DB: s.open(s.address), Dialect: s.dialect}.Adapted(s.Context(), []string{read})
		require.NoError(s, err)
		require.Len(s, warnings, 1)
		require.Contains(s, warnings[0], "materialized view copied reads "+read)
	})
}

// The fixed name of a report is not a reader's view: it does not prevent a change, but follows it.
func TestFixedNamesFollowReports(t *testing.T) {
	testrun.Long(t)
	forEach(t, []owner{ofReports}, dbtest.Systems(), func(s *site) {
		s.publish(s.address, first)
		require.NoError(s, s.showSource(s.Context(), s.address, fixednames.Source{DB: s.open(s.address), Version: 1, Prefix: "current_"}))
		s.publish(s.address, edition{2, "new", []string{"n", "y"}})
		require.Equal(s, []string{"current_pub_main", "current_pub_new"}, s.views("current_pub"))
		require.Equal(s, []string{"2"}, s.read(s.address, "SELECT y FROM current_pub_main"))
	})
}

func TestReportsChangeWithoutThePrivilegeToRename(t *testing.T) {
	testrun.Long(t)
	forEach(t, []owner{ofReports}, []string{"mariadb"}, func(s *site) {
		name, address := s.user("ALL ON *")
		s.publish(address, first)
		s.exec("REVOKE ALTER, SHOW VIEW ON * FROM " + name)
		s.publish(address, second)
		require.Equal(s, 2, s.seen())
		require.Empty(s, s.views("waltz_"))
	})
}

// A process dies before the first statement of a change, then before the second one, and so on. Readers
// see a whole edition, and the next process finishes the change.
func TestInterruptedChangeIsFinished(t *testing.T) {
	testrun.Long(t)
	forEach(t, append([]owner{ofEdits}, owners...), []string{"postgresql", "mariadb"}, func(s *site) {
		from, to := first, second
		s.publish(s.address, from)
		outcomes := map[bool]bool{}
		var left []string
		for n := int64(1); s.interrupt(n, to); n++ {
			s.Log("interrupted before statement", n)
			seen := s.seen()
			left = append(left, s.views("waltz_")...)
			outcomes[seen == to.number] = true
			if s.owner.name == ofSink.name {
				require.Equal(s, seen, s.shownVersion())
			}
			s.exec("DELETE FROM waltz_schema_lock") // instead of waiting for the leases
			if s.owner.name == ofReports.name {
				s.exec("DELETE FROM " + reportState.InstancesTable)
			}
			s.publish(s.address, to)
			require.Equal(s, to.number, s.seen())
			require.Empty(s, s.views("waltz_"))
			from, to = to, from
		}
		require.Len(s, outcomes, 2)
		if s.dialect == sqldialect.MySQL {
			require.Subset(s, left, strings.Fields(s.owner.temporary))
		}
	})
}

// On MySQL, a failover can lose the swap. Here, the RENAME succeeds without any effect.
func TestLostSwapIsNotRecorded(t *testing.T) {
	testrun.Long(t)
	forEach(t, owners, []string{"mariadb"}, func(s *site) {
		s.publish(s.address, first)
		var lost atomic.Bool
		address, stop := dbtest.Intercept(s, s.address, func(piece []byte) bool {
			at := strings.Index(string(piece), "RENAME TABLE")
			if at >= 0 && strings.Contains(string(piece), "`pub_new`") && !lost.Swap(true) {
				copy(piece[at:], "DO 0 -- ")
			}
			return true
		})
		defer stop()
		if err := s.try(address, second); err != nil { // some owners try again by themselves
			require.ErrorIs(s, err, sqlviews.ErrChanged)
			s.publish(s.address, second)
		}
		require.True(s, lost.Load())
		require.Equal(s, 2, s.seen())
	})
}

// writing matches the statements that change a view or an owner's record, and the release of the lock.
var writing = regexp.MustCompile(` VIEW |RENAME TABLE|(UPDATE|DELETE FROM) (waltz_sinks|waltz_service_names)|` +
	`(INTO|DELETE FROM) ` + reportState.NamesTable + `|UPDATE waltz_schema_lock SET owner = ''`)

// interrupt publishes an edition, but the server gets nothing from the nth writing statement on. It
// reports false if the change has fewer statements.
func (s *site) interrupt(n int64, e edition) bool {
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	var sent atomic.Int64
	address, stop := dbtest.Intercept(s, s.address, func(piece []byte) bool {
		if writing.Match(piece) && sent.Add(1) == n {
			cancel()
		}
		return ctx.Err() == nil
	})
	defer stop()
	err := s.owner.publish(s, ctx, address, e)
	if ctx.Err() == nil {
		require.NoError(s, err)
	}
	return ctx.Err() != nil
}

// On SQLite, the views and the record change in one transaction. Only the link has moved before.
func TestFailedChangeOfAFileIsFinished(t *testing.T) {
	forEach(t, owners, []string{"sqlite"}, func(s *site) {
		s.publish(s.address, first)
		s.exec("CREATE TRIGGER fail BEFORE " + s.owner.lastWrite + " BEGIN SELECT RAISE(ABORT, 'planted'); END")
		require.ErrorContains(s, s.try(s.address, second), "planted")
		require.Equal(s, s.hasLink(), s.seen() == 2)
		s.exec("DROP TRIGGER fail")
		s.publish(s.address, second)
		require.Equal(s, 2, s.seen())
	})
}

func TestAServiceRefusesAReportThatBreaksAReadersView(t *testing.T) {
	forEach(t, []owner{ofReports}, []string{"sqlite", "mariadb"}, func(s *site) {
		s.publish(s.address, first)
		s.exec("CREATE VIEW chart AS SELECT x FROM pub_main")
		next := edition{2, "new", []string{"added", "n"}}
		require.ErrorIs(s, s.try(s.address, next), sqlviews.ErrNeeded)
		require.Equal(s, 1, s.seen())
		s.exec("DROP VIEW chart")
		s.publish(s.address, next)
		require.Equal(s, 2, s.seen())
	})
}
