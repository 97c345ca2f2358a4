package viewread_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// onEach runs a test with an empty database of each kind.
func onEach(t *testing.T, test func(t *testing.T, system, db string)) { on(t, dbtest.Systems(), test) }

// onFirst is like onEach, but its short form has only the first kind, which is usually SQLite.
func onFirst(t *testing.T, test func(t *testing.T, system, db string)) {
	systems := dbtest.Systems()
	if testrun.Short() {
		systems = systems[:1]
	}
	on(t, systems, test)
}

func on(t *testing.T, systems []string, test func(t *testing.T, system, db string)) {
	t.Parallel()
	testrun.Also(testrun.OnPostgreSQL, testrun.OnMySQL)
	for _, system := range systems {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			switch system {
			case "postgresql":
				test(t, system, servers.PostgreSQL(t).NewDatabase(t))
			case "mariadb":
				test(t, system, servers.MariaDB(t).NewDatabase(t))
			default:
				test(t, system, sqliteFile(t))
			}
		})
	}
}

func sqliteFile(t *testing.T) string { return "sqlite://" + filepath.Join(t.TempDir(), "reports.db") }

// fixture is a log and a database for a sink.
type fixture struct {
	*testing.T
	log *memlog.Log
	db  string
}

func newFixture(t *testing.T, db string, partitions int) *fixture {
	return &fixture{t, memlog.New("log", partitions), db}
}

func (f *fixture) parse(text string) *sinks.Sink {
	f.Helper()
	s, err := sinks.Parse("test.yaml", []byte(text+"\ntarget: "+f.db+"\n"), sinks.Options{})
	require.NoError(f, err)
	return s
}

// run runs a sink until stop is called, or the test ends. stop returns the error that has ended it.
func (f *fixture) run(s *sinks.Sink) (stop func() error) {
	f.Helper()
	v, err := s.OpenLog(f.Context(), f.log, applier.Options{})
	require.NoError(f, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	stop = sync.OnceValue(func() error {
		cancel()
		defer v.Close()
		return <-ended
	})
	f.Cleanup(func() { _ = stop() })
	return stop
}

func (f *fixture) reader(s *sinks.Sink) *viewread.Reader {
	return openReader(f.T, viewread.OfSink(s), viewread.Options{Log: f.log})
}

func openReader(t *testing.T, s viewread.Source, o viewread.Options) *viewread.Reader {
	t.Helper()
	o.Timeout = cmp.Or(o.Timeout, 2*time.Minute) // a read may wait for a promotion on a busy machine
	r, err := viewread.Open(s, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, r.Close()) })
	return r
}

// add appends a transaction with the header 1.
func (f *fixture) add(p waltz.Partition, format string, args ...any) viewread.Position {
	return viewread.Position{Partition: p, ID: f.log.Append(p, waltz.Transaction{Header: 1, Data: fmt.Appendf(nil, format, args...)})}
}

// end returns the last transaction of each partition.
func (f *fixture) end() (all []viewread.Position) {
	for p := range waltz.Partition(f.log.Partitions()) {
		id, _ := f.log.HighWaterMark(f.Context(), p)
		all = append(all, viewread.Position{Partition: p, ID: id})
	}
	return all
}

func (f *fixture) exec(statements ...string) {
	f.Helper()
	require.NoError(f, sqldb.Exec(f.Context(), f.db, statements...))
}

func read(t *testing.T, r *viewread.Reader, q viewread.Query) *viewread.Page {
	t.Helper()
	page, err := r.Read(t.Context(), q)
	require.NoError(t, err, "%+v", q)
	return page
}

func texts(rows []json.RawMessage) []string {
	all := []string{}
	for _, row := range rows {
		all = append(all, string(row))
	}
	return all
}

// readAll follows the cursors to the last page.
func readAll(t *testing.T, r *viewread.Reader, q viewread.Query) []string {
	t.Helper()
	all := []string{}
	for {
		page := read(t, r, q)
		require.Equal(t, viewread.Complete, page.State, page.Reason)
		all = append(all, texts(page.Rows)...)
		require.Less(t, len(all), 1000, "the pages of %+v don't end", q)
		if q.Cursor = page.Cursor; q.Cursor == "" {
			return all
		}
		require.NotEmpty(t, page.Rows)
	}
}

func where(column, value string) []viewread.Filter {
	return []viewread.Filter{{Column: column, Value: value}}
}
