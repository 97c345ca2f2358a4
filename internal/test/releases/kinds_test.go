package releases

import (
	"net/url"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

const (
	missedError = `level=ERROR msg="the view has skipped transactions of a kind that one of its releases handles.* kind=refunded`
)

func TestALateHandlerMustBeDeclared(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		s.put(paid, 1)
		s.start(options(), on(paid)).reaches(s.put(refunded, 2)).stop()

		_, err := s.open(options(), on(paid), on(refunded))
		require.ErrorIs(t, err, applier.ErrLateHandler)
		require.ErrorContains(t, err, `"refunded", such as 0:1`)

		// The refused release has left nothing behind that would make its predecessor wait.
		s.start(options(), on(paid)).reaches(s.put(refunded, 3)).stop()

		s.start(options(), on(paid), on(refunded).fromNowOn()).reaches(s.put(refunded, 4)).stop()
		later := s.start(options(), on(paid), on(refunded)).reaches(s.put(refunded, 5))
		require.Equal(t, []int{1, 4, 5}, s.amounts())
		require.NotRegexp(t, missedError, later.output.String())
	})
}

func TestIgnoreDropsAHandler(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(options(), on(paid), on(refunded)).reaches(s.put(refunded, 1, account)).stop()

	in := s.start(options("refunded"), on(paid)).reaches(s.put(refunded, 2, account))

	require.Equal(t, []int{1}, s.amounts())
	require.Empty(t, in.output.String())
	_, err := s.open(options(), on(paid), on(refunded))
	require.ErrorIs(t, err, applier.ErrLateHandler)
}

func TestARestartOfAnOlderReleaseDropsNoHandler(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(options("refunded"), on(paid)).stop()
	s.start(options(), on(paid), on(refunded)).stop()

	restarted := s.start(options("refunded"), on(paid))

	restarted.waitsBefore(s.put(refunded, 1, account))
}

func TestAnExistingViewAdoptsItsHandlers(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(options("refunded"), on(paid)).reaches(s.put(refunded, 1, account)).stop()
	s.exec(`DELETE FROM waltz_view_kinds`) // an earlier release of Waltz has kept none

	adopting := s.start(options(), on(paid), on(refunded)).reaches(s.put(refunded, 2, account))
	adopting.stop()

	require.Empty(t, adopting.output.String())
	s.start(options(), on(paid)).waitsBefore(s.put(refunded, 3))
}

func TestARunningReleaseStoresItsLostHandlersAgain(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(options(), on(paid)).stop()
	newer := s.start(options(), on(paid), on(refunded)).reaches(s.put(paid, 1))

	// A failover loses what the newer release has stored.
	s.exec(`DELETE FROM waltz_view_kinds WHERE detail = 'refunded'`, `UPDATE waltz_high_water_marks SET epoch = epoch - 1`)
	newer.reaches(s.put(paid, 2)).stop()

	s.start(options(), on(paid)).waitsBefore(s.put(refunded, 3))
}

func TestWithoutGrantsAViewIsToldTheCommand(t *testing.T) {
	withUsers := slices.DeleteFunc(dbtest.Systems(), func(system string) bool { return system == "sqlite" })
	onSystems(t, withUsers, func(t *testing.T, system string) {
		owner := newSite(t, newDatabase(t, system))
		owner.start(applier.Options{}, on(paid)).stop()
		limited, user := owner.newUser(system)
		for _, table := range []string{"entries", "waltz_high_water_marks", "waltz_keys", "waltz_dead_letters", "waltz_heartbeats", "waltz_migrations"} {
			owner.exec("GRANT SELECT, INSERT, UPDATE, DELETE ON " + table + " TO " + user)
		}

		_, err := limited.open(applier.Options{}, on(paid))
		require.ErrorContains(t, err, "waltz migrate grants")

		owner.exec("GRANT SELECT, INSERT, UPDATE, DELETE ON waltz_view_kinds TO " + user)
		if system == "mariadb" { // it hides the tables on which the user has no privilege
			owner.exec("GRANT SELECT ON * TO " + user)
		}
		limited.start(applier.Options{}, on(paid)).reaches(owner.append(waltz.Transaction{Header: 7})).stop()
		require.Equal(t, []int{7}, column[int](owner, `SELECT header FROM waltz_view_kinds WHERE fact = 'skipped'`))
	})
}

// newUser creates a user without privileges, and returns the site as that user sees it.
func (s *site) newUser(system string) (_ *site, user string) {
	address, err := url.Parse(s.db)
	require.NoError(s.t, err)
	user = "of_" + path.Base(address.Path)
	if system == "postgresql" {
		s.exec("CREATE USER " + user + " PASSWORD 'secret'")
	} else {
		s.exec("CREATE USER " + user + " IDENTIFIED BY 'secret'")
	}

	address.User = url.UserPassword(user, "secret")
	limited := *s
	limited.db = address.String()
	return &limited, user
}

func TestOmitNoneSendsEveryHeader(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.put(refunded, 1)
	last := s.put(paid, 2)
	read := func(omitNone bool) (data []string, omitted int) {
		feed, err := s.client.Subscribe(patient(t), waltz.SubscribeOptions{Headers: []waltz.Header{paid.Header}, OmitNone: omitNone})
		require.NoError(t, err)
		defer feed.Close()
		for mark := waltz.None; mark < last; {
			b, err := feed.Next(patient(t), 0)
			require.NoError(t, err)
			for _, c := range b.Transactions {
				require.Equal(t, c.Header == refunded.Header, c.Skipped)
				data = append(data, string(c.Data))
			}
			omitted += b.Omitted
			mark = b.HighWaterMark
		}
		return data, omitted
	}

	data, omitted := read(true)
	require.Equal(t, []string{"", `{"amount":2}`}, data)
	require.Zero(t, omitted)

	data, omitted = read(false)
	require.Len(t, data, 1)
	require.Equal(t, 1, omitted)
}
