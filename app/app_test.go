package app

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type note struct {
	ID   int64 `waltz:"key"`
	Text string
}

type environment map[string]string

// notes returns a program that stores notes after change has edited their text.
func notes(env environment, change func(string) string) *program {
	table := service.NewTable[int64, note]("notes")
	noted := service.Apply("noted", func(w *service.Writes, n note) { table.Insert(w, n.ID, note{n.ID, change(n.Text)}) }, table)
	p := &program{
		flags:   new(flag.FlagSet),
		options: service.Options{Name: "notes"}, events: []service.Event{noted},
		routes: func(s *service.Service, mux *http.ServeMux) {
			mux.Handle("POST /notes", service.Handle(s, func(d *service.Decision, n note) error { return d.Put(n) }))
			mux.HandleFunc("GET /notes/1", func(w http.ResponseWriter, r *http.Request) {
				n, err := table.Get(r.Context(), s, 1)
				s.Answer(w, n, err)
			})
		},
		getenv: func(name string) string { return env[name] },
	}
	p.define = func() (Definition, error) { return Definition{p.options, p.routes, p.events}, nil }
	return p
}

// exits runs a command line, and returns what it has printed.
func exits(t *testing.T, want int, p *program, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	p.stdout, p.stderr = &out, &errs
	code := p.main(t.Context(), append([]string{"./notes"}, args...))
	require.Equal(t, want, code, "%s%s", &out, &errs)
	return out.String(), errs.String()
}

// serving returns when a program is ready. signal is like Ctrl-C, and wait returns the exit code.
func serving(t *testing.T, p *program, args ...string) (url string, signal func(), wait func() int) {
	address := dbtest.FreeAddress(t)
	p.stdout = io.Discard
	p.stderr = cmp.Or(p.stderr, t.Output())
	ctx, signal := context.WithCancel(t.Context())
	code, ended := -1, make(chan struct{})
	go func() {
		defer close(ended)
		code = p.main(ctx, append([]string{"./notes", "--listen", address, "--stop-delay", "0"}, args...))
	}()
	t.Cleanup(func() { <-ended })
	url = "http://" + address
	require.Eventually(t, func() bool { return strings.HasPrefix(call("GET", url+"/readyz", ""), "200") }, time.Minute, 5*time.Millisecond)
	return url, signal, func() int {
		<-ended
		return code
	}
}

// call returns the status and the body of an answer.
func call(method, url, body string) string {
	request, _ := http.NewRequestWithContext(context.Background(), method, url, strings.NewReader(body))
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return answer.Status + " " + string(text)
}

func TestMistakesEndTheProgramBeforeItCreatesAnything(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	log, db := "file://"+dir+"/log", "sqlite://"+dir+"/db"
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	for _, c := range []struct {
		env  environment
		args string
		code int
		want string
	}{
		{nil, "", 2, "./notes dev"},
		{environment{"WALTZ_LOG": log}, "", 2, "set WALTZ_DB"},
		{environment{"WALTZ_DB": db, "WALTZ_LOG": " \n"}, "migrate", 2, "set WALTZ_LOG"},
		{nil, "plan", 2, "./notes plan --dir notes-data"},
		{environment{"WALTZ_LOG": log, "WALTZ_DB": "app:secret@tcp(db)/app"}, "", 2, "WALTZ_DB: the address has an unknown scheme"},
		{nil, "mysql://app:secret@db/app", 2, "unknown command"},
		{nil, "plan now", 2, `unexpected argument "now"`},
		{nil, "plan --output yaml", 2, "want text or json"},
		{nil, "--stop-max -1s", 2, "want 0 or more"},
		{environment{"WALTZ_STOP_DELAY": "5"}, "", 2, "WALTZ_STOP_DELAY"},
		{environment{"WALTZ_TIMEOUT": "5"}, "", 2, "WALTZ_TIMEOUT"},
		{environment{"WALTZ_LOG": log, "WALTZ_DB": db, "WALTZ_LISTEN": taken.Addr().String()}, "", 1, "--listen"},
		{environment{"WALTZ_LOG": log, "WALTZ_DB": db}, "--listen 127.0.0.1:0 --metrics-listen " + taken.Addr().String(), 1, "--metrics-listen"},
		{environment{"WALTZ_LOG": "waltz://" + taken.Addr().String(), "WALTZ_DB": db}, "--timeout 10ms migrate", 1, "check WALTZ_LOG"},
		{environment{"WALTZ_LOG": "waltz://" + taken.Addr().String(), "WALTZ_DB": db, "WALTZ_TLS_CA": "ca.pem"}, "plan", 2, "tls-cert"},
		{environment{"WALTZ_LOG": log, "WALTZ_DB": db}, "verify", 1, "there is no log"},
		{environment{"WALTZ_LOG": log, "WALTZ_DB": db}, "verify --scratch=", 2, "--scratch is empty"},
		{environment{"WALTZ_LOG": log + "?archive=" + dir + "/archive", "WALTZ_DB": db}, "plan", 0, "the folder has no log"},
	} {
		_, stderr := exits(t, c.code, notes(c.env, strings.Clone), strings.Fields(c.args)...)
		require.Contains(t, stderr, c.want)
		require.NotContains(t, stderr, "secret")
		created, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, created, c.want)
	}
	stdout, _ := exits(t, 0, notes(nil, strings.Clone), "plan", "--help")
	require.Contains(t, stdout, "--metrics-listen ADDRESS")
}

