package contexts

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	services "github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// This file is the program of the drill of migrations. It keeps what each customer has spent within a limit. To
// such a rule, an empty table allows everything.

const creditLimit = 1000

// Purchase is an event. It has a negative amount if it is a refund.
type Purchase struct {
	Request, Customer, Cents, Points int64
	Seen                             int64 // what the customer had spent, as the decision has read it
}

// The events as releases know them.
type (
	withMemo struct {
		Purchase
		Memo string `json:",omitempty"`
	}
	withChannel struct {
		Purchase
		Channel int64
	}
	order struct {
		withChannel
		Memo string `json:",omitempty"`
	}
)

// refusal is the reason of a decline.
type refusal struct{ seen int64 }

func (r refusal) Error() string { return fmt.Sprint("the customer has spent ", r.seen) }

// decide returns the event for an order, or why there is none. The first purchase of a customer is never refunded.
func (o order) decide(seen int64) (order, error) {
	if after := seen + o.Cents; after > creditLimit || after < 1 {
		return o, txcontext.Decline(refusal{seen})
	}
	o.Seen = seen
	return o, nil
}

// build is a release of the program.
type build struct {
	writesTotals, readsTotals bool
	dropsMemo, usesChannel    bool
	knowsNewName, usesNewName bool
}

// seller is an instance of the program.
type seller struct {
	buy  func(context.Context, order) (txcontext.Result, error)
	stop func()
}

// program starts and verifies the builds of a program.
type program interface {
	start(s *shop, b build, second bool) seller
	verify(s *shop, b build, o verify.Options) (*verify.Result, error)
}

const (
	sumOfPurchases = "SELECT coalesce(sum(cents), 0) FROM purchases WHERE customer = ?"
	sumOfTotals    = "SELECT coalesce(sum(cents), 0) FROM totals WHERE customer = ?"
)

// withContexts is the program with transaction contexts. Its second instance decides in memory.
type withContexts[Tx, S any] struct {
	open       func(context.Context, *waltz.Client, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error)
	verifyView func(context.Context, *waltz.Client, string, applier.Options, verify.Options, ...applier.Handler[Tx]) (*verify.Result, error)
	exec       func(ctx context.Context, tx Tx, statement string, args ...any) error
	number     func(ctx context.Context, s S, query string, customer int64) (int64, error)
	addToTotal string
}

// numbered writes the placeholders of a statement as $1, $2 and so on.
func numbered(statement string) string {
	for i := 1; strings.Contains(statement, "?"); i++ {
		statement = strings.Replace(statement, "?", fmt.Sprint("$", i), 1)
	}
	return statement
}

func contextsOnPostgreSQL() program {
	return withContexts[*postgres.Tx, *postgres.Snapshot]{
		open: postgres.Open, verifyView: postgres.Verify,
		exec: func(ctx context.Context, tx *postgres.Tx, statement string, args ...any) error {
			return tx.Queue(ctx, numbered(statement), args...)
		},
		number: func(ctx context.Context, s *postgres.Snapshot, query string, customer int64) (n int64, err error) {
			err = s.QueryRow(ctx, numbered(query), customer).Scan(&n)
			return n, err
		},
		addToTotal: "INSERT INTO totals VALUES (?, ?) ON CONFLICT (customer) DO UPDATE SET cents = totals.cents + excluded.cents",
	}
}

func contextsOnMySQL() program {
	return withContexts[*mysql.Tx, *mysql.Snapshot]{
		open: mysql.Open, verifyView: mysql.Verify,
		exec: func(ctx context.Context, tx *mysql.Tx, statement string, args ...any) error {
			_, err := tx.ExecContext(ctx, statement, args...)
			return err
		},
		number: func(ctx context.Context, s *mysql.Snapshot, query string, customer int64) (n int64, err error) {
			err = s.QueryRowContext(ctx, query, customer).Scan(&n)
			return n, err
		},
		addToTotal: "INSERT INTO totals VALUES (?, ?) ON DUPLICATE KEY UPDATE cents = cents + VALUES(cents)",
	}
}

func (p withContexts[Tx, S]) handlers(b build) []applier.Handler[Tx] {
	apply := func(ctx context.Context, tx Tx, e Purchase, column string, value any) error {
		insert := "INSERT INTO purchases (request, customer, cents, points, " + column + ") VALUES (?, ?, ?, ?, ?)"
		if err := p.exec(ctx, tx, insert, e.Request, e.Customer, e.Cents, e.Points, value); err != nil || !b.writesTotals {
			return err
		}
		return p.exec(ctx, tx, p.addToTotal, e.Customer, e.Cents)
	}

	handler := func(kind string) applier.Handler[Tx] {
		switch {
		case b.usesChannel:
			return applier.On(waltz.NewKind[withChannel](kind), func(ctx context.Context, tx Tx, r waltz.Record[withChannel]) error {
				return apply(ctx, tx, r.Value.Purchase, "channel", r.Value.Channel)
			}).Ignoring("Memo")
		case b.dropsMemo:
			return applier.On(waltz.NewKind[Purchase](kind), func(ctx context.Context, tx Tx, r waltz.Record[Purchase]) error {
				return apply(ctx, tx, r.Value, "label", "")
			}).Ignoring("Memo", "Channel")
		}
		return applier.On(waltz.NewKind[withMemo](kind), func(ctx context.Context, tx Tx, r waltz.Record[withMemo]) error {
			return apply(ctx, tx, r.Value.Purchase, "memo", r.Value.Memo)
		}).Ignoring("Channel")
	}

	if b.knowsNewName {
		return []applier.Handler[Tx]{handler("bought"), handler("purchased")}
	}
	return []applier.Handler[Tx]{handler("bought")}
}

