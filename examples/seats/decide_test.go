package main

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestASeatIsSoldOnce(t *testing.T) {
	box := service.NewSandbox(booked)
	require.NoError(t, box.Given(Booking{"A1", 17}))

	_, err := box.When(func(d *service.Decision) error { return book(d, Booking{"A1", 18}) })
	require.Equal(t, service.CodeDeclined, box.CodeOf(err))
	row, _ := seats.In(box, "A1")
	require.EqualValues(t, 17, row.Customer)
}

// Cancellation says that a customer gives a seat back.
type Cancellation struct {
	Seat     string
	Customer int64
}

var cancelled = service.Apply("cancelled", func(w *service.Writes, c Cancellation) { seats.Delete(w, c.Seat) }, seats)

func cancel(d *service.Decision, c Cancellation) error {
	b, err := seats.Read(d, c.Seat)
	if err != nil {
		return err // 404 if the seat is free
	}
	if b.Customer != c.Customer {
		return service.Decline(errors.New("this is not your seat"))
	}
	return d.Put(c)
}

func TestCancel(t *testing.T) {
	for request, want := range map[Cancellation]service.Code{
		{"A1", 17}: service.CodeOK,
		{"A1", 18}: service.CodeDeclined,
		{"A9", 0}:  service.CodeNotFound,
	} {
		box := service.NewSandbox(booked, cancelled)
		require.NoError(t, box.Given(Booking{"A1", 17}))
		_, err := box.When(func(d *service.Decision) error { return cancel(d, request) })
		require.Equal(t, want, box.CodeOf(err))
		_, sold := seats.In(box, "A1")
		require.Equal(t, want != service.CodeOK, sold)
	}
}
