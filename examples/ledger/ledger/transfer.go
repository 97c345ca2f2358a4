package ledger

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// The reasons why the ledger declines. errors.Is finds them in the runner's error.
var (
	ErrOverdraft  = errors.New("balance does not suffice")
	ErrNoAccount  = errors.New("there is no such account")
	ErrClosed     = errors.New("account is closed")
	ErrExists     = errors.New("account is open already")
	ErrNotEmpty   = errors.New("account is not empty")
	ErrSelf       = errors.New("sender and receiver are the same account")
	ErrAmount     = fmt.Errorf("amount must be above 0, and at most %s", Amount(AmountMax))
	ErrLimit      = fmt.Errorf("balance would be beyond %s", Amount(BalanceMax))
	ErrNotRefused = errors.New("transfer was not refused")
)

// The locks of an account. The number of the lock is the number of the account. The bank's
// own accounts need no locks, because their balances decide nothing but the limits.
//
// A balance has two locks. A debit must know about all other debits, or the balance may not
// suffice. It need not know about all credits, because more money does no harm. So debits
// ignore the credits lock, and an account that gets many credits can still pay. Only opening
// and closing an account take both locks.
const (
	debitsLock   waltz.LockName = "debits"   // the money that left the account
	creditsLock  waltz.LockName = "credits"  // the money that came in
	standingLock waltz.LockName = "standing" // whether the account is open
)

// Order asks for a transfer.
type Order struct {
	Key            string // idempotency key: the sender's partition makes only one transfer with it
	From, To       Account
	AmountMinor    int64
	Type           string // the bank's word for it
	BookedOn       Date
	AllowOverdraft bool // the sender's balance may go below zero
}

// Transfers opens accounts, and transfers money between them. It needs to know only about accounts, so
// it can decide on values in memory. All methods may be called concurrently.
type Transfers[S any] struct {
	runner       *txcontext.Runner[S]
	accounts     func(S) Accounts
	partitionFor func(key string) waltz.Partition
}

// NewTransfers returns a Transfers. It runs its transaction contexts with runner, and reads snapshots
// through accounts. partitionFor is the method of [waltz.Client].
func NewTransfers[S any](runner *txcontext.Runner[S], accounts func(S) Accounts, partitionFor func(key string) waltz.Partition) *Transfers[S] {
	return &Transfers[S]{runner, accounts, partitionFor}
}

// Ledger does what Transfers does, and also closes accounts and settles transfers between partitions.
// For that, it needs the tables of the view. All methods may be called concurrently.
type Ledger[S any] struct {
	*Transfers[S]
	books func(S) Books
}

// New returns a ledger. Its arguments are like those of [NewTransfers].
func New[S any](runner *txcontext.Runner[S], books func(S) Books, partitionFor func(key string) waltz.Partition) *Ledger[S] {
	return &Ledger[S]{NewTransfers(runner, func(s S) Accounts { return books(s) }, partitionFor), books}
}

// PartitionOf returns an account's partition.
func (l *Transfers[S]) PartitionOf(a Account) waltz.Partition { return PartitionOf(a, l.partitionFor) }

// Transfer moves an amount between two accounts. If they are in different partitions, the
// result is that of the TRANSFER_OUT, and a [Relay] does the rest.
func (l *Transfers[S]) Transfer(ctx context.Context, o Order, opts ...txcontext.Option) (txcontext.Result, error) {
	return l.runner.Run(ctx, l.transfer(o), opts...)
}

// Deposit transfers from the bank's own account to o.To. It opens o.To if there is no such
// account.
func (l *Transfers[S]) Deposit(ctx context.Context, o Order, opts ...txcontext.Option) (txcontext.Result, error) {
	o.From = Bank(l.PartitionOf(o.To))
	return l.Transfer(ctx, o, opts...)
}

// Withdraw transfers from o.From to the bank's own account. With AllowOverdraft it opens
// o.From if there is no such account.
func (l *Transfers[S]) Withdraw(ctx context.Context, o Order, opts ...txcontext.Option) (txcontext.Result, error) {
	o.To = Bank(l.PartitionOf(o.From))
	return l.Transfer(ctx, o, opts...)
}

