package transferbench

import (
	"cmp"
	"context"
	"errors"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/txcontext"
)

// program is one way to write the bank with a log.
type program struct {
	tables []string
	events []service.Event
	decide func(d *service.Decision, t transfer) error
	// open opens the accounts from one to before another. It is nil if the tables have them.
	open func(d *service.Decision, from, to int64) error

	// connect opens an instance of a program that is not a service. Such a program has no events, decide or open.
	connect func(ctx context.Context, database string, o service.Options, hooks txcontext.Hooks) (application, error)
	// openAll opens the accounts of such a program. It is nil if the tables have them.
	openAll func(ctx context.Context, b *fleet, accounts int) error
	// accounts and transfers are the subqueries in which a program with other tables is checked.
	accounts, transfers string
}

// ownTables returns the tables of a program with its own SQL. A transfer has its ID in the log.
func ownTables() []string {
	return []string{accountsTable, `CREATE TABLE IF NOT EXISTS transfers (id bigint` + transferColumns}
}

var errOverdrawn = errors.New("the account would be overdrawn")

// withTables is the bank of examples/bank.
func withTables(_ dialect, name string) program { return ofTables(name, true) }

func withSerialReads(_ dialect, name string) program { return ofTables(name, false) }

func ofTables(name string, prefetch bool) program {
	type account struct{ Balance int64 }
	type opened struct{ From, To int64 }
	type paid struct {
		ID                   uuid.UUID
		Payer, Payee, Amount int64
	}
	accounts := service.NewTable[int64, account]("accounts").LockName(name + " accounts")
	transfers := service.NewTable[uuid.UUID, transfer]("transfers").LockName(name + " transfers")
	return program{
		events: []service.Event{
			service.Apply(name+" opened", func(w *service.Writes, o opened) {
				for id := o.From; id < o.To; id++ {
					accounts.Insert(w, id, account{deposit})
				}
			}, accounts),
			service.Apply(name+" paid", func(w *service.Writes, p paid) {
				accounts.Update(w, p.Payer, func(a *account) { a.Balance -= p.Amount })
				accounts.Update(w, p.Payee, func(a *account) { a.Balance += p.Amount })
				transfers.Put(w, p.ID, transfer{p.Payer, p.Payee, p.Amount})
			}, accounts, transfers),
		},
		open: func(d *service.Decision, from, to int64) error { return d.Put(opened{from, to}) },
		decide: func(d *service.Decision, t transfer) error {
			if prefetch {
				accounts.Prefetch(d, t.Payer, t.Payee)
			}
			switch payer, err := accounts.Read(d, t.Payer); {
			case err != nil:
				return err
			case payer.Balance < t.Amount:
				return service.Decline(errOverdrawn)
			}
			return d.Put(paid{d.NewID(), t.Payer, t.Payee, t.Amount})
		},
	}
}

func payer(t transfer) int64 { return t.Payer }
func payee(t transfer) int64 { return t.Payee }

func withChanges(d dialect, name string) program {
	return withSQL(d, name, func(balances *service.Entity[int64, int64]) []service.Change[transfer] {
		return []service.Change[transfer]{service.Changes(balances, payer), service.Changes(balances, payee)}
	})
}

func withUpdates(d dialect, name string) program {
	return withSQL(d, name, func(balances *service.Entity[int64, int64]) []service.Change[transfer] {
		return []service.Change[transfer]{
			service.Updates(balances, payer, func(old int64, t transfer) int64 { return old - t.Amount }),
			service.Updates(balances, payee, func(old int64, t transfer) int64 { return old + t.Amount }),
		}
	})
}

// withSQL is the bank with its own SQL.
func withSQL(d dialect, name string, changes func(*service.Entity[int64, int64]) []service.Change[transfer]) program {
	read := d.bind(readBalance)
	add := d.bind(creditAccount)
	insert := d.bind(insertTransfer)
	book := func(ctx context.Context, tx service.Tx, t transfer) error {
		return cmp.Or(
			tx.Exec(ctx, add, -t.Amount, t.Payer),
			tx.Exec(ctx, add, t.Amount, t.Payee),
			tx.Exec(ctx, insert, int64(tx.ID), t.Payer, t.Payee, t.Amount),
		)
	}
	balances := service.NewEntity(name+" balance", func(ctx context.Context, view service.View, account int64) (balance int64, err error) {
		err = view.QueryRow(ctx, read, account).Scan(&balance)
		return balance, err
	}).Together()
	return program{
		tables: ownTables(),
		events: []service.Event{service.On(name+" paid", book, changes(balances)...)},
		decide: func(d *service.Decision, t transfer) error {
			switch balance, err := balances.Read(d, t.Payer); {
			case err != nil:
				return err
			case balance < t.Amount:
				return service.Decline(errOverdrawn)
			}
			return d.Put(t)
		},
	}
}
