package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/waltz-log/waltz/txcontext"
)

// Opening asks for an account, with a first deposit from the bank's cash.
type Opening struct {
	Terms
	DepositMinor int64 `json:"deposit_minor"`
}

// OpenAccount opens an account. That happens once, so its number is the idempotency key.
func (l *Ledger) OpenAccount(ctx context.Context, a Account, o Opening) (Receipt, error) {
	o.Currency = cmp.Or(o.Currency, HomeCurrency)
	if err := o.validate(a); err != nil {
		return Receipt{}, err
	}
	p := PartitionOf(l.Log, a)
	return l.run(ctx, p, fmt.Sprint("open:", a), o, func(ctx context.Context, _ Tables, _ *txcontext.Builder) (Entry, error) {
		e := Entry{Kind: KindOpened, Note: l.filled(Note{}, "OPENING"), Account: a, Terms: o.Terms, AmountMinor: o.DepositMinor}
		if o.Currency != HomeCurrency {
			e.Kind = KindOpenedForeign
		}
		if o.DepositMinor > 0 {
			e.From, e.To, e.Postings = Cash(p), a, e.Move(Cash(p), a)
		}
		_, exists, err := accounts.Find(ctx, a)
		if exists {
			return e, ErrExists
		}
		return e, err
	})
}

const selectSent = `SELECT id FROM crossings JOIN entries USING (partition_no, id) WHERE step < 3 AND from_account = $1 LIMIT 1`

// CloseAccount closes an empty account for good. Money that it has sent must have arrived, or it might come back.
func (l *Ledger) CloseAccount(ctx context.Context, a Account) (Receipt, error) {
	return l.run(ctx, PartitionOf(l.Log, a), fmt.Sprint("close:", a), a, func(ctx context.Context, t Tables, b *txcontext.Builder) (Entry, error) {
		// These locks guard the balance, and the sending of money. Its arrival takes no lock here, but is final.
		b.Read(debits.Lock(a), credits.Lock(a))
		inTransit, err := t.Select(txcontext.Unguarded(ctx), func(id *int64) []any { return []any{id} }, selectSent, a)
		if err != nil {
			return Entry{}, err
		}
		account, err := l.Balance(ctx, a)
		switch {
		case err != nil:
			return Entry{}, err
		case account.OpenedOn == "":
			return Entry{}, ErrNoAccount
		case account.BalanceMinor != 0 || len(account.Holds) > 0 || len(inTransit) > 0:
			const has = "%w: the balance is %d minor units, and %d holds are open"
			return Entry{}, fmt.Errorf(has, ErrNotEmpty, account.BalanceMinor, len(account.Holds))
		}
		return Entry{Kind: KindClosed, Note: l.filled(Note{}, ""), Account: a, Currency: account.Currency}, nil
	})
}

// Transfer asks to move money between two accounts with the same currency.
type Transfer struct {
	From        Account `json:"from"`
	To          Account `json:"to"`
	AmountMinor int64   `json:"amount_minor"`
	Note
}

// Transfer moves money. To another partition, it only sends it, and [Ledger.Settle] does the rest.
func (l *Ledger) Transfer(ctx context.Context, key string, t Transfer) (Receipt, error) {
	if err := cmp.Or(validateKey(key), t.validate()); err != nil {
		return Receipt{}, err
	}
	key = fmt.Sprintf("transfer:%d/%s", t.From, key)
	return l.run(ctx, PartitionOf(l.Log, t.From), key, t, func(ctx context.Context, _ Tables, _ *txcontext.Builder) (Entry, error) {
		return l.decideTransfer(ctx, t, nil)
	})
}

