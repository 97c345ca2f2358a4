package service_test

import (
	"context"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/test/statustest"
)

const damagedRows = "bad: Rows of its tables differ"

func (s site) recorded(events ...service.Event) *service.Verification {
	s.t.Helper()
	v, err := service.Verify(s.t.Context(), s.Options, events...)
	require.NoError(s.t, err)
	return v
}

func TestADroppedTableStaysDamagedUntilAVerificationPasses(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(s site, drop func()){
		"a start": func(s site, drop func()) {
			drop()
			s.refuses("the table sales was dropped", onSale)
		},
		"a running instance": func(s site, drop func()) {
			r := s.start(onSale)
			drop()
			s.raw(0, "sold", `{"Seat":"A2","Customer":1}`, seatLock("A2"))
			require.Error(s.t, r.ends())
		},
	} {
		t.Run(name, func(t *testing.T) {
			onEachSystem(t, 1, func(t *testing.T, s site) {
				s.after([]service.Event{onSale}, sale{"A1", 1})

				notice(s, func() { s.changeByHand("ALTER TABLE sales RENAME TO dumped") })
				require.Contains(t, statustest.Inspect(t, s.address), "bad: Its table sales is missing")

				s.changeByHand("ALTER TABLE dumped RENAME TO sales")
				s.after([]service.Event{onSale}, sale{"A3", 1})
				require.Contains(t, statustest.Inspect(t, s.address), damagedRows)

				require.True(t, s.recorded(onSale).OK())
				require.NotRegexp(t, damagedRows+"|is missing", statustest.Inspect(t, s.address))
			})
		})
	}
}

func TestATableThatTheStatusUserCantSeeIsNotMissing(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"mariadb"}, 1, func(t *testing.T, s site) {
		s.after([]service.Event{onSale}, sale{"A1", 1})
		u, err := url.Parse(s.address)
		require.NoError(t, err)
		user := "status_" + u.Path[1:]
		u.User = url.UserPassword(user, "p")
		s.execAll("CREATE USER " + user + " IDENTIFIED BY 'p'")
		for _, table := range s.sql(`SHOW TABLES LIKE 'waltz%'`) {
			s.execAll("GRANT SELECT ON " + table + " TO " + user)
		}

		status := statustest.Inspect(t, u.String())

		require.Contains(t, status, "was stopped", "the service was inspected")
		require.NotContains(t, status, "is missing")
	})
}

func TestEachCheckOfAServiceClearsOnlyItsOwnDifference(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"sqlite"}, 1, func(t *testing.T, s site) {
		stamp := service.On("sold", func(ctx context.Context, tx service.Tx, v sale) error {
			return tx.Exec(ctx, `INSERT INTO stamps VALUES ($1)`, v.Seat)
		}, service.ChangesNothing[sale]())
		s = s.tables(`CREATE TABLE stamps (seat TEXT PRIMARY KEY)`)
		s.after([]service.Event{onSale, stamp}, sale{"A1", 1})
		recordSQL := func() {
			_, err := service.VerifySQL(t.Context(), s.Options, s.emptied().Database, verify.Options{}, onSale, stamp)
			require.NoError(t, err)
		}
		const wrongStamps = `bad: A verification has found differences in ["table stamps"]`

		s.changeByHand("DELETE FROM stamps")
		recordSQL()
		require.Contains(t, s.recorded(onSale, stamp).String(), `waltz status keeps the earlier differences in ["table stamps"]`)
		require.Contains(t, statustest.Inspect(t, s.address), wrongStamps)

		s.changeByHand("INSERT INTO stamps VALUES ('A1')", "DELETE FROM sales")
		s.recorded(onSale, stamp)
		recordSQL()
		require.NotContains(t, statustest.Inspect(t, s.address), wrongStamps)
		require.Contains(t, statustest.Inspect(t, s.address), damagedRows)

		// A drop ends both. SQLite gives the new marks their old numbers.
		s.changeByHand("DELETE FROM stamps")
		recordSQL()
		survey, err := servicedb.Find(t.Context(), s.address)
		require.NoError(t, err)
		_, err = servicedb.Drop(t.Context(), s.address, &survey.Versions[0], servicedb.DropOptions{Force: true, OwnTables: true})
		require.NoError(t, err)
		s.after([]service.Event{onSale, stamp}, sale{"A2", 1})
		require.NotRegexp(t, "A verification|"+damagedRows, statustest.Inspect(t, s.address))
	})
}

func TestATableThatTheProgramHasGivenUpMayBeDropped(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 1, func(t *testing.T, s site) {
		s.after([]service.Event{onSale, onFunded}, sale{"A1", 1})
		s.after([]service.Event{onSale}, sale{"A2", 1})

		s.changeByHand("DROP TABLE wallets")

		require.NotContains(t, statustest.Inspect(t, s.address), "is missing")
	})
}

func TestAVerificationWithoutTheTableOfVerdictsSaysThatItRecordsNothing(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 1, func(t *testing.T, s site) {
		s.after([]service.Event{onSale}, sale{"A1", 1})
		s.changeByHand("DROP TABLE waltz_heartbeats", "DELETE FROM sales")

		v := s.recorded(onSale)

		require.False(t, v.OK())
		require.NotEmpty(t, v.NotRecorded)
		require.Contains(t, v.String(), "waltz status does not know this result")
	})
}

func TestVerifyReadsTheTablesWithoutATimeout(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"postgresql"}, 1, func(t *testing.T, s site) {
		s.after([]service.Event{onSale}, sale{"A1", 1})

		// The row shows only while no timeout applies.
		s.changeByHand("ALTER DATABASE "+s.sql("SELECT current_database()")[0]+" SET statement_timeout = '1min'", "ALTER TABLE sales RENAME TO stored",
			"CREATE VIEW sales AS SELECT * FROM stored WHERE current_setting('statement_timeout') = '0'")

		s.requireVerified(onSale)
	})
}