func TestCommandsWorkBesideTheRunningService(t *testing.T) {
	t.Parallel()
	dir, metrics := t.TempDir(), dbtest.FreeAddress(t)
	production := t.TempDir() + "/production"
	env := environment{"WALTZ_LOG": "file://" + production, "WALTZ_DB": "sqlite://" + production + "/db"}
	url, signal, wait := serving(t, notes(env, strings.Clone), "dev", "--dir", dir, "--metrics-listen", metrics)
	require.NoDirExists(t, production)
	require.Contains(t, call("POST", url+"/notes", `{"ID":1,"Text":"a"}`), "200 OK")
	require.Contains(t, call("GET", "http://"+metrics+"/metrics", ""), "waltz_service_decisions_total")
	require.Contains(t, call("GET", "http://"+metrics+"/metrics", ""), "waltz_storage_")
	require.Contains(t, call("GET", "http://"+metrics+"/readyz", ""), "200 OK")
	require.Contains(t, call("GET", url+"/metrics", ""), "404")
	require.Contains(t, call("GET", url+"/debug/vars", ""), "404")

	// A second instance is ready when the tables have the note, and outlives the owner of the log.
	second, _, _ := serving(t, notes(nil, strings.Clone), "dev", "--dir", dir)
	signal()
	require.Zero(t, wait())
	require.Contains(t, call("POST", second+"/notes", `{"ID":1,"Text":"b"}`), "409")

	for _, command := range []string{"plan", "verify", "migrate"} {
		stdout, _ := exits(t, 0, notes(nil, strings.Clone), command, "--dir", dir, "--output", "json")
		require.Contains(t, stdout, `"service":"notes"`)
	}
	stdout, _ := exits(t, 1, notes(nil, strings.ToUpper), "plan", "--dir", dir)
	require.Contains(t, stdout, "Fence: 1")
	require.NoError(t, sqldb.Exec(t.Context(), "sqlite://"+dir+"/notes.db", "UPDATE notes SET text = 'by hand'"))
	exits(t, 1, notes(nil, strings.Clone), "verify", "--dir", dir)
}