func (l *Ledger) decideTransfer(ctx context.Context, t Transfer, captured *Hold) (Entry, error) {
	sender, err := accounts.Get(ctx, t.From)
	if err != nil {
		return Entry{}, err
	}
	e := Entry{Kind: KindTransfer, Note: l.filled(t.Note, "TRANSFER"), From: t.From, To: t.To, AmountMinor: t.AmountMinor}
	e.Currency, e.Hold = sender.Currency, captured
	e.Postings = e.Move(t.From, t.To)
	if here := PartitionOf(l.Log, t.From); here != PartitionOf(l.Log, t.To) {
		e.Kind, e.Postings = KindOut, e.Move(t.From, Transit(here))
	}
	return e, l.check(ctx, e)
}

// Settle takes the next step of a transfer in transit, whose Origin is set. If it has a Reason, the money goes
// back. Otherwise it is credited or refused. Those two share a key, so nobody can return what another has credited.
func (l *Ledger) Settle(ctx context.Context, sent Entry) (Receipt, error) {
	here, there := sent.Origin.Partition, PartitionOf(l.Log, sent.To)
	origin := fmt.Sprintf("%d/%d", here, sent.Origin.ID)
	if sent.Reason != "" {
		sent.Kind, sent.Postings = KindReturned, sent.Move(Transit(here), sent.From)
		return l.run(ctx, here, "return:"+origin, origin, func(context.Context, Tables, *txcontext.Builder) (Entry, error) { return sent, nil })
	}
	return l.run(ctx, there, "in:"+origin, origin, func(ctx context.Context, _ Tables, _ *txcontext.Builder) (Entry, error) {
		e := sent
		e.Kind, e.Postings = KindIn, e.Move(Transit(there), e.To)
		err := l.check(ctx, e)
		if refusal, refused := errors.AsType[Refusal](err); refused {
			e.Kind, e.Postings, e.Reason, err = KindRefused, nil, refusal.Text, nil
		}
		return e, err
	})
}

// Order asks for an entry with several legs.
type Order struct {
	Legs []Leg `json:"legs"`
	Note
}

// Leg credits an account in its currency, or debits it if the amount is negative.
type Leg struct {
	Account     Account `json:"account"`
	AmountMinor int64   `json:"amount_minor"`
}

// Post commits all legs of an order, or none. They need one partition, because no transaction spans two.
func (l *Ledger) Post(ctx context.Context, key string, o Order) (Receipt, error) {
	if err := cmp.Or(validateKey(key), o.validate(l.Log)); err != nil {
		return Receipt{}, err
	}
	p := PartitionOf(l.Log, o.Legs[0].Account)
	return l.run(ctx, p, "entry:"+key, o, func(ctx context.Context, _ Tables, _ *txcontext.Builder) (Entry, error) {
		e := Entry{Kind: KindEntry, Note: l.filled(o.Note, "ENTRY")}
		for _, leg := range o.Legs {
			account, err := accounts.Get(ctx, leg.Account)
			if err != nil {
				return e, err
			}
			e.Postings = append(e.Postings, newPosting(leg.Account, account.Currency, leg.AmountMinor))
		}
		if err := l.check(ctx, e); err != nil {
			return e, err
		}
		return e, checkSums(e)
	})
}

const selectOpposite = `SELECT account_id, currency, -p.amount_minor FROM postings p JOIN entries USING (partition_no, id)
	WHERE partition_no = $1 AND id = $2 AND kind IN ('ENTRY', 'TRANSFER') ORDER BY account_id`

// Reverse commits the opposite of an entry, once. The rules hold as for any other entry.
func (l *Ledger) Reverse(ctx context.Context, key string, at Position, n Note) (Receipt, error) {
	if err := cmp.Or(validateKey(key), n.validate()); err != nil {
		return Receipt{}, err
	}
	return l.run(ctx, at.Partition, "reversal:"+key, []any{at, n}, func(ctx context.Context, t Tables, _ *txcontext.Builder) (Entry, error) {
		fields := func(p *Posting) []any { return []any{&p.Account, &p.Currency, &p.AmountMinor} }
		opposite, err := t.Select(txcontext.Unguarded(ctx), fields, selectOpposite, at.Partition, at.ID) // postings never change
		if err != nil || len(opposite) == 0 {
			return Entry{}, cmp.Or[error](err, ErrIrreversible)
		}
		if _, reversed, err := reversals.Find(ctx, at); err != nil || reversed {
			return Entry{}, cmp.Or[error](err, ErrReversed)
		}
		e := Entry{Kind: KindReversal, Note: l.filled(n, "REVERSAL"), Reverses: &at}
		for _, p := range opposite {
			e.Postings = append(e.Postings, newPosting(p.Account, p.Currency, p.AmountMinor))
		}
		return e, l.check(ctx, e)
	})
}

