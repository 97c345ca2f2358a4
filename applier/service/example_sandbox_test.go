package service_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

// A sandbox tests a decision without a log and without a database. The package example declares
// the table, the kind and the decision.
func ExampleSandbox() {
	box := service.NewSandbox(seatBooked)
	if err := box.Given(Booking{Seat: "A1", Customer: 17}); err != nil {
		log.Fatal(err)
	}

	for _, b := range []Booking{{"A1", 18}, {"A2", 18}} {
		_, err := box.When(func(d *service.Decision) error { return bookSeat(d, b) })
		row, _ := bookings.In(box, b.Seat)
		fmt.Printf("%s: %v, belongs to customer %d\n", b.Seat, box.CodeOf(err), row.Customer)
	}
	// Output:
	// A1: declined, belongs to customer 17
	// A2: ok, belongs to customer 18
}

// A follow-up without a delay is the next step of a process: each booking earns its customer ten
// points. Pass a reaction to Open with the kinds. Here a sandbox runs it.
func ExampleThen() {
	type Account struct{ Points int64 }
	accounts := service.NewTable[int64, Account]("accounts")

	type Reward struct{ Customer, Points int64 }
	rewarded := service.Apply("rewarded", func(w *service.Writes, r Reward) {
		accounts.Upsert(w, r.Customer, func(a *Account) { a.Points += r.Points })
	}, accounts)

	reward := service.Then("reward", 0, func(d *service.Decision, b Booking) error {
		return d.Put(Reward{Customer: b.Customer, Points: 10})
	})

	box := service.NewSandbox(seatBooked, rewarded, reward)
	if err := box.Given(Booking{"A1", 17}, Booking{"A2", 17}); err != nil {
		log.Fatal(err)
	}
	if _, err := box.Advance(0); err != nil {
		log.Fatal(err)
	}
	account, _ := accounts.In(box, 17)
	fmt.Println(account.Points, "points")
	// Output: 20 points
}

// A follow-up with a delay is a timer. It is never canceled: it checks whether it is still needed.
// This one expires an order that is not paid within 15 minutes.
func ExampleThen_timer() {
	type Order struct{ Paid bool }
	orders := service.NewTable[int64, Order]("orders")

	type Placed struct{ Order int64 }
	placed := service.Apply("placed", func(w *service.Writes, p Placed) {
		orders.Insert(w, p.Order, Order{})
	}, orders)

	type Paid struct{ Order int64 }
	paid := service.Apply("paid", func(w *service.Writes, p Paid) {
		orders.Update(w, p.Order, func(o *Order) { o.Paid = true })
	}, orders)

	type Expired struct{ Order int64 }
	expired := service.Apply("expired", func(w *service.Writes, e Expired) {
		orders.Delete(w, e.Order)
	}, orders)

	expire := service.Then("expire", 15*time.Minute, func(d *service.Decision, p Placed) error {
		order, err := orders.Read(d, p.Order)
		if err != nil {
			return err
		}
		if order.Paid {
			return service.Unchanged()
		}
		return d.Put(Expired(p))
	})

	box := service.NewSandbox(placed, paid, expired, expire)
	if err := box.Given(Placed{1}, Placed{2}, Paid{1}); err != nil {
		log.Fatal(err)
	}
	for _, wait := range []time.Duration{14 * time.Minute, time.Minute} {
		committed, err := box.Advance(wait)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%v later, expired: %+v\n", wait, committed)
	}
	// Output:
	// 14m0s later, expired: []
	// 1m0s later, expired: [{Order:2}]
}

// An effect calls the outside world after a commit. Pass it to Open with the kinds. The package
// example declares the service.
func ExampleEffect() {
	outbox := make(chan string, 1) // stands for a mail provider
	mail := service.Effect("mail", func(_ context.Context, key string, b Booking) (any, error) {
		// After a crash, this may run again. Give key to the provider as its idempotency key.
		outbox <- fmt.Sprintf("to customer %d: seat %s is yours", b.Customer, b.Seat)
		return nil, nil // no transaction follows
	})
	s, stop := startTheatre(seatBooked, mail)
	defer stop()

	_, err := s.Decide(context.Background(), "", func(d *service.Decision) error {
		return bookSeat(d, Booking{Seat: "A1", Customer: 17})
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-outbox)
	// Output: to customer 17: seat A1 is yours
}

// The effect mail began in the service theatre, and moves to the service mailer. A sandbox has one
// service, so each of them gets its own here.
func ExampleEvent_MovedFrom() {
	send := func(_ context.Context, _ string, b Booking) (any, error) {
		fmt.Println("mail to customer", b.Customer)
		return nil, nil
	}

	// The old service no longer runs the effect, and the new service continues it.
	theatre := []service.Event{seatBooked, service.Ignore("mail")}
	mailer := []service.Event{seatBooked, service.Effect("mail", send).MovedFrom("theatre")}

	for _, declared := range [][]service.Event{theatre, mailer} {
		box := service.NewSandbox(declared...)
		if err := box.Given(Booking{"A1", 17}); err != nil {
			log.Fatal(err)
		}
		if _, err := box.Advance(0); err != nil {
			log.Fatal(err)
		}
	}
	// Output: mail to customer 17
}
