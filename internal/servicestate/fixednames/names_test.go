package fixednames_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

// site has two versions of a service. The table seats of each has one row, with its version.
type site struct {
	*testing.T
	fixednames.Names
	addresses [3]string // by version
	dbs       [3]*sql.DB
	executed  [3]int
}

func onEach(t *testing.T, test func(s *site)) {
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			if system != "sqlite" {
				testrun.Long(t)
			}
			t.Parallel()
			test(newSite(t, system))
		})
	}
}

func newSite(t *testing.T, system string) *site {
	s := &site{T: t, Names: fixednames.Names{Service: "theatre"}}
	switch system {
	case "sqlite":
		dir := t.TempDir()
		s.addresses = [3]string{1: "sqlite://" + filepath.Join(dir, "app.db"), 2: "sqlite://" + filepath.Join(dir, "app_v2.db")}
	case "postgresql":
		s.Dialect = sqldialect.PostgreSQL
		first := servers.PostgreSQL(t).NewDatabase(t)
		require.NoError(t, sqldb.Exec(t.Context(), first, "CREATE SCHEMA public_v2"))
		s.addresses = [3]string{1: first, 2: first + "&search_path=public_v2"}
	default:
		s.Dialect = sqldialect.MySQL
		s.addresses = [3]string{1: servers.MariaDB(t).NewDatabase(t), 2: servers.MariaDB(t).NewDatabase(t)}
	}
	for version, columns := range []string{1: "version INTEGER, price INTEGER", 2: "version INTEGER, price VARCHAR(9)"} {
		if version == 0 {
			continue
		}
		s.dbs[version] = s.open(s.addresses[version])
		m, err := migrations.New(s.dbs[version], migrations.Dialect(s.Dialect.ID()), migrations.Options{})
		require.NoError(t, err)
		_, err = m.Up(t.Context())
		require.NoError(t, err)
		require.NoError(t, s.execute(version, "CREATE TABLE seats ("+columns+")", fmt.Sprintf("INSERT INTO seats (version) VALUES (%d)", version),
			"CREATE TABLE halls (version INTEGER)", fmt.Sprintf("INSERT INTO halls VALUES (%d)", version), fmt.Sprintf("CREATE TABLE only_%d (id INTEGER)", version)))
	}
	s.DB = s.dbs[1]
	return s
}

func (s *site) open(address string) *sql.DB {
	db, err := sqldb.Open(address)
	require.NoError(s, err)
	s.Cleanup(func() { require.NoError(s, db.Close()) })
	return db
}

// execute executes statements as a deploy does with those of Options.Tables.
func (s *site) execute(version int, statements ...string) error {
	conn := sqltable.Standard(s.dbs[version])
	for _, statement := range statements {
		if err := conn.Exec(s.Context(), statement); err != nil {
			return err
		}
		require.NoError(s, viewstate.On(conn, s.Dialect).AddStatement(s.Context(), s.Service, s.executed[version], statement))
		s.executed[version]++
	}
	return nil
}

func (s *site) source(version int, fenced bool) fixednames.Source {
	return fixednames.Source{DB: s.dbs[version], Version: version, Prefix: "current_", Fenced: fenced}
}

func (s *site) show(version int, fenced bool) (changed bool) {
	s.Helper()
	changed, err := s.Show(s.Context(), s.source(version, fenced))
	require.NoError(s, err)
	return changed
}

func (s *site) publisher(version int) *fixednames.Publisher {
	p := &fixednames.Publisher{
		Service: s.Service, Version: version, Prefix: "current_", Dialect: s.Dialect, Logger: slog.New(slog.DiscardHandler),
		OpenFirst: func() (*sql.DB, error) { return sqldb.Open(s.addresses[1]) },
		OpenOwn:   func() (*sql.DB, error) { return sqldb.Open(s.addresses[version]) },

		OpenVersions: func(context.Context) (map[int]*sql.DB, error) { return nil, nil },
	}
	s.Cleanup(p.Close)
	return p
}

// readerAddress is what a reader connects to.
func (s *site) readerAddress() string {
	return strings.Replace(s.addresses[1], "/app.db", "/current_app.db", 1)
}

// read returns the only cell of a query, or its error, with a new connection.
func (s *site) read(address, query string) (cell string) {
	err := sqldb.With(address, func(db *sql.DB) error { return db.QueryRowContext(s.Context(), query).Scan(&cell) })
	if err != nil {
		return "error: " + err.Error()
	}
	return cell
}

