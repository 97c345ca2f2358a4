package guards

import (
	"context"
	"database/sql"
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
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	os.Exit(servers.Run(m))
}

// patience limits the wait for something that must happen.
const patience = 30 * time.Second

// charge is the value of all kinds. The view keeps a row for each charged one, and each fined one.
type charge struct {
	Card    int64
	Dollars int64
	Note    string
}

var (
	charged = waltz.NewKind[charge]("charged")
	fined   = waltz.NewKind[charge]("fined")
	noted   = waltz.NewKind[charge]("noted") // its handler writes the table notes
)

const (
	card waltz.LockName = "card"

	createCharges = `CREATE TABLE charges (card BIGINT NOT NULL, dollars BIGINT NOT NULL, note VARCHAR(10) NOT NULL)`
	debtOfCard    = `SELECT coalesce(sum(dollars), 0) FROM charges WHERE card = ?`
)

// site is a log, and the database of a view.
type site struct {
	t        *testing.T
	system   string
	db       string
	client   *waltz.Client
	log      *waltztest.Log
	failures *failures // of a log in memory

	handlers []applier.Handler[any] // beside those of all sites
}

// failures collects what a log of package waltztest reports.
type failures struct {
	testing.TB
	mu   sync.Mutex
	text string
}

func (f *failures) Errorf(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.text += fmt.Sprintf(format, args...)
}

func (f *failures) take() (text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	text, f.text = f.text, ""
	return text
}

// newSite returns a site whose log is in memory. The test fails if that log reports anything that it has not taken.
func newSite(t *testing.T, system string, partitions int) *site {
	s := &site{t: t, system: system, failures: &failures{TB: t}}
	t.Cleanup(func() { assert.Empty(t, s.failures.take()) })
	s.log = waltztest.New(s.failures, partitions)
	s.client = s.log.Client()
	switch system {
	case "postgresql":
		s.db = servers.PostgreSQL(t).NewDatabase(t)
	case "mariadb":
		s.db = servers.MariaDB(t).NewDatabase(t)
	default:
		s.db = "sqlite://" + filepath.Join(t.TempDir(), "view.db")
	}
	s.exec(createCharges)
	return s
}

// inProduction gives the site a log that is not one for tests.
func (s *site) inProduction() *site {
	client, err := waltz.Dial(s.t.Context(), fmt.Sprintf("file://%s?partitions=%d", s.t.TempDir(), s.client.Partitions()), waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { assert.NoError(s.t, client.Close()) })
	s.client = client
	return s
}

func onSystems(t *testing.T, systems []string, test func(t *testing.T, s *site)) {
	t.Parallel()
	for _, system := range systems {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			test(t, newSite(t, system, 1))
		})
	}
}

func (s *site) exec(statements ...string) {
	s.t.Helper()
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.db, statements...))
}

// append commits a transaction as another program would.
func (s *site) append(kind waltz.Kind[charge], key string, c charge, locks ...waltz.Lock) waltz.ID {
	s.t.Helper()
	tx := waltz.Transaction{Key: key, Locks: locks}
	require.NoError(s.t, kind.Put(&tx, c))
	id, err := s.client.Append(s.t.Context(), 0, tx)
	require.NoError(s.t, err)
	return id
}

func (s *site) end() waltz.ID {
	end, err := s.client.HighWaterMark(s.t.Context(), 0)
	require.NoError(s.t, err)
	return end
}

// query returns the number that a query gives, or 0 if it has no row.
type query func(ctx context.Context, text string, args ...any) (int64, error)

// execute is a transaction context on any database.
type execute func(ctx context.Context, q query, b *txcontext.Builder) error

// work is a txcontext.Work on any database.
type work struct {
	partition waltz.Partition
	key       string
	request   any
	execute   execute
	hasty     bool // it does not wait for the tables
}

// instance is a running program.
type instance struct {
	t       *testing.T
	run     func(work) (txcontext.Result, error)
	waitFor func(context.Context, waltz.Partition, waltz.ID) error
	discard func(context.Context, waltz.Partition, waltz.ID, string) (bool, error)
	stop    func()
	ended   chan error
}

func (s *site) open(o applier.Options) (*instance, error) {
	switch s.system {
	case "postgresql":
		exec := func(ctx context.Context, tx *postgres.Tx, text string, args ...any) error {
			_, err := tx.Exec(ctx, sqldialect.PostgreSQL.Placeholders(text), args...)
			return err
		}
		return open(s, o, postgres.Open, exec, func(ctx context.Context, view *postgres.Snapshot, text string, args ...any) row {
			return view.QueryRow(ctx, sqldialect.PostgreSQL.Placeholders(text), args...)
		})
	case "mariadb":
		return open(s, o, mysql.Open, execStandard, queryStandard)
	}
	return open(s, o, sqlite.Open, execStandard, queryStandard)
}

