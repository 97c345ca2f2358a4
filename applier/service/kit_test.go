package service_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// site is a log and a database, with the options of a service on them.
type site struct {
	service.Options
	t       *testing.T
	log     *waltztest.Log
	system  string
	address string

	partitions int
}

// onSQLite returns an empty site.
func onSQLite(t *testing.T, partitions int) site { return newSite(t, "sqlite", partitions) }

func newSite(t *testing.T, system string, partitions int) site {
	s := site{t: t, log: waltztest.New(t, partitions), system: system, partitions: partitions}
	s.Options = service.Options{Name: "test", Log: waltztest.Address, Schemes: []waltz.Scheme{s.log.Scheme()}}
	return s.emptied()
}

// onEachSystem runs a test on a site for each kind of database.
func onEachSystem(t *testing.T, partitions int, test func(t *testing.T, s site)) {
	onSystems(t, dbtest.Systems(), partitions, test)
}

// onAnySystem is like onEachSystem, but its short form has only one kind of database.
func onAnySystem(t *testing.T, partitions int, test func(t *testing.T, s site)) {
	onSystems(t, dbtest.AnySystem(t), partitions, test)
}

func onSystems(t *testing.T, systems []string, partitions int, test func(t *testing.T, s site)) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	for _, system := range systems {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			test(t, newSite(t, system, partitions))
		})
	}
}

// emptied returns the site with the same log and a new database.
func (s site) emptied() site {
	switch s.system {
	case "sqlite":
		s.address = "sqlite://" + filepath.Join(s.t.TempDir(), "test.db")
		s.Database = sqlite.At(s.address)
	case "postgresql":
		s.address = servers.PostgreSQL(s.t).NewDatabase(s.t)
		s.Database = postgres.At(s.address)
	default:
		s.address = servers.MariaDB(s.t).NewDatabase(s.t)
		s.Database = mysql.At(s.address)
	}
	return s
}

func (s site) with(change func(*service.Options)) site {
	change(&s.Options)
	return s
}

func (s site) named(name string) site { return s.with(func(o *service.Options) { o.Name = name }) }
func (s site) version(n int) site     { return s.with(func(o *service.Options) { o.Version = n }) }

func (s site) tables(statements ...string) site {
	return s.with(func(o *service.Options) { o.Tables = statements })
}

// sql returns the result of a query on a connection that the service knows nothing of.
func (s site) sql(query string) (all []string) {
	require.NoError(s.t, sqldb.With(s.address, func(db *sql.DB) (err error) {
		rows, err := db.QueryContext(s.t.Context(), query)
		if err == nil {
			columns, _ := rows.Columns()
			all, err = linesOf(rows, len(columns))
		}
		return err
	}))
	return all
}

func linesOf(rows service.Rows, columns int) (all []string, _ error) {
	defer rows.Close()
	for rows.Next() {
		cells, to, texts := make([]sql.NullString, columns), make([]any, columns), make([]string, columns)
		for i := range cells {
			to[i] = &cells[i]
		}
		if err := rows.Scan(to...); err != nil {
			return nil, err
		}
		for i, c := range cells {
			if texts[i] = c.String; !c.Valid {
				texts[i] = "NULL"
			}
		}
		all = append(all, strings.Join(texts, "|"))
	}
	return all, rows.Err()
}

// running is an instance.
type running struct {
	*service.Service
	t     *testing.T
	stop  func() error
	ended chan struct{}
	err   error // of Run
	said  warningLog
}

func (r *running) logged() string { return r.said.String() }

