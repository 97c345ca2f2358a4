package service_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

type (
	delivery struct {
		Item     string
		Quantity int64
	}
	order struct {
		Item     string
		Quantity int64
		Customer string
	}
)

var errSoldOut = errors.New("not enough in stock")

// shop is the tests' service. On MySQL, the placeholders are question marks.
type shop struct {
	*service.Service
	items *service.Entity[string, int64]
}

const createItems = `CREATE TABLE items (item VARCHAR(50) PRIMARY KEY, quantity BIGINT NOT NULL CHECK (quantity >= 0))`

func places(query string, d service.Database) string {
	if anydb.Of(d).Dialect == sqldialect.MySQL {
		return strings.NewReplacer("$1", "?", "$2", "?").Replace(query)
	}
	return query
}

// open opens an instance, and applies the log until the test ends.
func open(t *testing.T, log *waltztest.Log, d service.Database, tables ...string) shop {
	t.Helper()
	if len(tables) == 0 {
		tables = []string{createItems}
	}
	update, insert := places(`UPDATE items SET quantity = quantity + $1 WHERE item = $2`, d), places(`INSERT INTO items (quantity, item) VALUES ($1, $2)`, d)
	items := service.NewEntity("item", func(ctx context.Context, v service.View, item string) (n int64, err error) {
		err = v.QueryRow(ctx, places(`SELECT quantity FROM items WHERE item = $1`, d), item).Scan(&n)
		return n, err
	})
	s, err := service.Open(t.Context(), options(log, d, tables...),
		service.On("received", func(ctx context.Context, tx service.Tx, v delivery) error {
			var known int
			err := tx.QueryRow(ctx, places(`SELECT count(*) FROM items WHERE item = $1`, d), v.Item).Scan(&known)
			if err != nil {
				return err
			}
			if known == 0 {
				return tx.Exec(ctx, insert, v.Quantity, v.Item)
			}
			return tx.Exec(ctx, update, v.Quantity, v.Item)
		}, service.Changes(items, func(v delivery) string { return v.Item })),
		service.On("ordered", func(ctx context.Context, tx service.Tx, v order) error {
			return tx.Exec(ctx, update, -v.Quantity, v.Item)
		}, service.Changes(items, func(v order) string { return v.Item })))
	require.NoError(t, err)
	run(t, s)
	return shop{s, items}
}

func options(log *waltztest.Log, d service.Database, tables ...string) service.Options {
	return service.Options{
		Name: "shop", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()}, Database: d, Tables: tables,
		Policy: applier.PolicyQuarantineKey, Logger: slog.New(slog.DiscardHandler),
	}
}

func (s shop) receive(ctx context.Context, v delivery) (txcontext.Result, error) {
	return s.Decide(ctx, "", func(d *service.Decision) error { return d.Put(v) })
}

func (s shop) order(d *service.Decision, v order) error {
	quantity, err := s.items.Read(d, v.Item)
	if err != nil {
		return err
	}
	if quantity < v.Quantity {
		return service.Decline(errSoldOut)
	}
	return d.Put(v)
}

func file(t *testing.T) service.Database { return sqlite.At(filepath.Join(t.TempDir(), "shop.db")) }

// databases returns functions that make an empty database of each kind.
func databases() map[string]func(*testing.T) service.Database {
	return map[string]func(*testing.T) service.Database{
		"sqlite":     file,
		"postgresql": func(t *testing.T) service.Database { return postgres.At(servers.PostgreSQL(t).NewDatabase(t)) },
		"mariadb":    func(t *testing.T) service.Database { return mysql.At(servers.MariaDB(t).NewDatabase(t)) },
	}
}

// Two instances sell the last three pieces to twenty customers, on each database.
func TestNothingIsSoldTwice(t *testing.T) {
	for name, d := range databases() {
		t.Run(name, func(t *testing.T) {
			log, d := waltztest.New(t, 4), d(t)
			instances := []shop{open(t, log, d), open(t, log, d)}
			_, err := instances[0].receive(t.Context(), delivery{"lamp", 3})
			require.NoError(t, err)
			var customers sync.WaitGroup
			var sold, soldOut atomic.Int32
			for n := range 20 {
				customers.Go(func() {
					s := instances[n%2]
					_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return s.order(d, order{"lamp", 1, "ada"}) })
					switch {
					case err == nil:
						sold.Add(1)
					case errors.Is(err, errSoldOut):
						soldOut.Add(1)
					default:
						t.Error(err)
					}
				})
			}
			customers.Wait()
			require.EqualValues(t, 3, sold.Load())
			require.EqualValues(t, 17, soldOut.Load())
			for _, s := range instances {
				left, err := s.items.Get(t.Context(), s.Service, "lamp")
				require.NoError(t, err)
				require.Zero(t, left)
			}
		})
	}
}