func (s *site) shown() string { return s.read(s.readerAddress(), "SELECT version FROM current_seats") }

// newReader returns the address of a user who may read only current_seats.
func (s *site) newReader() string {
	if s.Dialect == sqldialect.SQLite {
		return s.readerAddress()
	}
	name := "reader_" + strings.ToLower(rand.Text()[:8])
	create := "CREATE USER " + name + " IDENTIFIED BY 'secret'"
	if s.Dialect == sqldialect.PostgreSQL {
		create = "CREATE ROLE " + name + " LOGIN PASSWORD 'secret'"
	}
	require.NoError(s, sqldb.Exec(s.Context(), s.addresses[1], create, "GRANT SELECT ON current_seats TO "+name))
	u, err := url.Parse(s.addresses[1])
	require.NoError(s, err)
	u.User = url.UserPassword(name, "secret")
	return u.String()
}

func TestNamesFollowTheActiveVersion(t *testing.T) {
	t.Parallel()
	onEach(t, func(s *site) {
		require.True(s, s.show(1, false))
		require.False(s, s.show(1, false), "nothing has changed")
		reader := s.newReader()
		require.Equal(s, "1", s.read(reader, "SELECT version FROM current_seats"))

		require.True(s, s.show(2, false))
		require.False(s, s.show(2, false))
		require.Equal(s, "2", s.read(reader, "SELECT version FROM current_seats"), "the grant stays, though a column has another type")
		require.Equal(s, "0", s.read(s.readerAddress(), "SELECT count(*) FROM current_only_2"))
		require.Contains(s, s.read(s.readerAddress(), "SELECT count(*) FROM current_only_1"), "error")
		require.NotEqual(s, "1", s.read(s.addresses[1], "SELECT version FROM current_seats"), "nobody reads old rows under the name")

		require.False(s, s.show(1, false), "a lower version needs a fence")
		require.Equal(s, "2", s.shown())
		require.True(s, s.show(1, true))
		require.Equal(s, "1", s.read(reader, "SELECT version FROM current_seats"))

		require.NoError(s, s.Remove(s.Context(), 2))
		require.Equal(s, "1", s.shown())
		require.NoError(s, s.Remove(s.Context(), 1))
		require.Contains(s, s.read(s.addresses[1], "SELECT version FROM current_seats"), "error")
		require.Equal(s, "0", s.read(s.addresses[1], "SELECT count(*) FROM waltz_service_names"))
		require.NoFileExists(s, strings.TrimPrefix(s.readerAddress(), "sqlite://"))
	})
}

func TestNamesFollowChangesOfTheTables(t *testing.T) {
	t.Parallel()
	onEach(t, func(s *site) {
		s.show(2, false)
		reader, p := s.newReader(), s.publisher(2)
		deploy := func(statements ...string) {
			s.Helper()
			first := s.executed[2]
			require.NoError(s, p.Around(s.Context(), func() error { return s.execute(2, statements[s.executed[2]-first:]...) }))
		}
		deploy("ALTER TABLE seats ADD COLUMN note INTEGER DEFAULT 7")
		require.Equal(s, "7", s.read(reader, "SELECT note FROM current_seats"))
		deploy("ALTER TABLE seats DROP COLUMN price")
		require.Equal(s, "7", s.read(reader, "SELECT note FROM current_seats"))
		deploy("CREATE TABLE next (version INTEGER, other INTEGER)", "INSERT INTO next VALUES (2, 8)", "DROP TABLE seats", "ALTER TABLE next RENAME TO seats")
		require.Equal(s, "8", s.read(reader, "SELECT other FROM current_seats"))

		s.show(1, true)
		deploy("ALTER TABLE seats ADD COLUMN late INTEGER")
		require.Equal(s, "1", s.shown(), "a start alone takes no names")
	})
}

func TestNamesOfOthersAreLeftAlone(t *testing.T) {
	t.Parallel()
	onEach(t, func(s *site) {
		require.NoError(s, sqldb.Exec(s.Context(), s.addresses[1], "CREATE VIEW current_halls AS SELECT 9 AS mine"))
		_, err := s.Show(s.Context(), s.source(1, false))
		require.ErrorContains(s, err, "current_halls that this service has not made")
		require.NoError(s, sqldb.Exec(s.Context(), s.addresses[1], "DROP VIEW current_halls"))

		s.show(1, false)
		s.Service = "cinema"
		require.NoError(s, s.execute(2, "CREATE TABLE IF NOT EXISTS seats (version INTEGER)"))
		_, err = s.Show(s.Context(), s.source(2, false))
		require.ErrorContains(s, err, "choose another ReaderPrefix")
		require.Equal(s, "1", s.shown())
	})
}