func (s *shop) viewOptions() applier.Options {
	return applier.Options{Name: "credit", Migrate: applier.MigrateCheck, Logger: s.logger()}
}

func (p withContexts[Tx, S]) verify(s *shop, b build, o verify.Options) (*verify.Result, error) {
	return p.verifyView(s.t.Context(), s.client, s.db, s.viewOptions(), o, p.handlers(b)...)
}

const customerLock waltz.LockName = "customer"

func (p withContexts[Tx, S]) start(s *shop, b build, inMemory bool) seller {
	view, err := p.open(s.t.Context(), s.client, s.db, s.viewOptions(), p.handlers(b)...)
	require.NoError(s.t, err)
	spent := func(ctx context.Context, snapshot S, customer int64) (int64, error) {
		if b.readsTotals {
			return p.number(ctx, snapshot, sumOfTotals, customer)
		}
		return p.number(ctx, snapshot, sumOfPurchases, customer)
	}
	if !inMemory {
		return newSeller(s, b, view, spent, view.Close, view.Run)
	}

	customers := memory.NewEntity("customer", func(ctx context.Context, snapshot S, keys []int64) (_ map[int64]int64, err error) {
		all := map[int64]int64{}
		for _, key := range keys {
			if all[key], err = spent(ctx, snapshot, key); err != nil {
				return nil, err
			}
		}
		return all, nil
	})
	changes := func(c waltz.Committed) ([]memory.Change, error) { // each change makes the memory read the table again
		var e Purchase
		err := json.Unmarshal(c.Data, &e)
		return []memory.Change{customers.Changed(e.Customer).Under(customerLock.ID(uint64(e.Customer)))}, err
	}
	remembered, err := memory.New(applier.FromClient(s.client), view, memory.Options{Changes: changes, CheckEvery: time.Hour})
	require.NoError(s.t, err)
	return newSeller(s, b, remembered, customers.Get, view.Close, view.Run, remembered.Run)
}

func newSeller[S any](s *shop, b build, view txcontext.View[S], spent func(context.Context, S, int64) (int64, error),
	closeView func() error, background ...func(context.Context) error,
) seller {
	runner, err := txcontext.NewRunner(s.client, view, txcontext.Options{AttemptsMax: -1})
	require.NoError(s.t, err)
	kind := waltz.NewKind[order]("bought")
	if b.usesNewName {
		kind = waltz.NewKind[order]("purchased")
	}

	buy := func(ctx context.Context, o order) (txcontext.Result, error) {
		return runner.Run(ctx, txcontext.Work[S]{
			Partition: waltz.Partition(o.Customer % int64(s.client.Partitions())), Key: fmt.Sprint("request-", o.Request), Request: o,
			Execute: func(ctx context.Context, snapshot S, tx *txcontext.Builder) error {
				seen, err := spent(ctx, snapshot, o.Customer)
				if err != nil {
					return err
				}
				event, err := o.decide(seen)
				if err != nil {
					return err
				}
				tx.Write(customerLock.ID(uint64(o.Customer)))
				return kind.Put(tx, event)
			},
		})
	}

	stop := s.run(background...)
	return seller{buy, func() {
		assert.NoError(s.t, runner.Close())
		stop()
		assert.NoError(s.t, closeView())
	}}
}

// run starts the background work of an instance, which must not fail.
func (s *shop) run(all ...func(context.Context) error) (stop func()) {
	var jobs []func(context.Context)
	for _, job := range all {
		jobs = append(jobs, func(ctx context.Context) { assert.NoError(s.t, job(ctx)) })
	}
	return parallel.Start(context.WithoutCancel(s.t.Context()), jobs...)
}

func (s *shop) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(s.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// asService is the program as a service with its own SQL. It has only one build.
type asService struct {
	at func(string) services.Database
}

func (p asService) declare(s *shop) (services.Options, services.Event, func(*services.Decision, int64) (int64, error)) {
	customers := services.NewEntity("customer", func(ctx context.Context, view services.View, customer int64) (n int64, err error) {
		err = view.QueryRow(ctx, s.on(numbered(sumOfPurchases), sumOfPurchases), customer).Scan(&n)
		return n, err
	})
	bought := services.On("bought", func(ctx context.Context, tx services.Tx, o order) error {
		const insert = "INSERT INTO purchases (request, customer, cents, points) VALUES (?, ?, ?, ?)"
		return tx.Exec(ctx, s.on(numbered(insert), insert), o.Request, o.Customer, o.Cents, o.Points)
	}, services.Changes(customers, func(o order) int64 { return o.Customer }))
	return services.Options{Name: "credit", Log: s.log, Database: p.at(s.db), Logger: s.logger()}, bought, customers.Read
}

func (p asService) start(s *shop, _ build, _ bool) seller {
	options, bought, spent := p.declare(s)
	instance, err := services.Open(s.t.Context(), options, bought)
	require.NoError(s.t, err)

	buy := func(ctx context.Context, o order) (txcontext.Result, error) {
		return instance.Decide(ctx, fmt.Sprint("request-", o.Request), func(d *services.Decision) error {
			seen, err := spent(d, o.Customer)
			if err != nil {
				return err
			}
			event, err := o.decide(seen)
			if err != nil {
				return err
			}
			return d.Put(event)
		})
	}

	stop := s.run(instance.Run)
	return seller{buy, func() {
		stop()
		assert.NoError(s.t, instance.Close())
	}}
}

func (p asService) verify(s *shop, _ build, o verify.Options) (*verify.Result, error) {
	options, bought, _ := p.declare(s)
	return services.VerifySQL(s.t.Context(), options, p.at(o.Scratch), o, bought)
}
