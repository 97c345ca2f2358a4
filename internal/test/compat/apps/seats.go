package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"

	"github.com/waltz-log/waltz/applier/service"
)

type booking struct{ Seat string }

// runSeats serves a service with its own SQL, which allows one booking for each seat.
func runSeats(ctx context.Context) error {
	parameter := "$1"
	if strings.HasPrefix(os.Getenv("WALTZ_DB"), "mysql") {
		parameter = "?"
	}

	seats := service.NewEntity("seat", func(ctx context.Context, view service.View, seat string) (n int, err error) {
		err = view.QueryRow(ctx, `SELECT count(*) FROM bookings WHERE seat = `+parameter, seat).Scan(&n)
		return n, err
	})
	booked := service.On("booked", func(ctx context.Context, tx service.Tx, b booking) error {
		return tx.Exec(ctx, `INSERT INTO bookings VALUES (`+parameter+`)`, b.Seat)
	}, service.Changes(seats, func(b booking) string { return b.Seat }))
	book := func(d *service.Decision, b booking) error {
		n, err := seats.Read(d, b.Seat)
		if err != nil {
			return err
		}
		if n > 0 {
			return service.Decline(errors.New("this seat is taken"))
		}
		return d.Put(b)
	}

	// Without a key and without IF NOT EXISTS, it shows if a booking or this statement is applied twice.
	o := service.Options{Name: "seats", Tables: []string{`CREATE TABLE bookings (seat VARCHAR(20))`}}
	return serveService(ctx, o, func(s *service.Service, mux *http.ServeMux) {
		mux.Handle("POST /bookings", service.Handle(s, book))
	}, booked)
}