// The process has died after the first step of a switch. A lower version leaves the names alone, and the
// pending one finishes.
func TestInterruptedSwitchIsFinished(t *testing.T) {
	t.Parallel()
	onEach(t, func(s *site) {
		s.show(1, false)
		require.NoError(s, sqldb.Exec(s.Context(), s.addresses[1], "UPDATE waltz_service_names SET pending = 2", "CREATE VIEW waltz_name_new_0 AS SELECT 1 AS one"))
		require.False(s, s.show(1, false))
		require.True(s, s.show(2, false))
		require.Equal(s, "2", s.shown())
	})
}

// A reader's transaction delays the switch, but keeps neither writers nor other readers waiting for it.
func TestSwitchWaitsForAReader(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onEach(t, func(s *site) {
		s.show(1, false)
		tx, err := s.open(s.readerAddress()).BeginTx(s.Context(), &sql.TxOptions{ReadOnly: true})
		require.NoError(s, err)
		defer tx.Rollback()
		var version int
		require.NoError(s, tx.QueryRow("SELECT version FROM current_seats").Scan(&version))

		if s.Dialect != sqldialect.SQLite {
			_, err = s.Show(s.Context(), s.source(2, false))
			require.ErrorIs(s, err, sqlviews.ErrInUse)
			require.Equal(s, "1", s.shown())
			require.Equal(s, "0", s.read(s.addresses[1], "SELECT max(pending) FROM waltz_service_names"))
		}
		s.publisher(2).Publish(s.Context(), false)
		require.NoError(s, sqldb.Exec(s.Context(), s.addresses[1], "UPDATE seats SET price = 1"))
		require.NoError(s, tx.QueryRow("SELECT version FROM current_seats").Scan(&version))
		require.Equal(s, 1, version)
		require.NoError(s, tx.Commit())
		require.Eventually(s, func() bool { return s.shown() == "2" }, time.Minute, 50*time.Millisecond)
	})
}

// Readers of two views never get an error, and never the tables of two versions.
func TestReadersReadThroughSwitches(t *testing.T) {
	testrun.Long(t)
	onEach(t, func(s *site) {
		if s.Dialect == sqldialect.SQLite {
			return // its readers open the link again
		}
		s.show(1, false)
		reader := s.open(s.addresses[1])
		ctx, stop := context.WithCancel(s.Context())
		var reading sync.WaitGroup
		var reads atomic.Int64
		reading.Go(func() {
			for ctx.Err() == nil {
				rows, err := sqltable.Strings(s.Context(), sqltable.Standard(reader), 2, "SELECT s.version, h.version FROM current_halls h, current_seats s")
				if !assert.NoError(s, err) || !assert.Len(s, slices.Compact(rows[0]), 1) {
					return
				}
				reads.Add(1)
			}
		})
		defer reading.Wait()
		defer stop()
		for switches := 1; switches <= 10; {
			if _, err := s.Show(ctx, s.source(1+switches%2, true)); err != nil {
				require.ErrorIs(s, err, sqlviews.ErrInUse)
				continue
			}
			switches++
		}
		require.Positive(s, reads.Load())
	})
}

func TestValidPrefix(t *testing.T) {
	for prefix, want := range map[string]bool{"": true, "current_": true, "v2": true, "Current_": false, "../": false, "waltz_": false, "1": false} {
		require.Equal(t, want, fixednames.ValidPrefix(prefix), prefix)
	}
}

func TestTheLinkReplacesOnlyAnEmptyFile(t *testing.T) {
	s := newSite(t, "sqlite")
	require.NoError(t, sqldb.Exec(t.Context(), s.readerAddress(), "CREATE TABLE mine (id INTEGER)"))
	_, err := s.Show(t.Context(), s.source(1, false))
	require.ErrorContains(t, err, "current_app.db that this service has not made")
	require.NoError(t, sqldb.Exec(t.Context(), s.readerAddress(), "DROP TABLE mine"))
	s.show(1, false)
	require.Equal(t, "1", s.shown())
}