// Two instances move money between few accounts, with and without memory, and with and without a rule
// for the new values. No account goes below zero, and no money is lost.
func TestDecisionsOnHotEntities(t *testing.T) {
	type transfer struct {
		From, To int
		Amount   int64
	}
	const accounts, opening = 5, 20
	from, to := func(v transfer) int { return v.From }, func(v transfer) int { return v.To }
	for name, c := range map[string]struct {
		memoryMax int
		updates   bool
	}{"tables": {-1, false}, "memory": {0, false}, "little memory": {200, true}, "updates": {0, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log, d := waltztest.New(t, 1), file(t)
			balances := service.NewEntity("account", func(ctx context.Context, v service.View, account int) (n int64, err error) {
				err = v.QueryRow(ctx, `SELECT balance FROM accounts WHERE account = $1`, account).Scan(&n)
				return n, err
			})
			changes := []service.Change[transfer]{service.Changes(balances, from), service.Changes(balances, to)}
			if c.updates {
				changes = []service.Change[transfer]{
					service.Updates(balances, from, func(old int64, v transfer) int64 { return old - v.Amount }),
					service.Updates(balances, to, func(old int64, v transfer) int64 { return old + v.Amount }),
				}
			}
			o := options(log, d, `CREATE TABLE accounts (account INTEGER PRIMARY KEY, balance BIGINT NOT NULL CHECK (balance >= 0))`,
				`INSERT INTO accounts VALUES (0, 20), (1, 20), (2, 20), (3, 20), (4, 20)`)
			o.MemoryMax = c.memoryMax
			var instances []*service.Service
			for range 2 {
				s, err := service.Open(t.Context(), o, service.On("moved", func(ctx context.Context, tx service.Tx, v transfer) error {
					if err := tx.Exec(ctx, `UPDATE accounts SET balance = balance - $1 WHERE account = $2`, v.Amount, v.From); err != nil {
						return err
					}
					return tx.Exec(ctx, `UPDATE accounts SET balance = balance + $1 WHERE account = $2`, v.Amount, v.To)
				}, changes...))
				require.NoError(t, err)
				run(t, s)
				instances = append(instances, s)
			}
			var callers errgroup.Group
			var declined atomic.Int32
			for n := range 8 {
				callers.Go(func() error {
					for i := range 20 {
						v := transfer{(n + i) % accounts, (n + 3*i + 1) % accounts, int64(1 + (n*i)%15)}
						if v.From == v.To {
							continue
						}
						_, err := instances[n%2].Decide(t.Context(), "", func(d *service.Decision) error {
							balance, err := balances.Read(d, v.From)
							if err == nil && balance < v.Amount {
								return service.Decline(errSoldOut)
							}
							return cmp.Or(err, d.Put(v))
						})
						if errors.Is(err, errSoldOut) {
							declined.Add(1)
						} else if err != nil {
							return err
						}
					}
					return nil
				})
			}
			require.NoError(t, callers.Wait())
			require.Positive(t, declined.Load())
			sum := int64(0)
			for account := range accounts {
				balance, err := balances.Get(t.Context(), instances[account%2], account)
				require.NoError(t, err)
				sum += balance
			}
			require.EqualValues(t, accounts*opening, sum)
		})
	}
}

// run applies the log until the test ends.
func run(t *testing.T, s *service.Service) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		require.NoError(t, <-ended)
		require.NoError(t, s.Close())
	})
}

// A transaction can't be applied. Decisions on its item are refused, and other items are sold.
func TestDeadLetter(t *testing.T) {
	log, d := waltztest.New(t, 1), file(t)
	s := open(t, log, d)
	for _, item := range []string{"lamp", "sofa"} {
		_, err := s.receive(t.Context(), delivery{item, 3})
		require.NoError(t, err)
	}
	buy := func(item string) error {
		_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return s.order(d, order{item, 1, "ada"}) })
		return err
	}
	require.NoError(t, buy("lamp"))
	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(order{"lamp", 100, "somebody who does not look"}) })
	require.NoError(t, err)
	poll.Eventually(t, func() bool {
		_, incomplete := errors.AsType[*txcontext.IncompleteError](buy("lamp"))
		return incomplete
	}, time.Minute, time.Millisecond)
	require.NoError(t, buy("sofa"))
	left, err := s.items.Get(t.Context(), s.Service, "sofa")
	require.NoError(t, err)
	require.EqualValues(t, 2, left)
	_, err = s.items.Get(t.Context(), s.Service, "lamp")
	require.ErrorAs(t, err, new(*txcontext.IncompleteError))
}

