package appliertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/waltz"
)

// Database is a kind of database to test. The tests write arguments as ?, and use SQL
// that all databases understand.
type Database[Tx, S any] struct {
	// New returns an empty database that exists until the end of the test. Many tests use it,
	// one after the other.
	New func(t *testing.T) Empty[Tx, S]
	// Exec and Count use the handle of handlers, and Read uses a snapshot. Count and
	// Read return one integer.
	Exec  func(ctx context.Context, tx Tx, query string, args ...any) error
	Count func(ctx context.Context, tx Tx, query string, args ...any) (int64, error)
	Read  func(ctx context.Context, s S, query string, args ...any) (int64, error)
	// Late means that Exec does not wait for the answer, so a later call returns the
	// error.
	Late bool
	// Snapshots is the number of connections that the database has for snapshots. Behind
	// a pooler, it is a number that leaves some of the pooler's connections free.
	Snapshots int
	// KeyTypes are the primary keys to test. Write does one operation with rows of a
	// table, in their order. It uses the functions that the database's package has
	// for many rows.
	KeyTypes []KeyType
	Write    func(ctx context.Context, tx Tx, t Table, o Operation, rows []Row) error
	// Again means that another test runs the suite on the same kind of database. So the
	// short form of this test runs only every fifth part of the suite.
	Again bool
}

// Empty is a database that has only the tables of Waltz.
type Empty[Tx, S any] struct {
	// Connect opens the database as another instance would. The applier closes it.
	Connect func() (driver.Database[Tx, S], error)
	// DB is a pool for the test itself. Exec and Count use it, with the tests' form
	// of SQL.
	DB    *sql.DB
	Exec  func(query string, args ...any) error
	Count func(query string, args ...any) (int64, error)
	// Clear drops all tables except those of Waltz, and removes all rows from those.
	Clear func() error
}

// patience limits how long a test waits for something that must happen.
const patience = 2 * time.Minute

// suite is one test on an empty database.
type suite[Tx, S any] struct {
	*testing.T
	Database[Tx, S]
	db  Empty[Tx, S]
	log *Log
}

// posting is the data of the tests' transactions: an amount for an account.
type posting struct {
	Account int64
	Amount  int64
	Note    string `json:",omitempty"`
}

var (
	posted  = waltz.Kind[posting]{Header: 10, Name: "posted", Codec: waltz.JSON[posting]()}
	closing = waltz.Kind[posting]{Header: 11, Name: "closing", Codec: waltz.JSON[posting]()}
)

// unhandled is a header for which the tests have no handler.
const unhandled waltz.Header = 99

const (
	accounts = 20
	entry    = "INSERT INTO entries (partition_number, id, account, amount, note) VALUES (?, ?, ?, ?, ?)"
	balance  = "UPDATE accounts SET balance = balance + ? WHERE id = ?"
)

// Run runs all tests on a database.
func Run[Tx, S any](t *testing.T, d Database[Tx, S]) {
	step := 1
	if d.Again {
		step = testrun.Size(5, 1, 1)
	}
	// To create a database takes longer than most of the tests. So they take turns with a few.
	free := make(chan Empty[Tx, S], runtime.GOMAXPROCS(0))
	for range cap(free) {
		free <- d.New(t)
	}
	for i, g := range guarantees[Tx, S]() {
		if i%step != 0 {
			continue
		}
		t.Run(g.name, func(t *testing.T) {
			t.Parallel()
			s := &suite[Tx, S]{T: t, Database: d, db: <-free, log: NewLog("log-1", 2)}
			t.Cleanup(func() {
				err := s.db.Clear()
				free <- s.db
				require.NoError(t, err)
			})
			s.exec("CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL)")
			s.exec("CREATE TABLE entries (partition_number int NOT NULL, id bigint NOT NULL, account bigint NOT NULL, amount bigint NOT NULL, note varchar(20) NOT NULL, PRIMARY KEY (partition_number, id), CHECK (amount <> 666))")
			var ids []int64
			for id := range int64(accounts) {
				ids = append(ids, id)
			}
			s.fill("accounts", 0, ids)
			g.prove(s)
		})
	}
}

// fill inserts rows with these IDs into a table. All have the same value.
func (s *suite[Tx, S]) fill(table string, value int, ids []int64) {
	s.Helper()
	rows := make([]string, len(ids))
	for i, id := range ids {
		rows[i] = fmt.Sprintf("(%d, %d)", id, value)
	}
	s.exec("INSERT INTO " + table + " VALUES " + strings.Join(rows, ", "))
}

type guarantee[Tx, S any] struct {
	name  string
	prove func(*suite[Tx, S])
}

func (s *suite[Tx, S]) exec(query string, args ...any) {
	s.Helper()
	require.NoError(s, s.db.Exec(query, args...))
}

