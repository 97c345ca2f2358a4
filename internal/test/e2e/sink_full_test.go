package e2e

import (
	"database/sql"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// countingSink is a sink that counts the transactions of its log, and that would set aside those that
// it can't apply.
type countingSink struct {
	t         *testing.T
	waltz     string // the program
	file, url string
	argv      []string // runs the sink
	client    *waltz.Client
	appended  int
	log       string
}

func newCountingSink(t *testing.T, db string) *countingSink {
	log, listen := newServer(t, 1), dbtest.FreeAddress(t)
	s := &countingSink{t: t, waltz: command(t, "./cmd/waltz"), file: filepath.Join(t.TempDir(), "counts.yaml"), url: "http://" + listen}
	require.NoError(t, os.WriteFile(s.file, []byte(`
sink: counts
source: { record: { n: int64 } }
target: "`+db+`"
errors: dead_letter
views: [{ table: counts, key: { n: d.n }, count: transactions }]
`), 0o600))
	s.argv = []string{s.waltz, "sink", "run", s.file, "--log", log.url(), "--metrics-listen", listen}
	s.log = log.url()
	s.client = log.client(waltz.Options{})
	t.Cleanup(func() { require.NoError(t, s.client.Close()) })
	return s
}

func (s *countingSink) append() {
	_, err := s.client.Append(s.t.Context(), 0, waltz.Transaction{Data: []byte(`{"n":7}`)})
	require.NoError(s.t, err)
	s.appended++
}

func (s *countingSink) get(path string) httpAnswer {
	return callHTTP(s.t.Context(), http.MethodGet, s.url+path, "", "")
}

// catchesUp waits until the sink has applied everything and is healthy.
func (s *countingSink) catchesUp() {
	mark := `waltz_applier_high_water_mark{partition="0",view="counts"} ` + strconv.Itoa(s.appended-1) + "\n"
	eventually(s.t, mark, func() bool {
		return strings.Contains(s.get("/metrics").text, mark) && s.get("/healthz").status == http.StatusOK
	})
}

// survives fills the disk and frees it again. In between, the health must name the code of the error.
func (s *countingSink) survives(code string, fill, free func()) {
	s.append()
	s.catchesUp()
	require.Contains(s.t, s.get("/metrics").text, `waltz_sink_changes_total{view="counts"} 1`)
	for range testrun.Size(1, 2, 50) {
		fill()
		eventually(s.t, "the health says "+code, func() bool {
			s.append()
			return strings.Contains(s.get("/healthz").text, code)
		})
		free()
		s.catchesUp()
	}
}

// isExact demands that a database has counted each transaction once.
func (s *countingSink) isExact(db string) {
	stdout, stderr, code := output(s.t, s.waltz, "sink", "export", s.file, "--db", db)
	require.Zero(s.t, code, stderr)
	require.Equal(s.t, "n,transactions\n7,"+strconv.Itoa(s.appended)+"\n", stdout)
}

// A sink waits while its disk is full, and its health fails. It sets nothing aside, and goes on by itself.
func TestSinkOnFullDisk(t *testing.T) {
	mounted := t.TempDir()
	s := newCountingSink(t, "sqlite://"+mounted+"/counts.db")
	env, self := reexec(t, job{Kind: "mount", Dir: mounted, Size: 32 << 20, Exec: s.argv})
	run := startIn(t, launch{attr: ownMounts(t)}, "sink on a small file system", env, self[0])
	inside := filepath.Join("/proc", strconv.Itoa(run.Pid()), "root", mounted)
	ballast := filepath.Join(inside, "ballast")
	s.survives("SQLITE_FULL", func() { fill(t, ballast) }, func() { require.NoError(t, os.Remove(ballast)) })
	copied := t.TempDir() // SQLite can't open a file of another mount namespace
	require.NoError(t, os.CopyFS(copied, os.DirFS(inside)))
	s.isExact("sqlite://" + copied + "/counts.db")
}

// The same on database servers. They run as other users, so a trigger raises the error of a full disk.
func TestSinkOnFullServers(t *testing.T) {
	testrun.Long(t)
	for name, c := range map[string]struct {
		start            func(testing.TB) *dbtest.Server
		open             func(string) (*sql.DB, error)
		code, fill, free string
	}{
		"postgresql": {
			dbtest.PostgreSQL, postgres.OpenDB, "53100",
			`CREATE FUNCTION no_room() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';
			 CREATE TRIGGER no_room BEFORE INSERT ON counts__v1 EXECUTE FUNCTION no_room()`,
			"DROP FUNCTION no_room CASCADE",
		},
		"mariadb": {
			dbtest.MariaDB, mysql.OpenDB, "1114",
			"CREATE TRIGGER no_room BEFORE INSERT ON counts__v1 FOR EACH ROW SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1114",
			"DROP TRIGGER no_room",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := c.start(t).NewDatabase(t)
			db, err := c.open(address)
			require.NoError(t, err)
			defer func() { require.NoError(t, db.Close()) }()
			execute := func(statement string) func() {
				return func() {
					_, err := db.ExecContext(t.Context(), statement)
					require.NoError(t, err)
				}
			}
			s := newCountingSink(t, address)
			start(t, "sink", nil, s.argv[0], s.argv[1:]...)
			status := statustest.New(t, &commands, "--log", s.log, "--sink", s.file)
			var first sync.Once
			s.survives(c.code, execute(c.fill), func() {
				first.Do(func() { status.Turns(runbook.Retrying, c.code) })
				execute(c.free)()
			})
			status.TurnsGreen()
			s.isExact(address)
		})
	}
}
