package transferbench

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// contextBank is the bank as the low-level tutorial teaches it: a transaction context with one
// query, and a handler with three statements.
type contextBank struct {
	paid     waltz.Kind[transfer]
	accounts waltz.LockName
	exec     bool // on PostgreSQL, the handler calls Exec instead of Queue

	read, debit, credit, insert string
}

func withContexts(d dialect, name string) program { return newContextBank(d, name).program() }

func withExec(d dialect, name string) program {
	b := newContextBank(d, name)
	b.exec = true
	return b.program()
}

func newContextBank(d dialect, name string) *contextBank {
	return &contextBank{
		paid:     waltz.NewKind[transfer](name + ".paid"),
		accounts: waltz.LockName(name + ".account"),
		read:     d.bind(readBalance),
		debit:    d.bind(debitAccount),
		credit:   d.bind(creditAccount),
		insert:   d.bind(insertTransfer),
	}
}

func (b *contextBank) program() program { return program{tables: ownTables(), connect: b.connect} }

// connect opens an instance. It takes the name, the log and the logger from the options of a service.
func (b *contextBank) connect(ctx context.Context, database string, o service.Options, hooks txcontext.Hooks) (application, error) {
	client, err := waltz.Dial(ctx, o.Log, waltz.Options{Schemes: o.Schemes, Logger: o.Logger})
	if err != nil {
		return nil, err
	}

	options := applier.Options{Name: o.Name, Logger: o.Logger, SeededTables: []string{"accounts", "transfers"}}
	var app application
	if postgres.IsURL(database) {
		app, err = b.onPostgres(ctx, client, database, options, hooks)
	} else {
		app, err = b.onMySQL(ctx, client, database, options, hooks)
	}
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return app, nil
}

func (b *contextBank) onPostgres(ctx context.Context, client *waltz.Client, database string, o applier.Options, hooks txcontext.Hooks) (application, error) {
	send := (*postgres.Tx).Queue
	if b.exec {
		send = func(tx *postgres.Tx, ctx context.Context, query string, args ...any) error {
			_, err := tx.Exec(ctx, query, args...)
			return err
		}
	}
	view, err := postgres.Open(ctx, client, database, o, bookWith(b, send))
	if err != nil {
		return nil, err
	}

	return newContextApp(b, client, view, hooks, func(ctx context.Context, s *postgres.Snapshot, account int64) row {
		return s.QueryRow(ctx, b.read, account)
	})
}

func (b *contextBank) onMySQL(ctx context.Context, client *waltz.Client, database string, o applier.Options, hooks txcontext.Hooks) (application, error) {
	send := func(tx *mysql.Tx, ctx context.Context, query string, args ...any) error {
		_, err := tx.ExecContext(ctx, query, args...)
		return err
	}
	view, err := mysql.Open(ctx, client, database, o, bookWith(b, send))
	if err != nil {
		return nil, err
	}

	return newContextApp(b, client, view, hooks, func(ctx context.Context, s *mysql.Snapshot, account int64) row {
		return s.QueryRowContext(ctx, b.read, account)
	})
}

// bookWith returns the handler of transfers, which passes each statement to send.
func bookWith[Tx any](b *contextBank, send func(Tx, context.Context, string, ...any) error) applier.Handler[Tx] {
	return applier.On(b.paid, func(ctx context.Context, tx Tx, r waltz.Record[transfer]) error {
		t := r.Value
		if err := send(tx, ctx, b.debit, t.Amount, t.Payer); err != nil {
			return err
		}
		if err := send(tx, ctx, b.credit, t.Amount, t.Payee); err != nil {
			return err
		}
		return send(tx, ctx, b.insert, int64(r.ID), t.Payer, t.Payee, t.Amount)
	})
}

type row interface{ Scan(values ...any) error }

// contextApp is an instance of a contextBank.
type contextApp[Tx, S any] struct {
	bank    *contextBank
	client  *waltz.Client
	view    *applier.Applier[Tx, S]
	runner  *txcontext.Runner[S]
	balance func(ctx context.Context, snapshot S, account int64) row
}

func newContextApp[Tx, S any](
	b *contextBank, client *waltz.Client, view *applier.Applier[Tx, S], hooks txcontext.Hooks, balance func(context.Context, S, int64) row,
) (application, error) {
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{LazySnapshot: true, Hooks: hooks})
	if err != nil {
		return nil, errors.Join(err, view.Close())
	}
	return &contextApp[Tx, S]{bank: b, client: client, view: view, runner: runner, balance: balance}, nil
}

func (a *contextApp[Tx, S]) pay(ctx context.Context, key string, t transfer) error {
	execute := func(ctx context.Context, snapshot S, b *txcontext.Builder) error {
		var balance int64
		if err := a.balance(ctx, snapshot, t.Payer).Scan(&balance); err != nil {
			return err
		}
		if balance < t.Amount {
			return txcontext.Decline(errOverdrawn)
		}

		b.Write(a.bank.accounts.ID(uint64(t.Payer)))
		b.Append(a.bank.accounts.ID(uint64(t.Payee)))
		return a.bank.paid.Put(b, t)
	}
	_, err := a.runner.Run(ctx, txcontext.Work[S]{Key: key, Request: t, Execute: execute})
	return err
}

// CatchUp implements bank.
func (a *contextApp[Tx, S]) CatchUp(ctx context.Context) error {
	for p := range waltz.Partition(a.client.Partitions()) {
		mark, err := a.client.HighWaterMark(ctx, p)
		if err != nil {
			return err
		}
		if err := a.view.WaitFor(ctx, p, mark); err != nil {
			return err
		}
	}
	return nil
}

// Run implements application.
func (a *contextApp[Tx, S]) Run(ctx context.Context) error {
	err := a.view.Run(ctx)
	return errors.Join(err, a.runner.Close(), a.view.Close(), a.client.Close())
}