// Another program has forgotten a lock. The service says so.
func TestMissingLockIsReported(t *testing.T) {
	log, said := waltztest.New(t, 1), make(chan string, 1)
	o := options(log, file(t), createItems)
	o.Logger = slog.New(slog.NewTextHandler(errorLines(said), &slog.HandlerOptions{Level: slog.LevelError}))
	items := service.NewEntity("item", func(context.Context, service.View, string) (int64, error) { return 0, nil })
	s, err := service.Open(t.Context(), o, service.On("ordered", none[order], service.Changes(items, func(v order) string { return v.Item })))
	require.NoError(t, err)
	run(t, s)
	_, err = s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(order{"lamp", 1, "ada"}) }) // the memory has begun
	require.NoError(t, err)
	var tx waltz.Transaction
	require.NoError(t, waltz.NewKind[order]("ordered").Put(&tx, order{"sofa", 1, "bob"}))
	_, err = s.Log().Append(t.Context(), 0, tx)
	require.NoError(t, err)
	require.Regexp(t, `a transaction has changed an entity without taking its lock.*entity="item sofa".*transaction_id=1 .*kind=ordered`, <-said)
}

// A developer has forgotten that orders change the item. The service says so soon after the first order,
// although it has many other values.
func TestForgottenChangeIsReported(t *testing.T) {
	said := make(chan string, 1)
	o := options(waltztest.New(t, 1), file(t), createItems)
	o.NoRehearsals = true // they would refuse the order
	o.Logger = slog.New(slog.NewTextHandler(errorLines(said), &slog.HandlerOptions{Level: slog.LevelError}))
	items := service.NewEntity("item", func(ctx context.Context, v service.View, item string) (n int64, err error) {
		err = v.QueryRow(ctx, `SELECT quantity FROM items WHERE item = $1`, item).Scan(&n)
		return n, err
	})
	s, err := service.Open(t.Context(), o, service.On("ordered", insertOrder, service.ChangesNothing[order]()))
	require.NoError(t, err)
	run(t, s)
	_, err = s.Decide(t.Context(), "", func(d *service.Decision) error {
		for n := range 200 {
			_, _ = items.Read(d, fmt.Sprint(n)) // Put returns the error
		}
		return d.Put(order{"199", 1, "ada"})
	})
	require.NoError(t, err)
	select {
	case line := <-said:
		require.Contains(t, line, `entity="item 199" in_memory=0 in_tables=1`)
	case <-time.After(20 * time.Second):
		t.Fatal("nothing was reported")
	}
}

func insertOrder(ctx context.Context, tx service.Tx, v order) error {
	return tx.Exec(ctx, `INSERT INTO items (item, quantity) VALUES ($1, $2)`, v.Item, v.Quantity)
}

// An apply function fails. The error says what to do, and that helps.
func TestApplyFails(t *testing.T) {
	log := waltztest.New(t, 1)
	var tx waltz.Transaction
	require.NoError(t, waltz.NewKind[order]("ordered").Put(&tx, order{"lamp", -1, "ada"}))
	log.Append(0, tx)
	o := options(log, file(t), createItems)
	o.Policy = applier.PolicyStop
	s, err := service.Open(t.Context(), o, service.On("ordered", insertOrder, service.ChangesNothing[order]()))
	require.NoError(t, err)
	require.ErrorContains(t, s.Run(t.Context()), `change the apply function of "ordered"`)
	s, err = service.Open(t.Context(), o, nothing[order]("ordered"))
	require.NoError(t, err)
	run(t, s)
	require.NoError(t, s.CatchUp(t.Context()))
}

type errorLines chan string

