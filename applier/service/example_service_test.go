package service_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

// Booking is a kind of event, and also a row of the table.
type Booking struct {
	Seat     string `waltz:"key"`
	Customer int64
}

// bookings is an SQL table that Waltz creates and writes.
var bookings = service.NewTable[string, Booking]("bookings")

// seatBooked says what a Booking does to the table.
var seatBooked = service.Apply("booked", func(w *service.Writes, b Booking) {
	bookings.Insert(w, b.Seat, b)
}, bookings)

// bookSeat is a decision. If another instance was faster, it is called again.
func bookSeat(d *service.Decision, b Booking) error {
	if bookings.Has(d, b.Seat) {
		return service.Decline(errors.New("the seat is taken"))
	}
	return d.Put(b)
}

// startTheatre runs a service with a log and a database in a temporary folder.
func startTheatre(events ...service.Event) (s *service.Service, stop func()) {
	dir, err := os.MkdirTemp("", "theatre")
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s, err = service.Open(ctx, service.Options{
		Name:     "theatre",
		Log:      "file://" + dir + "/log",
		Schemes:  []waltz.Scheme{embedded.Scheme},
		Database: sqlite.At(dir + "/theatre.db"),
	}, events...)
	if err != nil {
		log.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	return s, func() {
		cancel()
		if err := <-done; err != nil {
			log.Fatal(err)
		}
		os.RemoveAll(dir)
	}
}

// This service sells the seats of a theatre. However many instances of it run, no seat is sold
// twice. The other examples use its table, its kind, its decision and startTheatre.
func Example() {
	ctx := context.Background()
	s, stop := startTheatre(seatBooked)
	defer stop()

	for _, b := range []Booking{{"A1", 17}, {"A1", 18}} {
		_, err := s.Decide(ctx, "", func(d *service.Decision) error { return bookSeat(d, b) })
		fmt.Printf("customer %d: %v\n", b.Customer, s.CodeOf(err))
	}

	b, err := bookings.Get(ctx, s, "A1")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("A1 belongs to customer", b.Customer)
	// Output:
	// customer 17: ok
	// customer 18: declined
	// A1 belongs to customer 17
}
