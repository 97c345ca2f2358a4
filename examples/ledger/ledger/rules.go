package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
	"uuid"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// The limits. Concurrent credits don't count each other, so they can pass TurnoverMax. But it would
// take millions of them at once to overflow an int64, which is more than a log lets race.
const (
	AmountMax   = 1_000_000_000_000         // of a posting, a hold or an overdraft
	TurnoverMax = 1_000_000_000_000_000_000 // of all debits of an account, and of all its credits
	legsMax     = 100                       // each takes two of a transaction's 256 locks
	holdsMax    = 100                       // of an account
	holdTimeMax = 366 * 24 * time.Hour
)

// ErrInvalid means that a request is wrong, whatever the accounts have.
var ErrInvalid = errors.New("invalid request")

// Refusal says why the state of the accounts does not allow a request.
type Refusal struct{ Code, Text string }

func (r Refusal) Error() string { return r.Text }

// The refusals.
var (
	ErrNoAccount    = Refusal{"no-such-account", "there is no such account"}
	ErrExists       = Refusal{"account-exists", "account is open already"}
	ErrClosed       = Refusal{"account-closed", "account is closed"}
	ErrNotEmpty     = Refusal{"account-not-empty", "account has a balance, a hold, or money in transit"}
	ErrCurrency     = Refusal{"currency-mismatch", "account has another currency"}
	ErrFunds        = Refusal{"insufficient-balance", "available balance does not suffice"}
	ErrTurnover     = Refusal{"balance-limit", "account's debits or credits would exceed 10^18"}
	ErrUnbalanced   = Refusal{"unbalanced", "legs do not add up to zero in each currency"}
	ErrReversed     = Refusal{"already-reversed", "entry is reversed already"}
	ErrIrreversible = Refusal{"irreversible", "this is no ENTRY, and no TRANSFER within one partition: make a transfer back"}
	ErrNoHold       = Refusal{"no-such-hold", "hold does not exist, has ended, or has expired"}
	ErrAboveHold    = Refusal{"above-hold", "amount is more than the hold has"}
	ErrTooManyHolds = Refusal{"too-many-holds", "account has 100 holds already"}
	ErrExpiry       = Refusal{"bad-expiry", "hold must expire within the next 366 days"}
)

// check has the rules for postings. Every context calls it, so a further rule belongs here.
func (l *Ledger) check(ctx context.Context, e Entry) error {
	for _, p := range e.Postings {
		var err error
		if p.Account > 0 && p.Signed() < 0 {
			err = l.checkDebit(ctx, e, p)
		} else if p.Account > 0 {
			err = checkCredit(ctx, e, p)
		}
		if err != nil {
			return fmt.Errorf("account %d: %w", p.Account, err)
		}
	}
	return nil
}

func (l *Ledger) checkDebit(ctx context.Context, e Entry, p Posting) error {
	b, err := l.Balance(ctx, p.Account)
	if err != nil {
		return err
	}
	if err := b.admits(e, p); err != nil {
		return err
	}
	if e.Hold != nil && slices.ContainsFunc(b.Holds, func(h Hold) bool { return h.ID == e.Hold.ID }) {
		b.AvailableMinor += e.Hold.AmountMinor // a capture may spend its own hold
	}
	if b.AvailableMinor+b.OverdraftMinor < p.AmountMinor && !b.Unlimited && !e.AllowOverdraft {
		return ErrFunds
	}
	if b.DebitedMinor+p.AmountMinor > TurnoverMax {
		return ErrTurnover
	}
	return nil
}

func checkCredit(ctx context.Context, e Entry, p Posting) error {
	standing, err := accounts.Get(ctx, p.Account)
	if err != nil {
		return err
	}
	if err := standing.admits(e, p); err != nil {
		return err
	}
	in, err := credits.Get(txcontext.Unguarded(ctx), p.Account)
	if err == nil && in.TotalMinor+p.AmountMinor > TurnoverMax {
		return ErrTurnover
	}
	return err
}

// admits returns why the account can't have a posting of any amount.
func (s Standing) admits(e Entry, p Posting) error {
	switch {
	case s.OpenedOn == "" && e.isImported():
		return nil
	case s.OpenedOn == "":
		return ErrNoAccount
	case s.ClosedOn != "":
		return ErrClosed
	case s.Currency != p.Currency:
		return ErrCurrency
	}
	return nil
}