// Reservation asks for a hold.
type Reservation struct {
	Transfer
	ExpiresAt time.Time `json:"expires_at"`
}

// PlaceHold reserves the money for a transfer, if that transfer could be made now.
func (l *Ledger) PlaceHold(ctx context.Context, key string, r Reservation) (Receipt, error) {
	if err := cmp.Or(validateKey(key), r.validate()); err != nil {
		return Receipt{}, err
	}
	return l.run(ctx, PartitionOf(l.Log, r.From), "hold:"+key, r, func(ctx context.Context, _ Tables, b *txcontext.Builder) (Entry, error) {
		hold := Hold{b.NewID(), r.From, r.To, r.AmountMinor, l.Now().UTC(), r.ExpiresAt.UTC()}
		if err := l.checkHold(ctx, hold); err != nil {
			return Entry{}, err
		}
		transfer, err := l.decideTransfer(ctx, r.Transfer, nil)
		return Entry{Kind: KindHeld, Note: l.filled(r.Note, "HOLD"), Hold: &hold, Currency: transfer.Currency}, err
	})
}

// Capture asks for all or a part of a hold.
type Capture struct {
	AmountMinor int64 `json:"amount_minor"`
	Note
}

// CaptureHold transfers money that a hold has reserved, and releases the rest.
func (l *Ledger) CaptureHold(ctx context.Context, key string, from Account, id uuid.UUID, c Capture) (Receipt, error) {
	if err := cmp.Or(validateKey(key), validateAmount(c.AmountMinor), c.validate()); err != nil {
		return Receipt{}, err
	}
	request := []any{from, id, c}
	return l.run(ctx, PartitionOf(l.Log, from), "capture:"+key, request, func(ctx context.Context, _ Tables, _ *txcontext.Builder) (Entry, error) {
		hold, err := l.findHold(ctx, from, id)
		if err != nil || c.AmountMinor > hold.AmountMinor {
			return Entry{}, cmp.Or[error](err, ErrAboveHold)
		}
		return l.decideTransfer(ctx, Transfer{from, hold.To, c.AmountMinor, c.Note}, &hold)
	})
}

// ReleaseHold ends a hold, and moves no money.
func (l *Ledger) ReleaseHold(ctx context.Context, key string, from Account, id uuid.UUID) (Receipt, error) {
	if err := validateKey(key); err != nil {
		return Receipt{}, err
	}
	request := []any{from, id}
	return l.run(ctx, PartitionOf(l.Log, from), "release:"+key, request, func(ctx context.Context, _ Tables, _ *txcontext.Builder) (Entry, error) {
		hold, err := l.findHold(ctx, from, id)
		return Entry{Kind: KindReleased, Note: l.filled(Note{}, "RELEASE"), Hold: &hold}, err
	})
}

// Import commits a booking of another system, which is a TRANSFER between an account and [Cash].
// The caller validates it, and gives its key a prefix.
func (l *Ledger) Import(ctx context.Context, key string, e Entry) (Receipt, error) {
	p, request := PartitionOf(l.Log, max(e.From, e.To)), Transfer{e.From, e.To, e.AmountMinor, e.Note}
	return l.run(ctx, p, key, request, func(ctx context.Context, _ Tables, _ *txcontext.Builder) (Entry, error) { return e, l.check(ctx, e) })
}
