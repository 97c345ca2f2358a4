package editions

import (
	"net/url"
	"path"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

const (
	missedError  = `level=ERROR msg="the view has skipped transactions of a kind that one of its releases handles.* kind=refunded`
	tableWarning = `level=WARN msg="the view can't remember its kinds`
)

func TestALateHandlerMustBeDeclared(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		s.put(paid, 1)
		s.start(second(), on(paid)).reaches(s.put(refunded, 2)).stop()

		_, err := s.open(second(), on(paid), on(refunded))
		require.ErrorIs(t, err, applier.ErrLateHandler)
		require.ErrorContains(t, err, `"refunded", such as 0:1`)

		// The refused release has left nothing behind that would make its predecessor wait.
		s.start(second(), on(paid)).reaches(s.put(refunded, 3)).stop()

		s.start(second(), on(paid), on(refunded).fromNowOn()).reaches(s.put(refunded, 4)).stop()
		later := s.start(second(), on(paid), on(refunded)).reaches(s.put(refunded, 5))
		require.Equal(t, []int{1, 4, 5}, s.amounts())
		require.NotRegexp(t, missedError, later.output.String())
	})
}

func TestIgnoreDropsAHandler(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(second(), on(paid), on(refunded)).reaches(s.put(refunded, 1, account)).stop()

	in := s.start(second("refunded"), on(paid)).reaches(s.put(refunded, 2, account))

	require.Equal(t, []int{1}, s.amounts())
	require.Empty(t, in.output.String())
	_, err := s.open(second(), on(paid), on(refunded))
	require.ErrorIs(t, err, applier.ErrLateHandler)
}

func TestARestartOfAnOlderReleaseDropsNoHandler(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(second("refunded"), on(paid)).stop()
	s.start(second(), on(paid), on(refunded)).stop()

	restarted := s.start(second("refunded"), on(paid))

	restarted.waitsBefore(s.put(refunded, 1, account))
}

func TestAnExistingViewAdoptsItsHandlers(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(applier.Options{NoKinds: true}, on(paid)).reaches(s.put(refunded, 1, account)).stop()
	require.Empty(t, s.tablesOfKinds())

	adopting := s.start(second(), on(paid), on(refunded)).reaches(s.put(refunded, 2, account))
	adopting.stop()

	require.Empty(t, adopting.output.String())
	s.start(second(), on(paid)).waitsBefore(s.put(refunded, 3))
}

// tablesOfKinds lists the optional table and its version table, if SQLite has them.
func (s *site) tablesOfKinds() []string {
	return column[string](s, `SELECT name FROM sqlite_schema WHERE name IN ('waltz_view_kinds', 'waltz_kinds_version')`)
}

func TestARunningReleaseStoresItsLostHandlersAgain(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(second(), on(paid)).stop()
	newer := s.start(second(), on(paid), on(refunded)).reaches(s.put(paid, 1))

	// A failover loses what the newer release has stored.
	s.exec(`DELETE FROM waltz_view_kinds WHERE detail = 'refunded'`, `UPDATE waltz_high_water_marks SET epoch = epoch - 1`)
	newer.reaches(s.put(paid, 2)).stop()

	s.start(second(), on(paid)).waitsBefore(s.put(refunded, 3))
}

func TestWithoutTheTableAViewOnlyWarns(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		s.start(applier.Options{NoKinds: true}, on(paid)).stop()
		o := second()
		o.Migrate = applier.MigrateCheck
		s.put(refunded, 1)

		in := s.start(o, on(paid)).reaches(s.put(paid, 2))

		in.says(tableWarning)
		in.waitsBefore(s.put(refunded, 3, account))
	})
}

func TestWithoutGrantsAViewOnlyWarns(t *testing.T) {
	withUsers := slices.DeleteFunc(dbtest.Systems(), func(system string) bool { return system == "sqlite" })
	onSystems(t, withUsers, func(t *testing.T, system string) {
		owner := newSite(t, newDatabase(t, system))
		owner.start(applier.Options{}, on(paid)).stop()
		limited, user := owner.newUser(system)
		for _, table := range []string{"entries", "waltz_high_water_marks", "waltz_keys", "waltz_dead_letters", "waltz_schema_version"} {
			owner.exec("GRANT SELECT, INSERT, UPDATE, DELETE ON " + table + " TO " + user)
		}
		skips := func(h waltz.Header) string {
			in := limited.start(applier.Options{}, on(paid))
			in.reaches(owner.append(waltz.Transaction{Header: h})).stop()
			return in.output.String()
		}

		for i, privileges := range []string{"SELECT", "INSERT", "UPDATE, DELETE"} {
			require.Regexp(t, tableWarning, skips(waltz.Header(i)), "without "+privileges)
			owner.exec("GRANT " + privileges + " ON waltz_view_kinds TO " + user)
		}

		require.NotRegexp(t, tableWarning, skips(7))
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

func TestEditionOneLogsThatItHasSkippedAHandledKind(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	old := s.start(applier.Options{}, on(paid)).reaches(s.put(waltz.NewKind[entry]("of another team"), 1, account))
	s.start(applier.Options{}, on(paid), on(refunded)).stop()
	old.reaches(s.put(paid, 2, account))
	require.Empty(t, old.output.String())

	old.reaches(s.put(refunded, 3, account))

	require.Equal(t, []int{2}, s.amounts())
	old.says(missedError)
	s.start(applier.Options{}, on(paid), on(refunded)).says(missedError)
}

// The view does not ask for the data of such a kind, so only OmitNone shows it the header.
func TestEditionOneRemembersAKindThatNoReleaseHandlesYet(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(applier.Options{}, on(paid)).reaches(s.put(refunded, 1, account)).stop()

	_, err := s.open(second(), on(paid), on(refunded))
	require.ErrorIs(t, err, applier.ErrLateHandler)

	s.start(applier.Options{}, on(paid), on(refunded)).says(missedError)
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

func TestLooseTextKeysAreAWarningOnMySQL(t *testing.T) {
	t.Parallel()
	s := newSite(t, servers.MariaDB(t).NewDatabase(t))
	s.exec(`CREATE TABLE items (
			sku VARCHAR(20) COLLATE utf8mb4_general_ci PRIMARY KEY, padded VARCHAR(20) COLLATE utf8mb4_bin UNIQUE,
			bytes VARBINARY(20) UNIQUE, color VARCHAR(20), INDEX (color)) DEFAULT CHARSET=utf8mb4`,
		`CREATE TABLE orders (id VARCHAR(20) PRIMARY KEY)`+sqldialect.MySQL.TableOptions())
	named := func(o applier.Options) []string {
		in, err := s.open(o, on(paid))
		require.NoError(t, err)
		return regexp.MustCompile(`column=\S+`).FindAllString(in.output.String(), -1)
	}

	require.Empty(t, named(applier.Options{}))
	require.Equal(t, []string{"column=items.padded", "column=items.sku"}, named(second()))
}