func (l errorLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// Transactions that only change an entity never wait for each other, also if the view is behind.
func TestAppendNeverConflicts(t *testing.T) {
	log := waltztest.New(t, 1)
	s := open(t, log, file(t))
	log.SuspendFeed()
	for range 5 {
		res, err := s.receive(t.Context(), delivery{"lamp", 1})
		require.NoError(t, err)
		require.Equal(t, 1, res.Attempts)
	}
	log.ResumeFeed()
	quantity, err := s.items.Get(t.Context(), s.Service, "lamp")
	require.NoError(t, err)
	require.EqualValues(t, 5, quantity)
}

// An entity chooses the partition. So a transaction can't use two entities of different partitions.
func TestPartitions(t *testing.T) {
	log := waltztest.New(t, 4)
	s := open(t, log, file(t))
	used := map[waltz.Partition]string{}
	for n := 0; len(used) < 2; n++ {
		item := fmt.Sprint("item-", n)
		res, err := s.receive(t.Context(), delivery{item, 1})
		require.NoError(t, err)
		require.Equal(t, s.Log().PartitionFor("item:"+item), res.Partition)
		used[res.Partition] = item
	}
	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error {
		for _, item := range used {
			_, _ = s.items.Read(d, item) // the mistake is found although the error is lost
		}
		return service.Decline(errSoldOut)
	})
	require.ErrorContains(t, err, "a transaction can only use entities of one partition")
	require.Equal(t, txcontext.NotDone, txcontext.OutcomeOf(err))

	_, err = s.Decide(t.Context(), "", func(d *service.Decision) error { return service.Decline(errSoldOut) })
	require.ErrorIs(t, err, errSoldOut, "without an entity")
}

// row is a key that looks different in messages.
type row int

func (r row) String() string { return string(rune('A' + r)) }

// Two services may use different Go types for the key of an entity. The partition is the same.
func TestPartitionOfAKeyWithAName(t *testing.T) {
	log := waltztest.New(t, 16)
	rows := service.NewEntity("row", func(context.Context, service.View, row) (int64, error) { return 0, nil })
	s, err := service.Open(t.Context(), options(log, file(t)), service.On("ordered", none[order], service.Changes(rows, func(v order) row { return row(v.Quantity) })))
	require.NoError(t, err)
	run(t, s)
	for n := range 5 {
		res, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(order{Quantity: int64(n)}) })
		require.NoError(t, err)
		require.Equal(t, s.Log().PartitionFor(fmt.Sprint("row:", n)), res.Partition)
	}
}

func TestHTTP(t *testing.T) { synctest.Test(t, testHTTP) }

func testHTTP(t *testing.T) {
	log := waltztest.New(t, 1)
	s := open(t, log, file(t))
	mux := http.NewServeMux()
	mux.Handle("POST /orders", service.Handle(s.Service, s.order))
	_, err := s.receive(t.Context(), delivery{"lamp", 2})
	require.NoError(t, err)
	call := func(ctx context.Context, key, body string) (int, string) {
		r := httptest.NewRequestWithContext(ctx, "POST", "/orders", strings.NewReader(body))
		r.Header.Set("Idempotency-Key", key)
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		text, err := io.ReadAll(w.Body)
		require.NoError(t, err)
		return w.Code, strings.TrimSpace(string(text))
	}
	for _, c := range []struct {
		key, body string
		status    int
		answer    string
	}{
		{"a", `{"Item":"lamp","Quantity":2}`, 200, `{"partition":0,"id":1}`},
		{"a", `{"Item":"lamp","Quantity":2}`, 200, `{"partition":0,"id":1,"already_done":true}`},
		{"a", `{"Quantity": 2, "Item": "lamp"}`, 200, `{"partition":0,"id":1,"already_done":true}`},
		{"a", `{"Item":"lamp","Quantity":1}`, 422, `{"error":"this Idempotency-Key was used for a request with another body"}`},
		{"", `{"Item":"lamp","Quantity":1}`, 409, `{"error":"not enough in stock"}`},
		{"", `{"Item":1}`, 400, `{"error":"the body is not the JSON that is expected here: json: cannot unmarshal number into Go struct field order.Item of type string"}`},
		{"", `{"Item":"a\u0000"}`, 400, `{"error":"the body is not the JSON that is expected here: a text has the character U+0000"}`},
		{"", `{"Item":"a\\u0000"}`, 200, `{"partition":0,"id":2}`},
		{strings.Repeat("a", 300), `{}`, 400, `{"error":"Idempotency-Key is too long by 63 bytes"}`},
	} {
		status, answer := call(t.Context(), c.key, c.body)
		require.Equal(t, c.answer, answer)
		require.Equal(t, c.status, status)
	}
	_, err = s.receive(t.Context(), delivery{"lamp", 2})
	require.NoError(t, err)
	log.Delay(time.Minute)
	hurry, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	status, answer := call(hurry, "b", `{"Item":"lamp","Quantity":1}`)
	require.Equal(t, http.StatusServiceUnavailable, status)
	require.Contains(t, answer, "it is not known whether this was done")
	log.Delay(0)

	for _, err := range []error{memory.ErrEnded, context.DeadlineExceeded} { // a value could not be read
		w := httptest.NewRecorder()
		s.Answer(w, nil, fmt.Errorf("read item lamp: %w", err))
		require.Equal(t, http.StatusServiceUnavailable, w.Code)
	}

	ready := func() int {
		w := httptest.NewRecorder()
		s.Ready(w, nil)
		return w.Code
	}
	require.Eventually(t, func() bool { return ready() == http.StatusOK }, time.Minute, time.Millisecond)
	require.NoError(t, s.Close())
	require.Equal(t, http.StatusServiceUnavailable, ready())
}

