package dbtest

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// Servers are the servers that all tests of a package share. Each server starts when a
// test first asks for it. A package declares one variable beside its TestMain:
//
//	var servers dbtest.Servers
//
//	func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }
type Servers struct {
	postgres, mariadb, zookeeper shared

	mu   sync.Mutex
	idle []*shared // of BorrowPostgreSQL
}

type shared struct {
	once   sync.Once
	server *Server
	err    error
}

// PostgreSQL returns the shared PostgreSQL server. A test that stops it must start it
// again, and must not run in parallel with others.
func (s *Servers) PostgreSQL(t testing.TB) *Server {
	t.Helper()
	testrun.NeedsServer(t, "PostgreSQL")
	return s.postgres.get(t, sharedPostgreSQL)
}

// BorrowPostgreSQL returns a server that no other test uses until this one ends. The test must leave
// it as it was. These servers may have the same system identifier, so a test may use only one.
func (s *Servers) BorrowPostgreSQL(t testing.TB) *Server {
	t.Helper()
	testrun.NeedsServer(t, "PostgreSQL")

	borrowed := new(shared)
	s.mu.Lock()
	if len(s.idle) > 0 {
		borrowed = s.idle[0]
		s.idle = s.idle[1:]
	}
	s.mu.Unlock()

	t.Cleanup(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.idle = append(s.idle, borrowed)
	})
	return borrowed.get(t, sharedPostgreSQL)
}

// MariaDB returns the shared MariaDB server. A test that stops it must start it again,
// and must not run in parallel with others.
func (s *Servers) MariaDB(t testing.TB) *Server {
	t.Helper()
	testrun.NeedsServer(t, "MariaDB")
	return s.mariadb.get(t, newMariaDB)
}

// ZooKeeper returns the shared ZooKeeper server. A test that stops it must start it again,
// and must not run in parallel with others.
func (s *Servers) ZooKeeper(t testing.TB) *Server {
	t.Helper()
	testrun.NeedsServer(t, "ZooKeeper")
	return s.zookeeper.get(t, func() (*Server, error) { return newZooKeeper() })
}

func (s *shared) get(t testing.TB, start func() (*Server, error)) *Server {
	t.Helper()
	s.once.Do(func() { s.server, s.err = start() })
	if s.err != nil {
		t.Fatal(s.err)
	}
	return s.server
}

func (s *shared) close() error {
	if s.server == nil {
		return nil
	}
	return s.server.Close()
}

// Run runs the tests of a package, ends the servers, and checks that no goroutine is
// left. It returns the exit code for the process.
func (s *Servers) Run(m interface{ Run() int }) int {
	code := m.Run()
	err := errors.Join(s.postgres.close(), s.mariadb.close(), s.zookeeper.close())
	for _, borrowed := range s.idle {
		err = errors.Join(err, borrowed.close())
	}
	if err == nil && code == 0 {
		err = goleak.Find()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "dbtest:", err)
		return max(code, 1)
	}
	return code
}

// Systems returns the kinds of databases on which a test for all of them runs: "sqlite",
// "postgresql" and "mariadb". If the environment names other servers than the installed ones, it
// returns only their kinds, because the usual run has tested the rest.
func Systems() []string {
	var named []string
	if os.Getenv(postgresVariable) != "" {
		named = append(named, "postgresql")
	}
	if IsMySQL() {
		named = append(named, "mariadb")
	}
	if named == nil {
		return allSystems()
	}
	return named
}

func allSystems() []string { return []string{"sqlite", "postgresql", "mariadb"} }

// AnySystem is like Systems, for a test whose subject is the same on every database. In the short
// form it returns one kind. The test's name selects it, so that such tests are spread over all kinds.
// A server that the environment names gets every test. If long tests are skipped, it gets only those
// that select its kind, and the result is empty for the others. A test that may start no server
// gets SQLite, too.
func AnySystem(t testing.TB) []string {
	systems := Systems()
	named := IsMySQL() || os.Getenv(postgresVariable) != ""
	if !testrun.Short() || named && !testrun.SkipsLong() {
		return systems
	}
	all := allSystems()
	selected := all[crc32.ChecksumIEEE([]byte(t.Name()))%uint32(len(all))]
	if selected != "sqlite" && !named && !testrun.HasServers(t) {
		return []string{"sqlite", selected} // the second is skipped, and so counts as left to a longer run
	}
	return slices.DeleteFunc(systems, func(system string) bool { return system != selected })
}

// own starts a server that ends with the test.
func own(t testing.TB, start func() (*Server, error)) *Server {
	t.Helper()
	s, err := start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}
