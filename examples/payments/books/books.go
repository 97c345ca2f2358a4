// Package books is all that the two teams share: two tables, the kinds that change them, and the
// rules of a balance. Each service keeps its own copy of the tables, in its own database.
package books

import (
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
)

// Amounts are in minor units, such as cents. Within these limits, no sum in a decision overflows.
const (
	AmountMax  = 1e12
	balanceMax = 1e17
)

// Account has money in one currency. Its owner can spend Balance minus Held.
type Account struct {
	Currency            string
	MayOverdraw, Closed bool
	Balance, Held       int64
	Lines               int64 // the length of its statement
}

// Hold reserves money until it is captured, is released, or expires.
type Hold struct {
	Payer     string
	Payee     string
	Amount    int64
	ExpiresAt time.Time
}

// These tables are shared, because both services declare their names.
var (
	Accounts = service.NewTable[string, Account]("accounts")
	Holds    = service.NewTable[uuid.UUID, Hold]("holds")
)

// Check declines a decision that would leave the account in this state.
func (a Account) Check(name string) error {
	switch {
	case a.Closed && a.Balance != 0:
		return service.Decline(fmt.Errorf("%s is closed, and can only be emptied", name))
	case a.Balance < a.Held && !a.MayOverdraw:
		return service.Decline(fmt.Errorf("%s has insufficient funds", name))
	case max(a.Balance, -a.Balance, a.Held) > balanceMax:
		return service.Decline(fmt.Errorf("%s would exceed the largest balance", name))
	}
	return nil
}

// PlaceHold decides on a hold. If any service changes one of the accounts first, it runs again.
func PlaceHold(d *service.Decision, h Hold) (Held, error) {
	if h.Amount < 1 || h.Amount > AmountMax || !h.ExpiresAt.After(d.Now()) {
		return Held{}, service.Invalid(errors.New("want an amount from 1 to 10^12, and an expiry in the future"))
	}

	payer, err := Accounts.Read(d, h.Payer)
	if err != nil {
		return Held{}, err
	}
	payee, err := Accounts.Read(d, h.Payee)
	if err != nil {
		return Held{}, err
	}
	if payer.Closed || payee.Closed || payer.Currency != payee.Currency {
		return Held{}, service.Decline(errors.New("a hold needs two open accounts with the same currency"))
	}

	payer.Held += h.Amount
	return Held{ID: d.NewID(), Hold: h}, payer.Check(h.Payer)
}
