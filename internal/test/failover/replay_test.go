package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/waltz"
)

// balances has each account, by its ID.
type balances map[int64]account

// columns are the two values of a row that are compared.
type columns [2]int64

// replay computes from the log what the tables must have. It shares no code with the applier.
type replay struct {
	log  *waltz.Client
	next [2]waltz.ID // by partition

	accounts balances
	bookings map[string]columns // amount, and how often it is applied
	cards    map[string]columns // number, and 1 if it has expired
	notes    map[string]columns // zeros
	keys     map[string]bool
	numbers  map[int64]bool
	broken   []error // rules that the log itself breaks
}

func newReplay(log *waltz.Client) *replay {
	return &replay{
		log: log, accounts: balances{}, bookings: map[string]columns{}, cards: map[string]columns{},
		notes: map[string]columns{}, keys: map[string]bool{}, numbers: map[int64]bool{},
	}
}

// catchUp reads the log to its end.
func (r *replay) catchUp(ctx context.Context) error {
	for p := range waltz.Partition(len(r.next)) {
		end, err := r.log.HighWaterMark(ctx, p)
		if err != nil {
			return err
		}
		for c, err := range r.log.Read(ctx, p, r.next[p], end) {
			if err != nil {
				return err
			}
			if err := r.apply(c); err != nil {
				r.broken = append(r.broken, fmt.Errorf("transaction %d:%d, %s: %w", p, c.ID, c.Data, err))
			}
			r.next[p] = c.ID + 1
		}
	}
	return nil
}

func (r *replay) apply(c waltz.Committed) error {
	return errors.Join(
		ifKind(c, "booked", r.book),
		ifKind(c, "card_issued", r.issue),
		ifKind(c, "card_expired", r.expire),
		ifKind(c, "noted", r.note),
	)
}

func ifKind[T any](c waltz.Committed, kind string, apply func(T) error) error {
	if c.Header != waltz.NewKind[T](kind).Header {
		return nil
	}
	var data T
	if err := json.Unmarshal(c.Data, &data); err != nil {
		return err
	}
	return apply(data)
}

func (r *replay) book(b booked) error {
	a := r.accounts[b.Account]
	a.Balance += b.Amount
	a.Bookings++
	r.accounts[b.Account] = a
	times := r.bookings[b.ID][1] + 1
	r.bookings[b.ID] = columns{times * b.Amount, times}
	err := once(r.keys, b.ID, "idempotency key")
	if b.Amount < 0 && a.Balance < 0 {
		return errors.Join(err, fmt.Errorf("overdraft: the balance is %d", a.Balance))
	}
	return err
}

func (r *replay) issue(c cardIssued) error {
	r.cards[c.ID] = columns{c.Number, 0}
	return errors.Join(once(r.keys, c.ID, "idempotency key"), once(r.numbers, c.Number, "unique number"))
}

func (r *replay) expire(e cardExpired) error {
	if r.expired(e.ID) {
		return errors.New("the timer has fired twice")
	}
	r.cards[e.ID] = columns{r.cards[e.ID][0], 1}
	return nil
}

func (r *replay) expired(card string) bool { return r.cards[card][1] == 1 }

func (r *replay) note(n noted) error {
	r.notes[n.ID] = columns{}
	return once(r.keys, n.ID, "idempotency key")
}

func once[K comparable](seen map[K]bool, value K, what string) error {
	if seen[value] {
		return fmt.Errorf("%s %v is committed twice", what, value)
	}
	seen[value] = true
	return nil
}
