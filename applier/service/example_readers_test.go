package service_test

import (
	"context"
	"fmt"
	"log"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

// A subscription gets events in the order of the log. The package example declares the service.
func ExampleSubscribe() {
	broker := make(chan string, 2) // stands for a message broker
	publish := service.Subscribe("publish", func(_ context.Context, batch []service.Message) error {
		for _, m := range batch {
			// After a crash, a batch may come again. Give m.Key to the broker, which drops repeats.
			broker <- fmt.Sprintf("%s: %+v", m.Kind, m.Event)
		}
		return nil
	}, Booking{})
	s, stop := startTheatre(seatBooked, publish)
	defer stop()

	for _, b := range []Booking{{"A1", 17}, {"A2", 18}} {
		_, err := s.Decide(context.Background(), "", func(d *service.Decision) error { return bookSeat(d, b) })
		if err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(<-broker)
	fmt.Println(<-broker)
	// Output:
	// booked: {Seat:A1 Customer:17}
	// booked: {Seat:A2 Customer:18}
}

// A seat is booked, and then passed on to another customer. The package example declares the service.
func ExampleTable_History() {
	type PassedOn struct {
		Seat string
		To   int64
	}
	passedOn := service.Apply("passed on", func(w *service.Writes, p PassedOn) {
		bookings.Update(w, p.Seat, func(b *Booking) { b.Customer = p.To })
	}, bookings)
	ctx := context.Background()
	s, stop := startTheatre(seatBooked, passedOn)
	defer stop()

	for _, event := range []any{Booking{"A1", 17}, Booking{"A2", 17}, PassedOn{"A1", 18}} {
		if _, err := s.Decide(ctx, "", func(d *service.Decision) error { return d.Put(event) }); err != nil {
			log.Fatal(err)
		}
	}

	for step, err := range bookings.History(ctx, s, "A1") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: %+v -> %+v\n", step.Kind, step.Before, step.After)
	}
	// Output:
	// booked: <nil> -> &{Seat:A1 Customer:17}
	// passed on: &{Seat:A1 Customer:17} -> &{Seat:A1 Customer:18}
}

// A report ranks the customers by their seats. The package example declares the service.
func ExampleNewReport() {
	type Rank struct{ Customer, Seats int64 }
	ranking := service.NewReport[Rank]("ranking", reports.Select(
		`SELECT customer, count(*) AS seats FROM bookings GROUP BY customer`))
	ctx := context.Background()
	s, stop := startTheatre(seatBooked, ranking.Event())
	defer stop()

	for _, b := range []Booking{{"A1", 17}, {"A2", 18}, {"A3", 18}} {
		if _, err := s.Decide(ctx, "", func(d *service.Decision) error { return bookSeat(d, b) }); err != nil {
			log.Fatal(err)
		}
	}

	// Get includes every event that was committed before the call.
	ranks, err := ranking.Get(ctx, s, "ORDER BY seats DESC LIMIT $1", 10)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%+v\n", ranks)
	// Output: [{Customer:18 Seats:2} {Customer:17 Seats:1}]
}
