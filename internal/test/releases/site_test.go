package releases

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var (
	servers  dbtest.Servers
	programs testrun.Programs
)

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	_ = os.Unsetenv("WALTZ_LOG") // no test may act on a developer's own log or database
	_ = os.Unsetenv("WALTZ_DB")
	code := servers.Run(m)
	programs.Remove()
	os.Exit(code)
}

// patience limits the wait for something that must happen.
const patience = 30 * time.Second

// entry is the value of the tests' kinds. The view keeps one row for each entry, and refuses a negative amount.
type entry struct {
	Amount int `json:"amount"`
}

const createEntries = `CREATE TABLE entries (amount INTEGER NOT NULL CHECK (amount >= 0))`

var (
	paid     = waltz.NewKind[entry]("paid")
	refunded = waltz.NewKind[entry]("refunded")
	account  = waltz.LockName("account").ID(1).Append()
)

// site is a log with one partition, and the database of a view.
type site struct {
	t      *testing.T
	client *waltz.Client
	log    string // the address, if programs can reach the log
	db     string
}

// newSite returns a site whose log is in memory.
func newSite(t *testing.T, db string) *site {
	s := &site{t: t, client: waltztest.New(t, 1).Client(), db: db}
	s.exec(createEntries)
	return s
}

func newSQLite(t *testing.T) string { return "sqlite://" + filepath.Join(t.TempDir(), "view.db") }

func newDatabase(t *testing.T, system string) string {
	switch system {
	case "postgresql":
		return servers.PostgreSQL(t).NewDatabase(t)
	case "mariadb":
		return servers.MariaDB(t).NewDatabase(t)
	}
	return newSQLite(t)
}

// onSystems runs a test for some kinds of databases.
func onSystems(t *testing.T, systems []string, test func(t *testing.T, system string)) {
	t.Parallel()
	for _, system := range systems {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			test(t, system)
		})
	}
}

func (s *site) exec(statements ...string) {
	s.t.Helper()
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.db, statements...))
}

// column returns the values of a query with one column.
func column[T any](s *site, query string) (all []T) {
	s.t.Helper()
	err := sqldb.With(s.db, func(db *sql.DB) error {
		rows, err := db.QueryContext(s.t.Context(), query)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var value T
			if err := rows.Scan(&value); err != nil {
				return err
			}
			all = append(all, value)
		}
		return rows.Err()
	})
	require.NoError(s.t, err)
	return all
}

// amounts returns what the view has applied.
func (s *site) amounts() []int { return column[int](s, `SELECT amount FROM entries ORDER BY amount`) }

func (s *site) append(tx waltz.Transaction) waltz.ID {
	s.t.Helper()
	id, err := s.client.Append(s.t.Context(), 0, tx)
	require.NoError(s.t, err)
	return id
}

// put appends an entry with some locks.
func (s *site) put(kind waltz.Kind[entry], amount int, locks ...waltz.Lock) waltz.ID {
	s.t.Helper()
	return s.putJSON(kind, fmt.Sprintf(`{"amount":%d}`, amount), locks...)
}

func (s *site) putJSON(kind waltz.Kind[entry], data string, locks ...waltz.Lock) waltz.ID {
	s.t.Helper()
	return s.append(waltz.Transaction{Header: kind.Header, Data: []byte(data), Locks: locks})
}

// handler is the same handler for each kind of database.
type handler struct {
	sqlite   applier.Handler[sqlite.Tx]
	postgres applier.Handler[*postgres.Tx]
	mysql    applier.Handler[*mysql.Tx]
}

// on returns a handler that stores the amounts of a kind.
func on[T any](kind waltz.Kind[T]) handler {
	insert := func(r waltz.Record[T]) string {
		var e entry
		_ = json.Unmarshal(r.Data, &e) // the kind has decoded it
		return fmt.Sprintf(`INSERT INTO entries VALUES (%d)`, e.Amount)
	}
	return handler{
		applier.On(kind, func(ctx context.Context, tx sqlite.Tx, r waltz.Record[T]) error {
			_, err := tx.ExecContext(ctx, insert(r))
			return err
		}),
		applier.On(kind, func(ctx context.Context, tx *postgres.Tx, r waltz.Record[T]) error {
			_, err := tx.Exec(ctx, insert(r))
			return err
		}),
		applier.On(kind, func(ctx context.Context, tx *mysql.Tx, r waltz.Record[T]) error {
			_, err := tx.ExecContext(ctx, insert(r))
			return err
		}),
	}
}

