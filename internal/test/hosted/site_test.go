package hosted

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var programs testrun.Programs

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnPostgreSQL)
	defer programs.Remove()
	m.Run()
}

const (
	root     = "../../../"
	patience = 3 * time.Minute
)

// site is a server with the user and the database of the manual.
type site struct {
	*testing.T
	server       *dbtest.Server
	passwordFile string
	address      string // for the processes that start next
}

var manualStatement = regexp.MustCompile("(?m)^    (CREATE|GRANT) [^`\n]*$")

// statementsBelow returns the statements for PostgreSQL in a section of a page.
func statementsBelow(t *testing.T, page, heading string) []string {
	text, err := os.ReadFile(root + "docs/" + page)
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")

	statements := manualStatement.FindAllString(section, -1)
	require.NotEmpty(t, statements, "%s: %s", page, heading)
	return statements
}

func newSite(t *testing.T) *site {
	testrun.Long(t)
	s := &site{T: t, server: dbtest.PostgreSQL(t), passwordFile: filepath.Join(t.TempDir(), "password")}
	s.build("./cmd/waltz") // before any load competes with the compiler
	s.asProvider("CREATE ROLE administrator LOGIN CREATEROLE CREATEDB")

	s.execute(s.server.URL("postgres")+"&user=administrator", statementsBelow(t, "production/running.md", "The database")...)
	s.execute(s.server.URL("billing")+"&user=administrator", statementsBelow(t, "operating/postgresql.md", "Providers")...)

	const logins = "host all billing all scram-sha-256\nhost all,replication all all trust\n"
	s.write(filepath.Join(s.server.Folder(), "data/pg_hba.conf"), logins)
	s.asProvider("SELECT pg_reload_conf()")

	s.write(s.passwordFile, "secret")
	s.connectThrough(s.server)
	return s
}

func (s *site) connectThrough(front *dbtest.Server) {
	s.address = fmt.Sprintf("postgres://billing@%s/billing?sslmode=disable&partitions=2&password_file=%s", front.Addr(), url.QueryEscape(s.passwordFile))
}

func (s *site) write(file, text string) {
	require.NoError(s, os.WriteFile(file, []byte(text), 0o600))
}

func (s *site) execute(address string, statements ...string) {
	s.Helper()
	conn, err := pgx.Connect(s.Context(), address)
	require.NoError(s, err)
	defer conn.Close(s.Context())

	for _, statement := range statements {
		_, err := conn.Exec(s.Context(), statement)
		require.NoError(s, err, statement)
	}
}

// asProvider executes statements as a superuser.
func (s *site) asProvider(statements ...string) {
	s.Helper()
	s.execute(s.server.URL("postgres"), statements...)
}

// set changes settings of the server.
func (s *site) set(settings ...string) {
	for _, setting := range settings {
		s.asProvider("ALTER SYSTEM SET " + setting)
	}
	s.asProvider("SELECT pg_reload_conf()")
}

// startStandby starts a standby with an application_name.
func (s *site) startStandby(name string) *dbtest.Server {
	s.set("cluster_name = " + name) // the copy starts with it
	return s.server.Standby(s)
}

// count runs a query on a new connection.
func count(ctx context.Context, address, query string) (n int64, _ error) {
	conn, err := pgx.Connect(ctx, address)
	if err != nil {
		return 0, err
	}
	defer conn.Close(ctx)

	err = conn.QueryRow(ctx, query).Scan(&n)
	return n, err
}

func (s *site) eventually(check func(*assert.CollectT)) {
	s.Helper()
	poll.EventuallyWithT(s, check, patience, 100*time.Millisecond)
}

// repeat calls do with pauses, until stop is called or the test ends. stop waits for the last call.
func (s *site) repeat(pause time.Duration, do func()) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			do()
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
	})

	stop = func() {
		cancel()
		running.Wait()
	}
	s.Cleanup(stop)
	return stop
}
