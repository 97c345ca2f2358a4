package ledger

import (
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Decisions depend only on these values. An account is three of them, so that it has three locks.
// A payment locks the payer's debits, but nobody's credits, because more money can't overdraw an
// account. So payments to one account never wait for each other. No rule needs the bank's accounts.
var (
	accounts  = newAccountValue[Standing]("accounts").LockedBy("standing")
	debits    = newAccountValue[debited]("debits")
	credits   = newAccountValue[turnover]("credits")
	reversals = applier.NewValue[Tx, Position, string]("reversals", "booked_on").
			PartitionBy(func(_ *waltz.Client, reversed Position) waltz.Partition { return reversed.Partition })
)

func newAccountValue[V any](table string) *applier.Value[Tx, Account, V] {
	return applier.NewValue[Tx, Account, V](table).PartitionBy(PartitionOf)
}

// Standing is the part of an account that only opening and closing change.
type Standing struct {
	Terms
	OpenedOn, ClosedOn string
}

// turnover sums one side of an account's postings. It never shrinks.
type turnover struct{ TotalMinor, Postings int64 }

func (t turnover) plus(p Posting) turnover {
	return turnover{t.TotalMinor + p.AmountMinor, t.Postings + 1}
}

// debited is all that lowers an account's available balance.
type debited struct {
	turnover
	Holds []Hold // some may have expired
}

// changeAccounts and the next functions say what an entry does to a value. They never read the clock.
func changeAccounts(c *applier.Changes[Account, Standing], e Entry) {
	switch {
	case e.Kind == KindOpened, e.Kind == KindOpenedForeign:
		c.Set(e.Account, Standing{Terms: e.Terms, OpenedOn: e.BookedOn})
	case e.Kind == KindClosed:
		c.Update(e.Account, func(s Standing) Standing { return Standing{s.Terms, s.OpenedOn, e.BookedOn} })
	case e.isImported():
		c.Update(max(e.From, e.To), func(s Standing) Standing {
			if s.OpenedOn == "" || e.BookedOn < s.OpenedOn {
				s.Currency, s.OpenedOn = e.Postings[0].Currency, e.BookedOn
			}
			return s
		})
	}
}

// isImported reports whether an entry is a transfer to or from the bank's cash, which opens a missing account.
func (e Entry) isImported() bool { return e.Kind == KindTransfer && min(e.From, e.To) < 0 }

func changeDebits(c *applier.Changes[Account, debited], e Entry) {
	for _, p := range e.Postings {
		if p.Account > 0 && p.Signed() < 0 {
			c.Update(p.Account, func(d debited) debited { return debited{d.plus(p), d.Holds} })
		}
	}
	if e.Hold == nil {
		return
	}
	c.Update(e.Hold.From, func(d debited) debited {
		d.Holds = slices.DeleteFunc(d.Holds, func(h Hold) bool { return h.ID == e.Hold.ID || h.expired(e.Hold.PlacedAt) })
		if e.Kind == KindHeld {
			d.Holds = append(d.Holds, *e.Hold)
		}
		return d
	})
}

func changeCredits(c *applier.Changes[Account, turnover], e Entry) {
	for _, p := range e.Postings {
		if p.Account > 0 && p.Signed() > 0 {
			c.Update(p.Account, func(t turnover) turnover { return t.plus(p) })
		}
	}
}

func changeReversals(c *applier.Changes[Position, string], e Entry) {
	if e.Reverses != nil {
		c.Set(*e.Reverses, e.BookedOn)
	}
}

func (h Hold) expired(now time.Time) bool { return !now.Before(h.ExpiresAt) }

// Balance is an account at one moment.
type Balance struct {
	Standing
	BalanceMinor, AvailableMinor, DebitedMinor, Postings int64

	Holds []Hold // that have not expired
}

// Balance reads an account, in a context or in a snapshot of [Ledger.View]. Its OpenedOn is empty if
// there is no such account. In a context, it may lack the newest credits.
func (l *Ledger) Balance(ctx context.Context, a Account) (Balance, error) {
	standing, err := accounts.Get(ctx, a)
	if err != nil {
		return Balance{}, err
	}
	out, err := debits.Get(ctx, a)
	if err != nil {
		return Balance{}, err
	}
	in, err := credits.Get(txcontext.Unguarded(ctx), a)

	b := Balance{Standing: standing, DebitedMinor: out.TotalMinor, Postings: in.Postings + out.Postings}
	b.BalanceMinor = in.TotalMinor - out.TotalMinor
	b.AvailableMinor = b.BalanceMinor
	b.Holds = slices.DeleteFunc(out.Holds, func(h Hold) bool { return h.expired(l.Now()) })
	for _, h := range b.Holds {
		b.AvailableMinor -= h.AmountMinor
	}
	return b, err
}
