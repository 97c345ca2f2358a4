// Package bank keeps accounts in tables of package service. This file has the transfers,
// and requests.go serves withdrawals over HTTP and gRPC.
package bank

import (
	"context"
	"errors"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
)

// Account is a row of the table accounts.
type Account struct {
	Owner   string `waltz:"index"` // the ID of a user
	Balance int64
}

// Transfer is a transaction, and also a row of the table transfers.
type Transfer struct {
	ID               uuid.UUID
	From, To, Amount int64
}

var (
	accounts  = service.NewTable[int64, Account]("accounts")
	transfers = service.NewTable[uuid.UUID, Transfer]("transfers")
)

var transferred = service.Apply("transferred", func(w *service.Writes, t Transfer) {
	accounts.Update(w, t.From, func(a *Account) { a.Balance -= t.Amount })
	accounts.Update(w, t.To, func(a *Account) { a.Balance += t.Amount })
	transfers.Put(w, t.ID, t)
}, accounts, transfers)

// Pay pays once, however often it is called with the same idempotency key. Another payment with that key fails.
func Pay(ctx context.Context, s *service.Service, key string, from, to, amount int64) error {
	request := service.Request{Method: "pay", Key: key, Body: []int64{from, to, amount}}
	_, _, err := service.Do(ctx, s, request, func(d *service.Decision) (Transfer, error) {
		accounts.Prefetch(d, from, to) // one round trip, if they are not in memory
		payer, err := accounts.Read(d, from)
		if err != nil {
			return Transfer{}, err
		}
		if amount < 1 || amount > payer.Balance {
			return Transfer{}, service.Decline(errors.New("this amount can't be paid"))
		}
		return Transfer{d.NewID(), from, to, amount}, nil
	})
	return err
}

// Opened says that a user has opened an account, and has paid money in.
type Opened struct {
	Account, Deposit int64
	Owner            string
}

var opened = service.Apply("opened", func(w *service.Writes, o Opened) {
	accounts.Insert(w, o.Account, Account{o.Owner, o.Deposit})
}, accounts)

// Open opens the bank.
func Open(ctx context.Context, o service.Options) (*service.Service, error) {
	return service.Open(ctx, o, opened, transferred, withdrawn, service.Commits("opened", "transferred", "withdrawn"))
}

// Total returns the money in all accounts.
func Total(ctx context.Context, s *service.Service) (total int64, err error) {
	err = s.Read(ctx, func(ctx context.Context, view service.View) error {
		return view.QueryRow(ctx, `SELECT coalesce(sum(balance), 0) FROM accounts`).Scan(&total)
	})
	return total, err
}
