package books

import (
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
)

// Only the ledger writes these kinds.
type (
	Opened struct {
		Account, Currency string
		MayOverdraw       bool
	}
	Closed struct{ Account string }
	Posted struct {
		ID       uuid.UUID
		At       time.Time
		Memo     string
		Postings []Posting
		Reverses *uuid.UUID `json:",omitzero"`
		Captures *Released  `json:",omitzero"`
	}
	Held struct {
		ID uuid.UUID
		Hold
	}
	Released Held
)

// Authorized is a hold for a card. Only the cards service writes this kind.
type Authorized struct {
	Held
	Card string // an ID and not the card's number, because the log keeps it forever
}

// Posting is one leg of an entry.
type Posting struct {
	Account, Currency string
	Amount            int64 // a credit is positive
	Line, Balance     int64 // of the account, afterwards
}

// Kinds are those that both services apply in the same way. Each service declares "posted" and
// "authorized" itself, because their writers also change tables of their own.
var Kinds = []service.Event{
	service.Apply("opened", func(w *service.Writes, o Opened) {
		Accounts.Insert(w, o.Account, Account{Currency: o.Currency, MayOverdraw: o.MayOverdraw})
	}, Accounts),
	service.Apply("closed", func(w *service.Writes, c Closed) {
		Accounts.Update(w, c.Account, func(a *Account) { a.Closed = true })
	}, Accounts),
	service.Apply("held", applyHeld, Accounts, Holds),
	service.Apply("released", applyReleased, Accounts, Holds),
}

// ApplyPosted changes the shared tables for an entry.
func ApplyPosted(w *service.Writes, e Posted) {
	for _, p := range e.Postings {
		Accounts.Update(w, p.Account, func(a *Account) {
			a.Balance += p.Amount
			a.Lines++
		})
	}
	if e.Captures != nil {
		applyReleased(w, *e.Captures)
	}
}

// ApplyAuthorized changes the shared tables for a card's hold.
func ApplyAuthorized(w *service.Writes, a Authorized) { applyHeld(w, a.Held) }

func applyHeld(w *service.Writes, h Held) {
	Holds.Insert(w, h.ID, h.Hold)
	Accounts.Update(w, h.Payer, func(a *Account) { a.Held += h.Amount })
}

func applyReleased(w *service.Writes, r Released) {
	Holds.Delete(w, r.ID)
	Accounts.Update(w, r.Payer, func(a *Account) { a.Held -= r.Amount })
}
