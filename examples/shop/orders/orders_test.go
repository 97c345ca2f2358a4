package main

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/examples/shop/stock"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var cups = stock.Reserved{Item: 17, Order: 1, Pieces: 8}

// reserved returns a sandbox with an order. Its provider always gives the same answer.
func reserved(t *testing.T, answer *error) *service.Sandbox {
	box := service.NewSandbox(events(func(context.Context, string, string, stock.Reserved) error { return *answer }, 15*time.Minute)...)
	require.NoError(t, box.Given(stock.Delivered{Item: 17, Pieces: 10}, cups))
	return box
}

func TestPaidOrderIsKept(t *testing.T) {
	happened, err := reserved(t, new(error)).Advance(time.Hour)
	require.NoError(t, err)
	require.Equal(t, []any{charged(cups)}, happened)
}

func TestUnpaidOrderIsReleased(t *testing.T) {
	refusal := service.Decline(errors.New("no money"))
	box := reserved(t, &refusal)

	happened, err := box.Advance(14 * time.Minute)
	require.NoError(t, err)
	require.Empty(t, happened)

	happened, err = box.Advance(time.Minute)
	require.NoError(t, err)
	require.Equal(t, []any{stock.Released(cups)}, happened)
	shelf, _ := items.In(box, 17)
	require.EqualValues(t, 10, shelf.Left)
}

func TestLateChargeIsRefunded(t *testing.T) {
	answer := errors.New("the provider is down")
	box := reserved(t, &answer)
	happened, err := box.Advance(time.Hour)
	require.ErrorIs(t, err, answer)
	require.Equal(t, []any{stock.Released(cups)}, happened)

	answer = nil
	happened, err = box.Advance(0)
	require.NoError(t, err)
	require.Equal(t, []any{charged(cups), refundDue(cups), refunded(cups)}, happened)
}

// The log and the database of a shop without reservations go on.
func TestOlderShopOpens(t *testing.T) {
	log := waltztest.New(t, 2)
	o := service.Options{
		Name: "orders", Edition: 2, Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()},
		Database: sqlite.At(filepath.Join(t.TempDir(), "orders.db")),
	}
	leftAfter := func(events []service.Event, transactions ...any) int64 {
		s, err := service.Open(t.Context(), o, events...)
		require.NoError(t, err)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- s.Run(ctx) }()
		defer func() { stop(); require.NoError(t, <-ended) }()
		for _, value := range transactions {
			_, err := s.Decide(ctx, "", func(d *service.Decision) error { return d.Put(value) })
			require.NoError(t, err)
		}
		require.NoError(t, s.CatchUp(ctx))
		shelf, err := items.Get(ctx, s, 17)
		require.NoError(t, err)
		return shelf.Left
	}
	require.EqualValues(t, 9, leftAfter(stock.Events(items, add, take, take), stock.Delivered{Item: 17, Pieces: 10}, stock.Ordered{Item: 17, Pieces: 1}))
	require.EqualValues(t, 1, leftAfter(events(func(context.Context, string, string, stock.Reserved) error { return nil }, time.Hour), cups))
}