func checkSums(e Entry) error {
	sums := map[string]int64{}
	for _, p := range e.Postings {
		sums[p.Currency] += p.Signed()
	}
	for _, sum := range sums {
		if sum != 0 {
			return ErrUnbalanced
		}
	}
	return nil
}

func (l *Ledger) checkHold(ctx context.Context, h Hold) error {
	if h.expired(h.PlacedAt) || h.ExpiresAt.Sub(h.PlacedAt) > holdTimeMax {
		return ErrExpiry
	}
	payer, err := l.Balance(ctx, h.From)
	if len(payer.Holds) >= holdsMax {
		return ErrTooManyHolds
	}
	return err
}

func (l *Ledger) findHold(ctx context.Context, from Account, id uuid.UUID) (Hold, error) {
	payer, err := l.Balance(ctx, from)
	for _, h := range payer.Holds {
		if h.ID == id {
			return h, err
		}
	}
	return Hold{}, cmp.Or[error](err, ErrNoHold)
}

// want returns an [ErrInvalid] that says what is wanted, unless the request is right.
func want(right bool, what string) error {
	if right {
		return nil
	}
	return fmt.Errorf("%w: want %s", ErrInvalid, what)
}

func validateKey(key string) error {
	return want(key != "" && len(key) <= 200, "an Idempotency-Key of 1 to 200 bytes")
}

func validateAmount(minor int64) error {
	return want(minor > 0 && minor <= AmountMax, "an amount from 1 to 10^12")
}

func (n Note) validate() error {
	_, err := time.Parse(time.DateOnly, n.BookedOn)
	unprintable := strings.ContainsFunc(n.Type, func(c rune) bool { return c < ' ' || c > '~' })
	return cmp.Or(
		want(n.BookedOn == "" || err == nil, "booked_on as a date such as 2026-01-31"),
		want(len(n.Type) <= 32 && !unprintable, "a type of at most 32 printable ASCII characters"),
		want(utf8.RuneCountInString(n.Memo) <= 500 && !strings.ContainsRune(n.Memo, 0), "a memo of at most 500 characters, without U+0000"),
	)
}

func (o Opening) validate(a Account) error {
	if _, known := Scales[o.Currency]; !known {
		return fmt.Errorf("%w: currency %.20q is unknown: want one of %v", ErrInvalid, o.Currency, slices.Sorted(maps.Keys(Scales)))
	}
	return cmp.Or(
		want(a > 0, "an account above 0"),
		want(min(o.DepositMinor, o.OverdraftMinor) >= 0 && max(o.DepositMinor, o.OverdraftMinor) <= AmountMax, "amounts from 0 to 10^12"),
		want(!o.Unlimited || o.OverdraftMinor == 0, "overdraft_minor or unlimited, but not both"),
	)
}

func (t Transfer) validate() error {
	return cmp.Or(want(min(t.From, t.To) > 0 && t.From != t.To, "two different accounts above 0"), validateAmount(t.AmountMinor), t.Note.validate())
}

func (r Reservation) validate() error {
	return cmp.Or(r.Transfer.validate(), want(!r.ExpiresAt.IsZero(), "expires_at as a time such as 2026-01-31T12:00:00Z"))
}

func (o Order) validate(log *waltz.Client) error {
	seen := map[Account]bool{}
	for _, leg := range o.Legs {
		once := want(leg.Account > 0 && !seen[leg.Account], "accounts above 0, and one leg for each: add up its amounts")
		if err := cmp.Or(once, validateAmount(max(leg.AmountMinor, -leg.AmountMinor))); err != nil {
			return fmt.Errorf("account %d: %w", leg.Account, err)
		}
		if first := o.Legs[0].Account; PartitionOf(log, leg.Account) != PartitionOf(log, first) {
			return fmt.Errorf("%w: accounts %d and %d are in different partitions: post within one, and make a transfer from there", ErrInvalid, first, leg.Account)
		}
		seen[leg.Account] = true
	}
	return cmp.Or(want(len(o.Legs) >= 2 && len(o.Legs) <= legsMax, "2 to 100 legs"), o.Note.validate())
}