// try starts an instance, which runs until it stops or the test ends.
func (s site) try(events ...service.Event) (_ *running, err error) {
	r := &running{t: s.t, ended: make(chan struct{})}
	s.Logger = slog.New(slog.NewTextHandler(&r.said, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if r.Service, err = service.Open(s.t.Context(), s.Options, events...); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(r.ended)
		r.err = r.Run(ctx)
	}()
	r.stop = func() error {
		cancel()
		<-r.ended
		return r.err
	}
	s.t.Cleanup(func() { _ = r.stop() })
	return r, nil
}

func (s site) start(events ...service.Event) *running {
	s.t.Helper()
	r, err := s.try(events...)
	require.NoError(s.t, err)
	return r
}

func (s site) refuses(want string, events ...service.Event) {
	s.t.Helper()
	_, err := s.try(events...)
	require.ErrorContains(s.t, err, want)
}

// after commits transactions with an instance of its own.
func (s site) after(events []service.Event, values ...any) {
	s.t.Helper()
	r := s.start(events...)
	r.put(values...)
	require.NoError(s.t, r.stop())
}

// waitMax ends a test that would hang.
const waitMax = time.Minute

// ends returns the error with which the instance stops by itself.
func (r *running) ends() error {
	r.t.Helper()
	select {
	case <-r.ended:
	case <-time.After(waitMax):
		r.t.Fatal("the instance goes on")
	}
	return r.err
}

func (r *running) do(decide func(*service.Decision) error) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), waitMax)
	defer cancel()
	_, err := r.Decide(ctx, "", decide)
	return err
}

func (r *running) tryPut(value any) error {
	return r.do(func(d *service.Decision) error { return d.Put(value) })
}

// put commits transactions, and waits for the tables.
func (r *running) put(values ...any) {
	r.t.Helper()
	for _, v := range values {
		require.NoError(r.t, r.tryPut(v))
	}
	require.NoError(r.t, r.CatchUp(r.t.Context()))
}

// rows returns the result of a query on the tables of this instance's version.
func (r *running) rows(columns int, query string) (all []string) {
	r.t.Helper()
	require.NoError(r.t, r.Read(r.t.Context(), func(ctx context.Context, v service.View) error {
		rows, err := v.Query(ctx, query)
		if err == nil {
			all, err = linesOf(rows, columns)
		}
		return err
	}))
	return all
}

var errNo = service.Decline(errors.New("no"))

func putIf(d *service.Decision, ok bool, value any) error {
	if !ok {
		return errNo
	}
	return d.Put(value)
}

// rowOf returns a row, or a zero one. After an error, the decision fails anyway.
func rowOf[K comparable, R any](d *service.Decision, t *service.Table[K, R], key K) R {
	row, _, _ := t.Find(d, key)
	return row
}

// race makes n decisions at once, in turn on some instances, and returns how many have committed. All others must decline.
func race(t *testing.T, instances []*running, n int, decide func(d *service.Decision, i int) error) (committed int) {
	t.Helper()
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			errs[i] = instances[i%len(instances)].do(func(d *service.Decision) error { return decide(d, i) })
		})
	}
	all.Wait()
	for _, err := range errs {
		if err == nil {
			committed++
		} else {
			require.Equal(t, service.CodeDeclined, instances[0].CodeOf(err), "%v", err)
		}
	}
	require.NoError(t, instances[0].CatchUp(t.Context()))
	return committed
}

// send sends a request, and returns its status and its body. headers has names and values.
func send(h http.Handler, route, body string, headers ...string) string {
	method, path, _ := strings.Cut(route, " ")
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	h.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String()))
}

// raw appends a transaction as a program without this package would.
func (s site) raw(p waltz.Partition, kind, data string, locks ...waltz.LockID) {
	tx := waltz.Transaction{Header: waltz.NewKind[any](kind).Header, Data: []byte(data)}
	for _, l := range locks {
		tx.Locks = append(tx.Locks, l.Append())
	}
	s.log.Append(p, tx)
}

// The bank of many tests.
type (
	wallet struct{ Balance int32 }
	funded struct {
		Wallet string
		Amount int32
	}
	sent struct {
		From, To string
		Amount   int32
	}
)

var (
	wallets  = service.NewTable[string, wallet]("wallets")
	onFunded = service.Apply("funded", func(w *service.Writes, f funded) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
	}, wallets)
	onSent = service.Apply("sent", func(w *service.Writes, s sent) {
		wallets.Update(w, s.From, func(r *wallet) { r.Balance -= s.Amount })
		wallets.Update(w, s.To, func(r *wallet) { r.Balance += s.Amount })
	}, wallets)
	bank = []service.Event{onFunded, onSent}
)

func sending(s sent) func(*service.Decision) error {
	return func(d *service.Decision) error { return putIf(d, rowOf(d, wallets, s.From).Balance >= s.Amount, s) }
}

const allWallets = `SELECT id, balance FROM wallets ORDER BY id`