func (s *suite[Tx, S]) count(query string, args ...any) int64 {
	s.Helper()
	n, err := s.db.Count(query, args...)
	require.NoError(s, err)
	return n
}

// post appends n postings to a partition.
func (s *suite[Tx, S]) post(p waltz.Partition, n int) waltz.ID {
	last := waltz.None
	for i := range n {
		last = s.append(p, posted, posting{Account: int64(i % accounts), Amount: int64(i%7 + 1)}, "")
	}
	return last
}

func (s *suite[Tx, S]) append(p waltz.Partition, k waltz.Kind[posting], v posting, key string) waltz.ID {
	s.Helper()
	tx := waltz.Transaction{Key: key}
	require.NoError(s, k.Put(&tx, v))
	return s.log.Append(p, tx)
}

// apply is the usual handler.
func (s *suite[Tx, S]) apply(ctx context.Context, tx Tx, r waltz.Record[posting]) error {
	if err := s.Exec(ctx, tx, entry, int(r.Partition), int64(r.ID), r.Value.Account, r.Value.Amount, r.Value.Note); err != nil {
		return err
	}
	return s.Exec(ctx, tx, balance, r.Value.Amount, r.Value.Account)
}

func (s *suite[Tx, S]) handlers() []applier.Handler[Tx] {
	return []applier.Handler[Tx]{applier.On(posted, s.apply)}
}

// options returns options with short pauses between retries.
func (s *suite[Tx, S]) options() applier.Options {
	return applier.Options{
		Name: "bank", SeededTables: []string{"accounts", "chains", "entries", "family"}, LeaseDuration: 300 * time.Millisecond,
		Logger:   slog.New(slog.DiscardHandler),
		Internal: viewtuning.Options{RetryMin: time.Millisecond, RetryMax: 20 * time.Millisecond},
	}
}

// instance is one applier of the test.
type instance[Tx, S any] struct {
	*applier.Applier[Tx, S]
	s      *suite[Tx, S]
	cancel context.CancelFunc
	ended  chan struct{}
	err    error // what Run has returned; valid after ended is closed
}

func (s *suite[Tx, S]) connect() driver.Database[Tx, S] {
	s.Helper()
	db, err := s.db.Connect()
	require.NoError(s, err)
	return db
}

func (s *suite[Tx, S]) open(o applier.Options, handlers ...applier.Handler[Tx]) *instance[Tx, S] {
	s.Helper()
	return s.openOn(s.connect(), o, handlers...)
}

func (s *suite[Tx, S]) openOn(db driver.Database[Tx, S], o applier.Options, handlers ...applier.Handler[Tx]) *instance[Tx, S] {
	s.Helper()
	if handlers == nil {
		handlers = s.handlers()
	}
	a, err := applier.Open(s.Context(), s.log, db, o, handlers...)
	require.NoError(s, err)
	i := &instance[Tx, S]{Applier: a, s: s}
	s.Cleanup(func() { require.NoError(s, a.Close()) })
	return i
}

// start runs the applier in the background.
func (i *instance[Tx, S]) start() *instance[Tx, S] {
	ctx, cancel := context.WithCancel(context.Background())
	i.cancel, i.ended = cancel, make(chan struct{})
	go func() {
		defer close(i.ended)
		i.err = i.Run(ctx)
	}()
	i.s.Cleanup(func() {
		cancel()
		<-i.ended
	})
	return i
}

// stop ends Run, which must return nil.
func (i *instance[Tx, S]) stop() {
	i.s.Helper()
	i.cancel()
	<-i.ended
	require.NoError(i.s, i.err)
}

// stopped waits until Run returns by itself. It returns Run's error.
func (i *instance[Tx, S]) stopped() error {
	i.s.Helper()
	select {
	case <-i.ended:
	case <-time.After(patience):
		require.FailNow(i.s, "the view did not stop", "%+v", i.Status())
	}
	require.Error(i.s, i.err)
	return i.err
}

// waitsBefore runs the applier until partition 0 waits for another release.
func (i *instance[Tx, S]) waitsBefore(id waltz.ID, reason string) {
	i.s.Helper()
	i.start()
	i.s.eventually("the view waits", func() bool { return i.Status()[0].State == applier.StateWaiting })

	text := i.Status()[0].Fault.Text
	require.Contains(i.s, text, fmt.Sprintf("waits before transaction %d ", id))
	require.Contains(i.s, text, reason)
	i.stop()
}

// reach waits until the view shows everything in the log.
func (i *instance[Tx, S]) reach() {
	i.s.Helper()
	for p := range i.s.log.Partitions() {
		end, err := i.s.log.HighWaterMark(i.s.Context(), waltz.Partition(p))
		require.NoError(i.s, err)
		i.wait(waltz.Partition(p), end)
	}
}

func (i *instance[Tx, S]) wait(p waltz.Partition, id waltz.ID) {
	i.s.Helper()
	ctx, cancel := context.WithTimeout(i.s.Context(), patience)
	defer cancel()
	require.NoError(i.s, i.WaitFor(ctx, p, id))
}

