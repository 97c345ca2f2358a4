package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/payments/books"
)

const legsMax = 50

// Leg credits an account, or debits it if the amount is negative.
type Leg struct {
	Account string
	Amount  int64
}

// Order asks for an entry. At is when it happened, by default now.
type Order struct {
	Legs []Leg
	Memo string
	At   time.Time
}

// Settlement asks for all or a part of a hold.
type Settlement struct {
	Hold   uuid.UUID
	Amount int64
}

// Open adds an account. Insert declines a name that is taken.
func Open(_ *service.Decision, o books.Opened) (books.Opened, error) {
	if o.Account == "" || o.Currency == "" || len(o.Currency) > 12 {
		return o, service.Invalid(errors.New("want an account, and a currency of 1 to 12 bytes"))
	}
	return o, nil
}

func closeAccount(d *service.Decision, c books.Closed) (books.Closed, error) {
	account, err := books.Accounts.Read(d, c.Account)
	if err == nil && account.Held > 0 {
		return c, service.Decline(errors.New("capture or release the account's holds first"))
	}
	return c, err
}

// Post books all legs of an order, or none.
func Post(d *service.Decision, o Order) (books.Posted, error) {
	if len(o.Legs) < 2 || len(o.Legs) > legsMax || len(o.Memo) > 200 {
		return books.Posted{}, service.Invalid(fmt.Errorf("want 2 to %d legs, and a memo of at most 200 bytes", legsMax))
	}
	return book(d, books.Posted{At: o.At, Memo: o.Memo}, o.Legs...)
}

// reverse books the opposite of an entry, at most once.
func reverse(d *service.Decision, r struct{ Entry uuid.UUID }) (books.Posted, error) {
	original, err := entries.Read(d, r.Entry)
	if err != nil {
		return books.Posted{}, err
	}
	if original.Reversed {
		return books.Posted{}, service.Decline(errors.New("the entry is reversed already"))
	}

	var legs []Leg
	for _, p := range original.Postings {
		legs = append(legs, Leg{p.Account, -p.Amount})
	}
	return book(d, books.Posted{Reverses: &r.Entry}, legs...)
}

// Capture pays from a hold of either service, and releases the rest.
func Capture(d *service.Decision, s Settlement) (books.Posted, error) {
	h, err := books.Holds.Read(d, s.Hold)
	if err != nil {
		return books.Posted{}, err
	}
	if s.Amount < 1 || s.Amount > h.Amount {
		return books.Posted{}, service.Invalid(fmt.Errorf("want an amount from 1 to %d", h.Amount))
	}
	if !h.ExpiresAt.After(d.Now()) { // the timer may be late
		return books.Posted{}, service.Decline(errors.New("the hold has expired"))
	}

	e := books.Posted{Captures: &books.Released{ID: s.Hold, Hold: h}}
	return book(d, e, Leg{h.Payer, -s.Amount}, Leg{h.Payee, s.Amount})
}

func release(d *service.Decision, r struct{ Hold uuid.UUID }) (books.Released, error) {
	h, err := books.Holds.Read(d, r.Hold)
	return books.Released{ID: r.Hold, Hold: h}, err
}

// book completes an entry. Its legs must add up to zero in each currency, and leave valid balances.
func book(d *service.Decision, e books.Posted, legs ...Leg) (books.Posted, error) {
	e.ID = d.NewID()
	e.At = cmp.Or(e.At, d.Now())

	accounts := map[string]*books.Account{}
	for _, leg := range legs {
		if leg.Amount == 0 || leg.Amount > books.AmountMax || leg.Amount < -books.AmountMax {
			return e, service.Invalid(fmt.Errorf("%s: want a credit or debit from 1 to 10^12", leg.Account))
		}
		account, err := books.Accounts.Read(d, leg.Account)
		if err != nil {
			return e, err
		}
		accounts[leg.Account] = &account
	}

	// Try the entry on these copies. An account may have several legs.
	sums := map[string]int64{}
	for _, leg := range legs {
		a := accounts[leg.Account]
		a.Balance += leg.Amount
		a.Lines++
		sums[a.Currency] += leg.Amount
		e.Postings = append(e.Postings, books.Posting{
			Account: leg.Account, Currency: a.Currency, Amount: leg.Amount, Line: a.Lines, Balance: a.Balance,
		})
	}
	if e.Captures != nil {
		accounts[e.Captures.Payer].Held -= e.Captures.Amount
	}

	for _, p := range e.Postings {
		if sum := sums[p.Currency]; sum != 0 {
			return e, service.Invalid(fmt.Errorf("the legs in %s add up to %d: want 0", p.Currency, sum))
		}
		if err := accounts[p.Account].Check(p.Account); err != nil {
			return e, err
		}
	}
	return e, nil
}