func (l *Transfers[S]) transfer(o Order) txcontext.Work[S] {
	here, there := l.PartitionOf(o.From), l.PartitionOf(o.To)
	e := Entry{
		Kind: KindTransfer, Type: o.Type, BookedOn: o.BookedOn, AmountMinor: o.AmountMinor,
		From: o.From, To: o.To, AllowOverdraft: o.AllowOverdraft,
		Postings: pair(o.From, o.To, o.AmountMinor),
	}
	if here != there {
		e.Kind, e.Postings = KindOut, pair(o.From, Transit(here), o.AmountMinor)
	}
	request := []any{o.From, o.To, o.AmountMinor, o.Type} // a repeat may come on another day
	return l.work(here, o.Key, request, func(ctx context.Context, b Accounts, tx *txcontext.Builder) error {
		if err := o.check(); err != nil {
			return txcontext.Decline(err)
		}
		sender, other, err := b.Parties(txcontext.Unguarded(ctx), o.From, e.Postings[1].Account)
		if err != nil {
			return err
		}
		if err := debit(sender, tx, o); err != nil {
			return err
		}
		if here == there {
			if err := credit(other, tx, o); err != nil {
				return err
			}
		}
		if err := withinBoth(sender, other, e.Postings); err != nil {
			return err
		}
		return e.put(tx)
	})
}

func (o *Order) check() error {
	switch {
	case o.AmountMinor <= 0 || o.AmountMinor > AmountMax:
		return ErrAmount
	case o.From == o.To:
		return ErrSelf
	}
	return nil
}

// debit checks the sender and takes its locks.
func debit(s Standing, tx *txcontext.Builder, o Order) error {
	if !o.From.IsCustomer() {
		return nil
	}
	if err := o.takesPart(s, o.From, o.To); err != nil {
		return err
	}
	tx.Read(o.From.Lock())
	if o.AllowOverdraft {
		tx.Append(debitsLock.ID(uint64(o.From)))
		return nil
	}
	if s.BalanceMinor < o.AmountMinor {
		return txcontext.Decline(fmt.Errorf("account %d: %w", o.From, ErrOverdraft))
	}
	tx.Write(debitsLock.ID(uint64(o.From)))
	return nil
}

// credit checks the receiver and takes its locks. Any number of credits can take them at the
// same time.
func credit(s Standing, tx *txcontext.Builder, o Order) error {
	if !o.To.IsCustomer() {
		return nil
	}
	if err := o.takesPart(s, o.To, o.From); err != nil {
		return err
	}
	tx.Read(o.To.Lock())
	tx.Append(creditsLock.ID(uint64(o.To)))
	return nil
}

// takesPart declines if an account is closed, or if there is no such account. But a deposit
// or withdrawal opens an account that does not exist.
func (o *Order) takesPart(s Standing, a, other Account) error {
	switch {
	case s.Closed:
		return txcontext.Decline(fmt.Errorf("account %d: %w", a, ErrClosed))
	case !s.Known && other.IsCustomer():
		return txcontext.Decline(fmt.Errorf("account %d: %w", a, ErrNoAccount))
	}
	return nil
}

// work returns a transaction context that calls execute with the accounts.
func (l *Transfers[S]) work(p waltz.Partition, key string, request any, execute func(context.Context, Accounts, *txcontext.Builder) error) txcontext.Work[S] {
	return txcontext.Work[S]{Partition: p, Key: key, Request: request, Execute: func(ctx context.Context, s S, tx *txcontext.Builder) error {
		return execute(ctx, l.accounts(s), tx)
	}}
}

// context returns a transaction context that calls execute with the view's books. Its key says all about its request.
func (l *Ledger[S]) context(p waltz.Partition, key string, execute func(context.Context, Books, *txcontext.Builder) error) txcontext.Work[S] {
	return txcontext.Work[S]{Partition: p, Key: key, Request: key, Execute: func(ctx context.Context, s S, tx *txcontext.Builder) error {
		return execute(ctx, l.books(s), tx)
	}}
}

func (e Entry) put(tx *txcontext.Builder) error { return e.Kind.Of().Put(tx, e) }
