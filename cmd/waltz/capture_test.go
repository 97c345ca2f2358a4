package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// shop is a source with orders, and a target.
type shop struct{ source, target string }

const totals = "SELECT sum(total) AS n FROM orders"

func newShop(t *testing.T) shop {
	s := shop{source: servers.PostgreSQL(t).NewDatabase(t), target: servers.PostgreSQL(t).NewDatabase(t)}
	s.exec(t, "CREATE TABLE orders (id int PRIMARY KEY, total int, items int); INSERT INTO orders VALUES (1, 10, 1), (2, 20, 2)")
	t.Cleanup(func() { // a database can't be dropped until the senders of its slots have ended
		const drop = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()"
		poll.EventuallyWithT(t, func(t *assert.CollectT) {
			require.NoError(t, sqldb.Exec(context.Background(), s.source, drop))
		}, processGiveUp, 20*time.Millisecond)
	})
	return s
}

func (s shop) exec(t *testing.T, statements string) {
	require.NoError(t, sqldb.Exec(t.Context(), s.source, statements))
}

// sinkFile writes a sink with one view, which is NAME_view. more has further keys of its source.
func (s shop) sinkFile(t *testing.T, name, more, query string) string {
	const form = "sink: %s\nsource: { postgres: %q, %s }\ntarget: %q\nderived: [{ view: %[1]s_view, materialized: true, sql: %[5]q }]\n"
	file := filepath.Join(t.TempDir(), name+".yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, form, name, s.source, more, s.target, query), 0o600))
	return file
}

func (s shop) shows(t *testing.T, name string, want int) {
	t.Helper()
	poll.EventuallyWithT(t, func(c *assert.CollectT) {
		var got int
		require.NoError(c, sqldb.With(s.target, func(db *sql.DB) error {
			return db.QueryRowContext(t.Context(), "SELECT n FROM "+name+"_view").Scan(&got)
		}))
		require.Equal(c, want, got)
	}, processGiveUp, 50*time.Millisecond)
}

// serveWithPages runs a command in this process until stop is called. It returns the address of its pages.
func serveWithPages(t *testing.T, args ...string) (pages string, stop func()) {
	address := dbtest.FreeAddress(t)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var output lines
	running.Go(func() {
		assert.NoError(t, run(ctx, append(args, "--metrics-listen", address), strings.NewReader(""), &output, &output))
		assert.NotContains(t, output.String(), "waltz_heartbeats is missing")
		if t.Failed() {
			t.Log(output.String())
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return "http://" + address, stop
}

func pageShows(t *testing.T, page string, code int, texts ...string) {
	t.Helper()
	poll.EventuallyWithT(t, func(t *assert.CollectT) {
		got, text := get(t, page)
		require.Equal(t, code, got, text)
		for _, want := range texts {
			require.Contains(t, text, want)
		}
	}, processGiveUp, 50*time.Millisecond)
}

// commandSoonSays repeats a command until it has an exit code and a text in its output.
func commandSoonSays(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	poll.EventuallyWithT(t, func(t *assert.CollectT) {
		stdout, stderr, got := runHere(args)
		require.Equal(t, code, got, stderr)
		require.Contains(t, stdout+stderr, want)
		require.NotContains(t, stdout+stderr, ":"+dbtest.Password+"@")
	}, processGiveUp, 100*time.Millisecond)
}

func TestTheLifeOfASinkThatCapturesItsSource(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	s := newShop(t)
	dir := filepath.Join(t.TempDir(), "log")
	file := s.sinkFile(t, "own", "log: file://"+dir, totals)
	replaceInFile(t, file, "derived:", "errors: { views: fail }\nderived:")
	commandSays(t, 0, "is ready for the capture own", "source", "check", file)
	commandSays(t, 1, "does not exist", "source", "status", file)
	commandSays(t, 1, "has no source.capture", "log", "capture", file)

	pages, stop := serveWithPages(t, "sink", "run", file)
	pageShows(t, pages+"/readyz", http.StatusOK)
	s.shows(t, "own", 30)
	commandSoonSays(t, 0, `"state":"active"`, "source", "status", file, "-o", "json")
	commandSays(t, 1, "in use", "source", "remove", file)
	pageShows(t, pages+"/metrics", http.StatusOK, `waltz_sink_source_lag_seconds{view="own"} 0`+"\n", `waltz_capture_slot_wal_bytes{capture="own"}`)

	s.exec(t, "ALTER TABLE orders DROP total")
	pageShows(t, pages+"/healthz", http.StatusServiceUnavailable, "total")
	pageShows(t, pages+"/metrics", http.StatusOK, `waltz_sink_source_problem{view="own"} 1`)
	status := statustest.New(t, &built.Programs, "--sink", file)
	status.Turns(runbook.Capture, "total")
	s.exec(t, "ALTER TABLE orders ADD total int")
	pageShows(t, pages+"/healthz", http.StatusOK)
	status.TurnsGreen()
	stop()
	status.Turns(runbook.Capture, "not running")

	commandSoonSays(t, 1, "holds more and more WAL", "source", "status", file)
	client, err := waltz.Dial(t.Context(), "file://"+dir, waltz.Options{Schemes: []waltz.Scheme{embedded.NewScheme(schemes.ExistingFolder())}})
	require.NoError(t, err)
	defer func() { require.NoError(t, client.Close()) }()
	retention, err := client.Retention(t.Context())
	require.NoError(t, err)
	require.Equal(t, waltz.Retention{Bytes: 256 << 20, Age: time.Hour, Discard: true}, retention)
	commandSoonSays(t, 0, "Removed the slot and the publication waltz_own", "source", "remove", file)
	commandSays(t, 0, "has no slot and no publication", "source", "remove", file)
}

func TestACaptureDiscardsOnlyInALogSchemaOfItsOwn(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newShop(t)
	for i, log := range []string{s.source, s.source + "&log-schema=captured"} {
		s.exec(t, "UPDATE orders SET total = total + 1 WHERE id = 1")
		_, stop := serveWithPages(t, "sink", "run", s.sinkFile(t, "inside", fmt.Sprintf("log: %q", log), totals))
		s.shows(t, "inside", 31+i)
		stop()
		stdout, stderr, code := runHere([]string{"cluster", "retention", "--log", log})
		require.Zero(t, code, stderr)
		require.Equal(t, log != s.source, strings.Contains(stdout, "256 MiB"), stdout)
	}
}

func TestSinksShareACapture(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newShop(t)
	shared := "capture: shop, log: " + logBehindProxy(t).URL()
	sales := s.sinkFile(t, "sales", shared, totals)
	stock := s.sinkFile(t, "stock", shared, "SELECT sum(items) AS n FROM orders")
	other := s.sinkFile(t, "other", strings.Replace(shared, "shop", "store", 1), totals)
	commandSays(t, 1, "differ in source.capture", "log", "capture", sales, other)

	readers, _ := serveWithPages(t, "sink", "run", sales, stock)
	pageShows(t, readers+"/readyz", http.StatusServiceUnavailable, "sink sales has not published its first copy")
	writer, _ := serveWithPages(t, "log", "capture", sales, stock)
	pageShows(t, readers+"/readyz", http.StatusOK)
	s.exec(t, "INSERT INTO orders VALUES (3, 30, 4)")
	s.shows(t, "sales", 60)
	s.shows(t, "stock", 7)
	pageShows(t, writer+"/metrics", http.StatusOK, `waltz_capture_changes_total{capture="shop"} 1`)
	pageShows(t, writer+"/healthz", http.StatusOK)
}

func TestTheSQLOfSourceCheckMakesTheSourceReady(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	s := newShop(t)
	role := "checked_" + strings.ToLower(rand.Text()) // roles belong to the whole server
	s.exec(t, "CREATE ROLE "+role+" LOGIN PASSWORD 'waltz'")
	reader := strings.Replace(s.source, "//"+dbtest.User, "//"+role, 1)
	check := []string{"source", "check", s.sinkFile(t, "checked", "log: file://"+t.TempDir(), totals), "--postgres", reader}
	statements, reasons, code := runHere(check)
	require.Equal(t, 1, code, reasons)
	require.Contains(t, reasons, "is not ready")
	s.exec(t, statements)
	statements, reasons, code = runHere(check)
	require.Zero(t, code, reasons)
	require.Empty(t, statements)

	s.exec(t, "DO $$ BEGIN EXECUTE format('REVOKE TEMPORARY ON DATABASE %I FROM PUBLIC', current_database()); END $$")
	commandSays(t, 0, "is ready", check...)
	s.target = "sqlite://" + t.TempDir() + "/view.db"
	check[2] = s.sinkFile(t, "checked", "log: file://"+t.TempDir(), totals)
	statements, reasons, code = runHere(check)
	require.Equal(t, 1, code, reasons)
	s.exec(t, statements)
	commandSays(t, 0, "is ready", check...)
	commandSays(t, 0, "the file is right", "sink", "lint", check[2], "--postgres", reader)
}

func TestTheSQLOfACheckRepairsATableWithOnlyAUniqueIndex(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec(t, "CREATE TABLE tags (a int NOT NULL, b int NOT NULL); CREATE UNIQUE INDEX old ON tags (a, b)")
	file := s.sinkFile(t, "tagged", "log: file://"+t.TempDir(), "SELECT count(*) AS n FROM tags")
	statements, reasons, code := runHere([]string{"source", "check", file})
	require.Equal(t, 1, code, reasons)
	s.exec(t, statements)
	commandSays(t, 0, "is ready", "source", "check", file)

	// A migration that replaces the index must not make the application's deletes fail.
	s.exec(t, "CREATE PUBLICATION waltz_tagged FOR TABLE tags; CREATE UNIQUE INDEX new ON tags (a, b); DROP INDEX old; DELETE FROM tags")
}
