package main

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
)

// A provider charges a customer once for each key.
type provider func(ctx context.Context, key, customer string, cents int64) error

func charge(pay provider) service.Event {
	return service.Effect("charge", func(ctx context.Context, key string, i Invoiced) (any, error) {
		if err := pay(ctx, key, i.Customer, i.Cents); err != nil {
			return nil, err
		}
		return Paid{i.Period}, nil
	}).With(service.ReactionOptions{
		Subject: service.SubjectField(func(i *Invoiced) *string { return &i.Customer }),
	})
}

var suspend = service.Then("suspend", 14*24*time.Hour, func(d *service.Decision, r Reminded) error {
	invoice, err := invoices.Read(d, r.Period)
	if err != nil {
		return err
	}
	if invoice.Paid {
		return service.Unchanged()
	}
	return d.Put(Canceled{ID: r.Period.Subscription})
})

var renew = service.At("renew", subscriptions, "renews_at", func(d *service.Decision, id uuid.UUID, s Subscription) error {
	due := *s.RenewsAt
	next := due.AddDate(0, 1, min(0, 28-due.Day())) // every month has a 28th
	return d.Put(Invoiced{Period: Period{id, due.Format("2006-01")}, Customer: s.Customer, Cents: prices[s.Plan], Next: next})
})

var closeMonth = service.Every("close_month", "0 3 1 * *", "UTC", func(d *service.Decision, at time.Time) error {
	return d.Put(MonthClosed{Month: at.AddDate(0, -1, 0).Format("2006-01")})
})

var remind = service.ForEach("remind", unpaidIn,
	func(m MonthClosed) string { return m.Month },
	func(d *service.Decision, _ MonthClosed, p Period, _ Invoice) error {
		return d.Put(Reminded{p})
	})