func (h handler) ignoring(fields ...string) handler {
	return handler{h.sqlite.Ignoring(fields...), h.postgres.Ignoring(fields...), h.mysql.Ignoring(fields...)}
}

func (h handler) fromNowOn() handler {
	return handler{h.sqlite.FromNowOn(), h.postgres.FromNowOn(), h.mysql.FromNowOn()}
}

// view is an applier on any database.
type view interface {
	Run(ctx context.Context) error
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Status() []applier.PartitionStatus
	Close() error
}

// instance is one process of a release.
type instance struct {
	view
	t      *testing.T
	output *output
	ended  chan error // gets the result of Run
}

// output collects log output.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(line)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// options returns the options of a release that ignores some kinds.
func options(ignore ...string) applier.Options { return applier.Options{Ignore: ignore} }

// open opens an instance of a view, by default "books", which is closed when the test ends.
func (s *site) open(o applier.Options, handlers ...handler) (_ *instance, err error) {
	in := &instance{t: s.t, output: &output{}}
	o.Name = cmp.Or(o.Name, "books")
	o.SeededTables = []string{"entries"} // several views write to it
	o.Internal.LettersEvery = 10 * time.Millisecond
	o.Logger = slog.New(slog.NewTextHandler(in.output, &slog.HandlerOptions{Level: slog.LevelWarn}))

	ctx := s.t.Context()
	switch scheme, _, _ := strings.Cut(s.db, ":"); scheme {
	case "postgres":
		in.view, err = postgres.Open(ctx, s.client, s.db, o, xslices.Map(handlers, func(h handler) applier.Handler[*postgres.Tx] { return h.postgres })...)
	case "mysql":
		in.view, err = mysql.Open(ctx, s.client, s.db, o, xslices.Map(handlers, func(h handler) applier.Handler[*mysql.Tx] { return h.mysql })...)
	default:
		in.view, err = sqlite.Open(ctx, s.client, s.db, o, xslices.Map(handlers, func(h handler) applier.Handler[sqlite.Tx] { return h.sqlite })...)
	}
	if err != nil {
		return nil, err
	}
	s.t.Cleanup(in.stop)
	return in, nil
}

// start opens an instance, and runs it.
func (s *site) start(o applier.Options, handlers ...handler) *instance {
	s.t.Helper()
	in, err := s.open(o, handlers...)
	require.NoError(s.t, err)
	return in.run()
}

func (in *instance) run() *instance {
	in.ended = make(chan error, 1)
	go func() { in.ended <- in.Run(context.Background()) }()
	return in
}

func (in *instance) stop() { assert.NoError(in.t, in.Close()) }

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// reaches waits until the tables have a transaction.
func (in *instance) reaches(id waltz.ID) *instance {
	in.t.Helper()
	require.NoError(in.t, in.WaitFor(patient(in.t), 0, id), in.output)
	return in
}

// becomes waits for a state.
func (in *instance) becomes(state applier.State) {
	in.t.Helper()
	poll.EventuallyWithT(in.t, func(c *assert.CollectT) {
		assert.Equal(c, state, in.Status()[0].State, in.output)
	}, patience, time.Millisecond)
}

// waitsBefore waits until the instance reports that it waits before a transaction, and returns the report.
func (in *instance) waitsBefore(id waltz.ID) (text string) {
	in.t.Helper()
	poll.EventuallyWithT(in.t, func(c *assert.CollectT) {
		status := in.Status()[0]
		require.Equal(c, applier.StateWaiting, status.State, in.output)
		require.Equal(c, id-1, status.HighWaterMark)
		require.ErrorIs(c, status.Err, applier.ErrOutdated)
		require.True(c, status.NeedsSomebody())
		text = status.Fault.Text
	}, patience, time.Millisecond)
	return text
}

// says waits for some log output.
func (in *instance) says(pattern string) {
	in.t.Helper()
	poll.EventuallyWithT(in.t, func(c *assert.CollectT) { assert.Regexp(c, pattern, in.output.String()) }, patience, time.Millisecond)
}

// stopsAt waits until a transaction has ended Run.
func (in *instance) stopsAt(id waltz.ID) {
	in.t.Helper()
	in.becomes(applier.StateStopped)
	var stopped *applier.TransactionError
	require.ErrorAs(in.t, <-in.ended, &stopped)
	require.Equal(in.t, id, stopped.ID)
	in.stop()
}