// An instance with new tables is not ready before they have everything, however short the log is.
func TestNotReadyWhileTablesAreRebuilt(t *testing.T) {
	log := waltztest.New(t, 1)
	_, err := open(t, log, file(t)).receive(t.Context(), delivery{"lamp", 2})
	require.NoError(t, err)
	log.SuspendFeed()
	s := open(t, log, file(t))
	ready := func() bool {
		w := httptest.NewRecorder()
		s.Ready(w, nil)
		return w.Code == http.StatusOK
	}
	require.Eventually(t, func() bool { return s.Status()[0].State == applier.StateApplying }, time.Minute, time.Millisecond)
	require.False(t, ready())
	log.ResumeFeed()
	poll.Eventually(t, ready, time.Minute, time.Millisecond)
}

func TestTablesChange(t *testing.T) {
	log, d := waltztest.New(t, 1), file(t)
	s := open(t, log, d)
	open(t, log, d, createItems, `CREATE INDEX items_quantity ON items (quantity)`)
	_, err := s.receive(t.Context(), delivery{"lamp", 2})
	require.NoError(t, err)
	require.NoError(t, s.CatchUp(t.Context())) // a kind is missed only if the tables have it

	_, err = service.Open(t.Context(), options(log, d, `CREATE TABLE items (item TEXT)`), nothing[order]("x"))
	require.ErrorContains(t, err, "statement 1 of Tables has changed since it was executed")
	require.ErrorContains(t, err, createItems)
	_, err = service.Open(t.Context(), options(log, d, createItems), nothing[order]("ordered"))
	require.ErrorContains(t, err, `the kind "received" is missing: this service has had it`)
	_, err = service.Open(t.Context(), options(log, file(t), `CREATE TABLEAU`), nothing[order]("x"))
	require.ErrorContains(t, err, "create the tables, statement 1")
}

// An old instance passes over the transactions of other services. But it ends before it would leave a kind
// of its own next version out of the tables (I7).
func TestOldInstanceEnds(t *testing.T) {
	for name, d := range databases() {
		for _, key := range []string{"", "key"} { // the log omits the first, and sends the second without its data
			t.Run(name+"/"+key, func(t *testing.T) {
				log, d := waltztest.New(t, 1), d(t)
				old, err := service.Open(t.Context(), options(log, d, createItems), nothing[order]("ordered"))
				require.NoError(t, err)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				ended := make(chan error, 1)
				go func() { ended <- old.Run(ctx) }()
				next := []service.Event{nothing[order]("ordered"), nothing[delivery]("received")}
				_, err = service.Open(ctx, options(log, d, createItems, "CREATE TABLEAU"), next...)
				require.Error(t, err, "a version that can't start does not count")
				log.Append(0, waltz.Transaction{Header: 99, Data: []byte("of another service")})
				require.NoError(t, old.CatchUp(ctx))

				newer, err := service.Open(ctx, options(log, d, createItems), next...)
				require.NoError(t, err)
				require.NoError(t, newer.Close()) // so only the old instance applies
				tx := waltz.Transaction{Key: key}
				require.NoError(t, waltz.NewKind[delivery]("received").Put(&tx, delivery{"lamp", 3}))
				log.Append(0, tx)
				require.ErrorIs(t, <-ended, service.ErrOutdated)
				s := open(t, log, d)
				left, err := s.items.Get(ctx, s.Service, "lamp")
				require.NoError(t, err)
				require.EqualValues(t, 3, left)
			})
		}
	}
}

