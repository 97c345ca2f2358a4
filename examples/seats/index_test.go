package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	db "github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// The second release sells each customer only one seat.
func TestAddedIndex(t *testing.T) {
	o := options(waltztest.New(t, 1), db.At(filepath.Join(t.TempDir(), "seats.db")))
	old, _ := run(t, o, booked)
	require.NoError(t, put(t, old, Booking{"A1", 17}))

	seats := service.NewTable[string, Booking]("seats")
	byCustomer := service.NewUnique(seats, "customer", func(_ string, b Booking) (int64, bool) {
		return b.Customer, true
	})

	booked := service.Apply("booked", func(w *service.Writes, b Booking) { seats.Insert(w, b.Seat, b) }, seats)
	next, _ := run(t, o, booked)
	require.ErrorIs(t, put(t, next, Booking{"A2", 17}), service.ErrDuplicate)
	holder, err := byCustomer.Get(t.Context(), next, 17)
	require.NoError(t, err)
	require.Equal(t, "A1", holder.Key)
	require.ErrorIs(t, put(t, old, Booking{"A2", 17}), service.ErrFenced)
}