func TestASignalLetsAcceptedRequestsDecide(t *testing.T) {
	t.Parallel()
	p := notes(nil, strings.Clone)
	p.options.Log = waltztest.Address
	p.options.Schemes = []waltz.Scheme{waltztest.New(t, 1).Scheme()}
	p.options.Database = sqlite.At(filepath.Join(t.TempDir(), "notes.db"))
	accepted, proceed := make(chan struct{}), make(chan struct{})
	inner := p.routes
	p.routes = func(s *service.Service, mux *http.ServeMux) {
		behind := http.NewServeMux()
		inner(s, behind)
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			close(accepted)
			<-proceed
			behind.ServeHTTP(w, r)
		})
	}
	url, signal, wait := serving(t, p)
	answer := make(chan string)
	go func() { answer <- call("POST", url+"/notes", `{"ID":1}`) }()
	<-accepted
	signal()
	require.Eventually(t, func() bool { return strings.Contains(call("GET", url+"/readyz", ""), "refused") }, time.Minute, 5*time.Millisecond)
	close(proceed)
	require.Contains(t, <-answer, "200 OK")
	require.Zero(t, wait())
}

func TestAFailedSyncOfTheLogEndsTheProgram(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	disk := vfs.NewMem()
	var logged strings.Builder
	p := notes(nil, strings.Clone)
	p.disk = disk
	p.stderr = &logged
	p.options.RequestMax = 100 * time.Millisecond
	url, _, wait := serving(t, p, "dev", "--dir", t.TempDir())
	disk.Inject(vfs.Rule{Op: vfs.OpDatasync, Err: errors.New("the disk is broken")})
	require.Eventually(t, func() bool { return strings.Contains(call("POST", url+"/notes", `{"ID":1}`), "connection refused") }, time.Minute, 5*time.Millisecond)
	require.Equal(t, 1, wait())
	require.Regexp(t, "notes: storage in .* failed: .*the disk is broken", logged.String())
	require.Equal(t, 1, strings.Count(logged.String(), "level=INFO"), "dev logs only its address:\n%s", &logged)
}

func TestALogInPostgreSQLIsCreatedOnlyForANewService(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	server := dbtest.PostgreSQL(t)
	address, metrics := server.NewDatabase(t), dbtest.FreeAddress(t)
	env := environment{"WALTZ_LOG": address + "&partitions=2", "WALTZ_DB": address}
	says := func(code int, want string, args ...string) {
		t.Helper()
		stdout, stderr := exits(t, code, notes(env, strings.Clone), args...)
		require.Contains(t, stdout+stderr, want)
	}
	says(0, "the database has no log", "plan")
	says(1, "no log was created", "migrate", "--log", address+"&retention=1GiB")
	says(1, "there is no log", "verify")
	says(1, "waltz restore", "verify")

	url, signal, wait := serving(t, notes(env, strings.Clone), "--metrics-listen", metrics)
	require.Contains(t, call("POST", url+"/notes", `{"ID":1,"Text":"a"}`), "200 OK")
	require.Contains(t, call("GET", "http://"+metrics+"/metrics", ""), "waltz_server_")
	says(0, "notes", "verify")
	signal()
	require.Zero(t, wait())
	says(0, "notes", "migrate")

	pooled := strings.Replace(address, server.Addr(), dbtest.PgBouncer(t, server, "transaction").Addr(), 1)
	require.NoError(t, sqldb.Exec(t.Context(), address, "CREATE SCHEMA public_v2 CREATE TABLE waltz_log_version ()"))
	found, err := servicedb.Find(t.Context(), pooled)
	require.NoError(t, err)
	require.ErrorContains(t, found.Skipped[0].Err, "public_v2 holds a log")
	second := notes(env, strings.Clone)
	second.options.Version = 2
	_, stderr := exits(t, 1, second, "migrate")
	require.Contains(t, stderr, "public_v2 holds a log")

	require.NoError(t, sqldb.Exec(t.Context(), address, "DROP SCHEMA public_v2, waltz_log CASCADE"))
	says(1, "no log was created", "--listen", "127.0.0.1:0")
	says(1, "no log was created", "migrate")

	unserved := server.NewDatabase(t)
	says(0, "notes", "migrate", "--db", unserved, "--log", unserved)
	require.NoError(t, sqldb.Exec(t.Context(), unserved, `UPDATE waltz_service_records SET record = record::jsonb || '{"building":true}'`))
	says(1, "no log was created", "migrate", "--db", unserved, "--log", unserved+"&log-schema=typo")
}
