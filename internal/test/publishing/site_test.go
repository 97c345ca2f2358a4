package publishing

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

// site is a database with one owner of views.
type site struct {
	*testing.T
	owner    owner
	dialect  sqldialect.Dialect
	address  string // of an administrator
	log      *waltztest.Log
	versions map[string]*sql.DB // for fixed names, by edition
	serving  bool               // reports are published by service.Open, instead of service.Migrate
	logger   *slog.Logger       // of services
	logged   strings.Builder    // read it only while no owner works
}

func newSite(t *testing.T, system string, o owner) *site {
	s := &site{T: t, owner: o, log: waltztest.New(t, 1), versions: map[string]*sql.DB{}}
	s.logger = slog.New(slog.NewTextHandler(&s.logged, nil))
	switch system {
	case "sqlite":
		s.address = "sqlite://" + t.TempDir() + "/app.db"
	case "postgresql":
		s.dialect = sqldialect.PostgreSQL
		s.address = servers.PostgreSQL(t).NewDatabase(t)
	default:
		s.dialect = sqldialect.MySQL
		s.address = servers.MariaDB(t).NewDatabase(t)
	}
	return s
}

// forEach runs a test for some owners on some kinds of database.
func forEach(t *testing.T, owners []owner, systems []string, test func(s *site)) {
	t.Parallel()
	for _, o := range owners {
		for _, system := range systems {
			t.Run(o.name+"/"+system, func(t *testing.T) {
				t.Parallel()
				test(newSite(t, system, o))
			})
		}
	}
}

func (s *site) try(address string, e edition) error {
	return s.owner.publish(s, s.Context(), address, e)
}

func (s *site) publish(address string, e edition) {
	s.Helper()
	require.NoError(s, s.try(address, e))
}

func (s *site) open(address string) *sql.DB {
	db, err := sqldb.Open(address)
	require.NoError(s, err)
	s.Cleanup(func() { require.NoError(s, db.Close()) })
	return db
}

func (s *site) exec(statements ...string) {
	s.Helper()
	require.NoError(s, sqldb.Exec(s.Context(), s.address, statements...))
}

// hasLink reports whether readers open a link, which leads to another file for each version.
func (s *site) hasLink() bool { return s.dialect == sqldialect.SQLite && s.owner.name == ofNames.name }

// read returns the only column of a query, as the user in an address sees it.
func (s *site) read(address, query string) []string {
	s.Helper()
	if s.hasLink() {
		address = strings.Replace(address, "/app.db", "/pub_app.db", 1)
	}
	var rows [][]string
	require.NoError(s, sqldb.With(address, func(db *sql.DB) (err error) {
		rows, err = sqltable.Strings(s.Context(), sqltable.Standard(db), 1, query)
		return err
	}))
	return slices.Concat(rows...)
}

// views returns the views whose names begin with a prefix, except for a sink's progress.
func (s *site) views(prefix string) []string {
	all := [3]string{
		sqldialect.SQLite:     "SELECT name FROM sqlite_schema WHERE type = 'view'",
		sqldialect.PostgreSQL: "SELECT viewname AS name FROM pg_views WHERE schemaname = 'public'",
		sqldialect.MySQL:      "SELECT table_name AS name FROM information_schema.views WHERE table_schema = database()",
	}[s.dialect]
	return s.read(s.address, "SELECT name FROM ("+all+") AS v WHERE name LIKE '"+prefix+"%' AND name <> 'waltz_progress_sales' ORDER BY 1")
}

// seen returns the number of the edition that readers see. It must be the whole first or second edition.
func (s *site) seen() int {
	s.Helper()
	views := s.views("pub_")
	e := first
	if slices.Contains(views, "pub_"+second.other) {
		e = second
	}
	require.Equal(s, []string{"pub_main", "pub_" + e.other}, views)
	require.Equal(s, []string{fmt.Sprint(e.number)}, s.read(s.address, "SELECT n FROM pub_main UNION SELECT n FROM pub_"+e.other))
	return e.number
}

// user creates a user with privileges such as "SELECT ON pub_main".
func (s *site) user(privileges string) (name, address string) {
	name = "user_" + strings.ToLower(rand.Text()[:8])
	password := " IDENTIFIED BY 'secret'"
	if s.dialect == sqldialect.PostgreSQL {
		password = " PASSWORD 'secret'"
	}
	s.exec("CREATE USER "+name+password, "GRANT "+privileges+" TO "+name)
	u, err := url.Parse(s.address)
	require.NoError(s, err)
	u.User = url.UserPassword(name, "secret")
	return name, u.String()
}