type row interface{ Scan(...any) error }

type standard interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

func execStandard[Tx standard](ctx context.Context, tx Tx, text string, args ...any) error {
	_, err := tx.ExecContext(ctx, text, args...)
	return err
}

func queryStandard[S standard](ctx context.Context, view S, text string, args ...any) row {
	return view.QueryRowContext(ctx, text, args...)
}

func open[Tx, S any](s *site, o applier.Options,
	openView func(context.Context, *waltz.Client, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error),
	exec func(context.Context, Tx, string, ...any) error, queryRow func(context.Context, S, string, ...any) row,
) (*instance, error) {
	insert := func(ctx context.Context, tx Tx, r waltz.Record[charge]) error {
		return exec(ctx, tx, `INSERT INTO charges VALUES (?, ?, ?)`, r.Value.Card, r.Value.Dollars, r.Value.Note)
	}
	note := func(ctx context.Context, tx Tx, r waltz.Record[charge]) error {
		return exec(ctx, tx, `INSERT INTO notes VALUES (?)`, r.Value.Note)
	}
	if o.Name == "" {
		o.Name = "cards"
	}
	o.Logger = slog.New(slog.DiscardHandler)
	o.Internal.LettersEvery = 10 * time.Millisecond
	handlers := []applier.Handler[Tx]{applier.On(charged, insert), applier.On(fined, insert), applier.On(noted, note)}
	for _, h := range s.handlers {
		handlers = append(handlers, applier.Handler[Tx](h))
	}
	view, err := openView(s.t.Context(), s.client, s.db, o, handlers...)
	if err != nil {
		return nil, err
	}
	runner, err := txcontext.NewRunner(s.client, view, txcontext.Options{})
	require.NoError(s.t, err)

	in := &instance{t: s.t, waitFor: view.WaitFor, discard: view.Discard, ended: make(chan error, 1)}
	in.stop = func() { assert.NoError(s.t, view.Close()) }
	s.t.Cleanup(in.stop)
	go func() { in.ended <- view.Run(context.Background()) }()
	in.run = func(w work) (txcontext.Result, error) {
		ctx, cancel := context.WithTimeout(s.t.Context(), patience)
		defer cancel()
		execute := func(ctx context.Context, view S, b *txcontext.Builder) error {
			return w.execute(ctx, func(ctx context.Context, text string, args ...any) (n int64, err error) {
				if err = queryRow(ctx, view, text, args...).Scan(&n); err != nil && strings.Contains(err.Error(), "no rows") {
					return 0, nil
				}
				return n, err
			}, b)
		}
		options := []txcontext.Option{txcontext.WaitApplied()}
		if w.hasty {
			options = nil
		}
		return runner.Run(ctx, txcontext.Work[S]{Partition: w.partition, Key: w.key, Request: w.request, Execute: execute}, options...)
	}
	return in, nil
}

func (s *site) start(o applier.Options) *instance {
	s.t.Helper()
	in, err := s.open(o)
	require.NoError(s.t, err)
	return in
}

func (in *instance) try(e execute) error {
	_, err := in.run(work{execute: e})
	return err
}

func (in *instance) commit(e execute) {
	in.t.Helper()
	require.NoError(in.t, in.try(e))
}

func (in *instance) reaches(id waltz.ID) *instance {
	in.t.Helper()
	ctx, cancel := context.WithTimeout(in.t.Context(), patience)
	defer cancel()
	require.NoError(in.t, in.waitFor(ctx, 0, id))
	return in
}

// charging reads the card's debt, and takes some locks for write.
func charging(c charge, locks ...waltz.LockID) execute {
	return func(ctx context.Context, q query, b *txcontext.Builder) error {
		if _, err := q(ctx, debtOfCard, c.Card); err != nil {
			return err
		}
		b.Write(locks...)
		return charged.Put(b, c)
	}
}

// putting reads nothing, and takes some locks for append.
func putting(kind waltz.Kind[charge], c charge, locks ...waltz.LockID) execute {
	return func(_ context.Context, _ query, b *txcontext.Builder) error {
		b.Append(locks...)
		return kind.Put(b, c)
	}
}

var seven = charge{Card: 7, Dollars: 10}
