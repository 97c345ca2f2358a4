package main

import "github.com/waltz-log/waltz/applier/service"

type counter struct{ Total int64 }

type rewarded struct{ Customer int64 }

var (
	visits  = service.NewTable[int64, counter]("visits")
	rewards = service.NewTable[int64, counter]("rewards")
)

// loyaltyEvents returns the declarations of the service loyalty. It counts the bookings of each
// customer, and answers each booking with a transaction of its own.
func loyaltyEvents() []service.Event {
	count := func(c *counter) { c.Total++ }

	return []service.Event{
		service.Follow("booked", func(w *service.Writes, b booked) { visits.Upsert(w, b.Customer, count) }, visits),
		service.Apply("rewarded", func(w *service.Writes, r rewarded) { rewards.Upsert(w, r.Customer, count) }, rewards),
		service.Then("reward", 0, func(d *service.Decision, b booked) error { return d.Put(rewarded{Customer: b.Customer}) }),
	}
}
