package main

import (
	"math"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/payments/books"
	"github.com/waltz-log/waltz/examples/payments/ledger"
)

const holdBody = `{"Payer":"customer","Payee":%q,"Amount":%d,"ExpiresAt":"2200-01-01T00:00:00Z"}`

// fund opens three accounts, and returns the entry that gives the customer 1000.
func (c client) fund() uuid.UUID {
	c.open("EUR", true, "bank")
	c.open("EUR", false, "customer", "shop")
	return c.transfer(200, "bank", "customer", 1000)
}

func TestAHoldIsCapturedOrReleasedOnce(t *testing.T) {
	c := newLedger(t)
	c.fund()

	captured := c.post(200, "/holds", holdBody, "shop", 700)
	released := c.post(200, "/holds", holdBody, "shop", 300)
	c.post(409, "/holds", holdBody, "shop", 1)
	c.transfer(409, "customer", "shop", 1)
	c.post(409, "/closures", `{"Account":"customer"}`)

	c.post(400, "/captures", `{"Hold":%q,"Amount":701}`, captured)
	c.post(200, "/captures", `{"Hold":%q,"Amount":650}`, captured)
	c.post(200, "/releases", `{"Hold":%q}`, released)

	for _, ended := range []uuid.UUID{captured, released} {
		c.post(404, "/captures", `{"Hold":%q,"Amount":1}`, ended)
		c.post(404, "/releases", `{"Hold":%q}`, ended)
	}
	require.Equal(t, books.Account{Currency: "EUR", Balance: 350, Lines: 2}, c.account("customer"))
}

func TestACardsHoldExpiresInTheLedger(t *testing.T) {
	box := service.NewSandbox(ledger.Events...)
	box.Now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	held := books.Held{ID: uuid.New(), Hold: books.Hold{Payer: "a", Payee: "b", Amount: 5, ExpiresAt: box.Now.Add(time.Hour)}}
	require.NoError(t, box.Given(books.Opened{Account: "a"}, books.Authorized{Held: held}))

	box.Now = held.ExpiresAt
	_, late := box.When(service.Putting(func(d *service.Decision) (books.Posted, error) {
		return ledger.Capture(d, ledger.Settlement{Hold: held.ID, Amount: 5})
	}))
	happened, err := box.Advance(time.Second)

	require.ErrorContains(t, late, "has expired")
	require.NoError(t, err)
	require.Equal(t, []any{books.Released(held)}, happened)
}

func TestAnEntryIsReversedOnceAndWithoutAnOverdraft(t *testing.T) {
	c := newLedger(t)
	deposit := c.fund()
	payment := c.transfer(200, "customer", "shop", 300)
	c.transfer(200, "customer", "shop", 400)

	c.post(200, "/reversals", `{"Entry":%q}`, payment)
	c.post(409, "/reversals", `{"Entry":%q}`, payment)
	c.post(409, "/reversals", `{"Entry":%q}`, deposit)

	require.Equal(t, []int64{600, 400}, c.balances("customer", "shop"))
}

func TestWrongRequestsChangeNothing(t *testing.T) {
	c := newLedger(t)
	c.fund()
	c.open("USD", false, "abroad")

	c.post(409, "/accounts", `{"Account":"customer","Currency":"USD"}`)
	c.post(400, "/entries", `{}`)
	c.transfer(404, "customer", "nobody", 1)
	c.post(409, "/holds", holdBody, "abroad", 1)
	for _, amount := range []int64{0, math.MinInt64, math.MaxInt64} {
		c.transfer(400, "bank", "customer", amount)
		c.post(400, "/holds", holdBody, "shop", amount)
	}

	require.Equal(t, books.Account{Currency: "EUR", Balance: 1000, Lines: 1}, c.account("customer"))
}