// awaitApplied waits until partition 0 has counted exactly n transactions. A waiter's own poll can
// see a commit before the worker has counted it.
func (i *instance[Tx, S]) awaitApplied(n uint64) {
	i.s.Helper()
	i.s.eventually("the transactions are counted", func() bool { return i.Status()[0].Applied >= n })
	require.Equal(i.s, n, i.Status()[0].Applied)
}

// mark reads a mark from the database.
func (s *suite[Tx, S]) mark(p waltz.Partition) waltz.ID {
	s.Helper()
	return waltz.ID(s.count("SELECT high_water_mark FROM waltz_high_water_marks WHERE name = 'bank' AND partition = ? ORDER BY version DESC LIMIT 1", int(p)))
}

// exact checks I7 in the database. In each partition, the entries must be those of
// exactly the transactions up to the mark, except for leftOut. The balances must be
// their sums.
func (s *suite[Tx, S]) exact(leftOut ...waltz.ID) {
	s.Helper()
	want := make(map[int64]int64)
	for p := range s.log.Partitions() {
		mark := s.mark(waltz.Partition(p))
		n, sum := s.expected(waltz.Partition(p), mark, leftOut, want)
		require.Equal(s, n, s.count("SELECT count(*) FROM entries WHERE partition_number = ?", p), "entries of partition %d at mark %d", p, mark)
		require.Equal(s, sum, s.count("SELECT coalesce(sum(id), 0) FROM entries WHERE partition_number = ?", p), "their IDs")
	}
	require.Equal(s, want, s.balances())
	open := s.count("SELECT count(*) FROM waltz_dead_letters WHERE state <> 'discarded'")
	require.Equal(s, open, s.count("SELECT coalesce(sum(open_letters), 0) FROM waltz_high_water_marks"), "open letters, as snapshots tell them")
}

// balances returns the accounts' balances, except those that are 0.
func (s *suite[Tx, S]) balances() map[int64]int64 {
	s.Helper()
	rows, err := s.db.DB.Query("SELECT id, balance FROM accounts WHERE balance <> 0")
	require.NoError(s, err)
	defer rows.Close()
	found := make(map[int64]int64)
	for rows.Next() {
		var id, balance int64
		require.NoError(s, rows.Scan(&id, &balance))
		found[id] = balance
	}
	require.NoError(s, rows.Err())
	return found
}

// expected is a simple model of a view. It adds the amounts to balances, and returns
// the number of entries that there should be and the sum of their IDs.
func (s *suite[Tx, S]) expected(p waltz.Partition, mark waltz.ID, leftOut []waltz.ID, balances map[int64]int64) (n, ids int64) {
	s.Helper()
	for _, c := range s.log.All(p)[:mark+1] {
		if c.Header != posted.Header || contains(leftOut, c.ID) {
			continue
		}
		r, err := posted.Decode(c)
		require.NoError(s, err)
		balances[r.Value.Account] += r.Value.Amount
		n++
		ids += int64(c.ID)
	}
	return n, ids
}

func contains(ids []waltz.ID, id waltz.ID) bool {
	for _, i := range ids {
		if i == id {
			return true
		}
	}
	return false
}

// eventually waits until a condition is met.
func (s *suite[Tx, S]) eventually(what string, met func() bool) {
	s.Helper()
	poll.Eventually(s, met, patience, 2*time.Millisecond, what)
}

// errTrouble is the error that the tests make a database return.
var errTrouble = errors.New("made by the test")

// faulty is a database that returns errors as a test wants.
type faulty[Tx, S any] struct {
	driver.Database[Tx, S]
	mu     sync.Mutex
	around func(step *driver.Step[Tx], apply func() error) error // nil: apply
	steps  []step
}

// step is a call of Apply.
type step struct {
	p            waltz.Partition
	old, new     waltz.ID
	transactions int
	err          error
}

func (f *faulty[Tx, S]) Apply(ctx context.Context, st *driver.Step[Tx]) error {
	f.mu.Lock()
	around := f.around
	f.mu.Unlock()
	apply := func() error { return f.Database.Apply(ctx, st) }
	if around == nil {
		around = func(_ *driver.Step[Tx], apply func() error) error { return apply() }
	}
	err := around(st, apply)
	f.mu.Lock()
	f.steps = append(f.steps, step{st.Partition, st.Old, st.New, st.Transactions, err})
	f.mu.Unlock()
	return err
}

func (f *faulty[Tx, S]) set(around func(*driver.Step[Tx], func() error) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.around = around
}

func (f *faulty[Tx, S]) done() []step {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]step{}, f.steps...)
}

func trouble(c applier.Class) error {
	return applier.WithClass(c, fmt.Errorf("%s: %w", c, errTrouble))
}
