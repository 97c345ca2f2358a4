package transferbench

import (
	"context"
	"errors"
	"math"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// contextBank is the bank of transaction contexts. Either its balances are a value, or its context has one query, and
// its handler three statements.
type contextBank struct {
	paid     waltz.Kind[transfer]
	accounts waltz.LockName
	values   bool
	exec     bool // on PostgreSQL, the handler calls Exec instead of Queue

	read, debit, credit, insert string
}

func withContexts(d dialect, name string) program { return newContextBank(d, name).program() }

func withValues(d dialect, name string) program {
	b := newContextBank(d, name)
	b.values = true
	return b.program()
}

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

// connect opens an instance. It takes the name, the log, the logger and the limit of memory from the options of a service.
func (b *contextBank) connect(ctx context.Context, database string, o service.Options, hooks txcontext.Hooks) (application, error) {
	client, err := waltz.Dial(ctx, o.Log, waltz.Options{Schemes: o.Schemes, Logger: o.Logger})
	if err != nil {
		return nil, err
	}

	options := applier.Options{Name: o.Name, Logger: o.Logger, MemoryBytesMax: o.MemoryMax, SeededTables: []string{"accounts", "transfers"}}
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
	a := newContextApp[*postgres.Tx, *postgres.Snapshot](b, client)
	view, err := postgres.Open(ctx, client, database, o, a.handlers(send)...)
	if err != nil {
		return nil, err
	}

	return a.start(view, hooks, func(ctx context.Context, s *postgres.Snapshot, account int64) row {
		return s.QueryRow(ctx, b.read, account)
	})
}

func (b *contextBank) onMySQL(ctx context.Context, client *waltz.Client, database string, o applier.Options, hooks txcontext.Hooks) (application, error) {
	send := func(tx *mysql.Tx, ctx context.Context, query string, args ...any) error {
		_, err := tx.ExecContext(ctx, query, args...)
		return err
	}
	a := newContextApp[*mysql.Tx, *mysql.Snapshot](b, client)
	view, err := mysql.Open(ctx, client, database, o, a.handlers(send)...)
	if err != nil {
		return nil, err
	}

	return a.start(view, hooks, func(ctx context.Context, s *mysql.Snapshot, account int64) row {
		return s.QueryRowContext(ctx, b.read, account)
	})
}

type row interface{ Scan(values ...any) error }

// contextApp is an instance of a contextBank.
type contextApp[Tx, S any] struct {
	*contextBank
	balances *applier.Value[Tx, int64, int64]
	client   *waltz.Client
	view     *applier.Applier[Tx, S]
	runner   *txcontext.Runner[S]
	query    func(ctx context.Context, snapshot S, account int64) row
}

func newContextApp[Tx, S any](b *contextBank, client *waltz.Client) *contextApp[Tx, S] {
	balances := applier.NewValue[Tx, int64, int64]("accounts", "balance").LockedBy(b.accounts).PartitionBy(partitionOf)
	return &contextApp[Tx, S]{contextBank: b, balances: balances, client: client}
}

func partitionOf(log *waltz.Client, account int64) waltz.Partition {
	return waltz.Partition(account % int64(log.Partitions()))
}

// handlers returns the handlers of transfers, which pass each statement to send.
func (a *contextApp[Tx, S]) handlers(send func(Tx, context.Context, string, ...any) error) []applier.Handler[Tx] {
	partitions := int64(a.client.Partitions())
	record := func(ctx context.Context, tx Tx, r waltz.Record[transfer]) error {
		t := r.Value
		return send(tx, ctx, a.insert, int64(r.ID)*partitions+int64(r.Partition), t.Payer, t.Payee, t.Amount)
	}
	if a.values {
		return []applier.Handler[Tx]{a.balances.On(a.paid, move), applier.On(a.paid, record)}
	}

	return []applier.Handler[Tx]{applier.On(a.paid, func(ctx context.Context, tx Tx, r waltz.Record[transfer]) error {
		t := r.Value
		if err := send(tx, ctx, a.debit, t.Amount, t.Payer); err != nil {
			return err
		}
		if err := send(tx, ctx, a.credit, t.Amount, t.Payee); err != nil {
			return err
		}
		return record(ctx, tx, r)
	})}
}

func move(c *applier.Changes[int64, int64], t transfer) {
	c.Update(t.Payer, func(old int64) int64 { return old - t.Amount })
	c.Update(t.Payee, func(old int64) int64 { return old + t.Amount })
}

func (a *contextApp[Tx, S]) start(view *applier.Applier[Tx, S], hooks txcontext.Hooks, query func(context.Context, S, int64) row) (application, error) {
	runner, err := txcontext.NewRunner(a.client, view, txcontext.Options{Hooks: hooks})
	if err != nil {
		return nil, errors.Join(err, view.Close())
	}
	a.view, a.runner, a.query = view, runner, query
	return a, nil
}

func (a *contextApp[Tx, S]) pay(ctx context.Context, key string, t transfer) error {
	execute := func(ctx context.Context, snapshot S, b *txcontext.Builder) error {
		balance, err := a.readPayer(ctx, snapshot, b, t)
		if err != nil {
			return err
		}
		if balance < t.Amount {
			return txcontext.Decline(errOverdrawn)
		}
		return a.paid.Put(b, t)
	}
	_, err := a.runner.Run(ctx, txcontext.Work[S]{Partition: partitionOf(a.client, t.Payer), Key: key, Request: t, Execute: execute})
	return err
}

// load brings the values of the first accounts into memory, as some hours of work would.
func (a *contextApp[Tx, S]) load(ctx context.Context, accounts int) error {
	if !a.values {
		return nil
	}
	return bench.Fill(ctx, accounts, func(ctx context.Context, account int) error {
		err := a.pay(ctx, "", transfer{Payer: int64(account), Amount: math.MaxInt64})
		if errors.Is(err, errOverdrawn) {
			return nil
		}
		return err
	})
}

// readPayer returns the payer's balance. Without values, it also takes the transfer's locks.
func (a *contextApp[Tx, S]) readPayer(ctx context.Context, snapshot S, b *txcontext.Builder, t transfer) (balance int64, err error) {
	if a.values {
		return a.balances.Get(ctx, t.Payer)
	}
	b.Write(a.accounts.ID(uint64(t.Payer)))
	b.Append(a.accounts.ID(uint64(t.Payee)))
	err = a.query(ctx, snapshot, t.Payer).Scan(&balance)
	return balance, err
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
