package transferbench

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/bench"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

var balances = service.NewEntity("balance", func(ctx context.Context, view service.View, account int64) (balance int64, err error) {
	err = view.QueryRow(ctx, `SELECT balance FROM accounts WHERE account = $1`, account).Scan(&balance)
	return balance, err
})

func book(ctx context.Context, tx service.Tx, t transfer) error {
	const add = `UPDATE accounts SET balance = balance + $1 WHERE account = $2`
	return cmp.Or(
		tx.Exec(ctx, add, -t.Amount, t.Payer),
		tx.Exec(ctx, add, t.Amount, t.Payee),
		tx.Exec(ctx, `INSERT INTO transfers VALUES ($1, $2, $3, $4)`, int64(tx.ID), t.Payer, t.Payee, t.Amount),
	)
}

func payer(t transfer) int64 { return t.Payer }
func payee(t transfer) int64 { return t.Payee }

func withChanges() service.Event {
	return service.On("paid", book, service.Changes(balances, payer), service.Changes(balances, payee))
}

func withUpdates() service.Event {
	return service.On("paid", book,
		service.Updates(balances, payer, func(old int64, t transfer) int64 { return old - t.Amount }),
		service.Updates(balances, payee, func(old int64, t transfer) int64 { return old + t.Amount }))
}

// serviceBank is written as the README teaches, with default options and an embedded log.
type serviceBank struct{ *service.Service }

// serviceIn returns an opener for a service whose log is in a temporary folder below parent.
func serviceIn(parent string, paid service.Event) opener {
	return func(ctx context.Context, address string, do func(context.Context, bank) error) error {
		return bench.WithLog(parent, 1, func(log string) error {
			s, err := service.Open(ctx, service.Options{
				Name: "bench", Log: log, Schemes: []waltz.Scheme{embedded.Scheme}, Database: postgres.At(address), Logger: slog.New(slog.DiscardHandler),
				Tables: []string{`CREATE TABLE transfers (id bigint PRIMARY KEY, payer bigint NOT NULL, payee bigint NOT NULL, amount bigint NOT NULL)`},
			}, paid)
			if err != nil {
				return err
			}
			return bench.While(ctx, s.Run, func(ctx context.Context) error { return do(ctx, serviceBank{s}) })
		})
	}
}

// pay asks again if a decision has lost too many conflicts, as a caller would.
func (b serviceBank) pay(ctx context.Context, key string, t transfer) error {
	for {
		_, err := b.Decide(ctx, key, func(d *service.Decision) error {
			switch balance, err := balances.Read(d, t.Payer); {
			case err != nil:
				return err
			case balance < t.Amount:
				return service.Decline(errors.New("the account would be overdrawn"))
			}
			return d.Put(t)
		})
		if !errors.Is(err, txcontext.ErrAttempts) {
			return err
		}
	}
}