// A kind was renamed, and the tables are built again. The service says that it leaves transactions out.
func TestUnknownKindsAreReported(t *testing.T) {
	log, said := waltztest.New(t, 1), make(chan string, 100)
	log.Append(0, waltz.Transaction{Header: waltz.NewKind[order]("ordered").Header, Data: []byte("{}")})
	o := options(log, file(t), createItems)
	o.Logger = slog.New(slog.NewTextHandler(errorLines(said), nil))
	s, err := service.Open(t.Context(), o, nothing[order]("bought"))
	require.NoError(t, err)
	run(t, s)
	require.NoError(t, s.CatchUp(t.Context()))
	var all string
	for len(said) > 0 {
		all += <-said
	}
	require.Contains(t, all, "wrong if a kind was renamed")
}

func none[T any](context.Context, service.Tx, T) error { return nil }

// nothing declares a kind that has no effect.
func nothing[T any](name string) service.Event {
	return service.On(name, none[T], service.ChangesNothing[T]())
}

func TestMistakes(t *testing.T) {
	log, d := waltztest.New(t, 1), file(t)
	type hidden struct{ quantity int64 }
	_ = hidden{quantity: 1}
	for want, events := range map[string][]service.Event{
		"there is no kind of transaction":                               nil,
		"an Event is empty":                                             {{}},
		`"a" and "b" have the same Go type service_test`:                {nothing[order]("a"), nothing[order]("b")},
		`"a" and "a" have the same header`:                              {nothing[order]("a"), nothing[delivery]("a")},
		`"a" does not say which entities it changes`:                    {service.On("a", none[order])},
		"the field quantity of service_test.hidden would not be stored": {nothing[hidden]("a")},
	} {
		_, err := service.Open(t.Context(), options(log, d), events...)
		require.ErrorContains(t, err, want)
	}
	_, err := service.Open(t.Context(), options(log, nil), nothing[order]("a"))
	require.ErrorContains(t, err, "Database is missing")

	s := open(t, log, d)
	_, err = s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(17) })
	require.ErrorContains(t, err, "put a int: the service has no such kind of transaction")
	_, err = s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(&order{}) })
	require.ErrorContains(t, err, "put a *service_test.order: put the value itself, and not a pointer to it")
	_, err = s.Decide(t.Context(), "", func(*service.Decision) error { return nil })
	require.ErrorIs(t, err, txcontext.ErrNothingPut)
}

// Close ends Run, which returns nil.
func TestCloseWhileRunning(t *testing.T) {
	log := waltztest.New(t, 4)
	for range testrun.Size(20, 200, 1000) {
		s, err := service.Open(t.Context(), options(log, file(t)), nothing[order]("ordered"))
		require.NoError(t, err)
		ended := make(chan error, 1)
		go func() { ended <- s.Run(t.Context()) }()
		_, err = s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(order{}) })
		require.NoError(t, err)
		require.NoError(t, s.Close())
		require.NoError(t, <-ended)
	}
}

// A request ends after RequestMax, also if the log does not answer.
func TestRequestsAreLimited(t *testing.T) {
	log := waltztest.New(t, 1)
	o := options(log, file(t), createItems)
	o.RequestMax = 50 * time.Millisecond
	o.StopDelay = -1
	s, err := service.Open(t.Context(), o, nothing[order]("ordered"))
	require.NoError(t, err)
	log.Delay(time.Minute)
	defer log.Delay(0)
	ctx, stop := context.WithCancel(t.Context())
	mux := http.NewServeMux()
	mux.Handle("POST /orders", service.Handle(s, func(d *service.Decision, v order) error { return d.Put(v) }))
	address := fmt.Sprint("127.0.0.1:", dbtest.FreePort(t))
	ended := make(chan error)
	go func() { ended <- s.Serve(ctx, address, mux) }()
	poll.Eventually(t, func() bool {
		answer, err := http.Post("http://"+address+"/orders", "", strings.NewReader("{}"))
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		return answer.StatusCode >= http.StatusInternalServerError // the time may run out before or during the append
	}, time.Minute, time.Millisecond)
	http.DefaultClient.CloseIdleConnections()
	stop()
	require.NoError(t, <-ended)
}
