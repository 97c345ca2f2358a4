// Package subscriptions bills subscribers. It shows a unique index, a timer in a column, a schedule
// with a fan-out, and a report.
package subscriptions

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

// Subscription is a row, and the transaction that adds it.
type Subscription struct {
	ID       uuid.UUID `waltz:"key"`
	Address  string    // the log keeps it forever: see docs/services/personal-data.md
	Plan     string
	RenewsAt *time.Time // nil: it is canceled
}

// Period is a month of a subscription, such as 2026-01.
type Period struct {
	Subscription uuid.UUID
	Month        string
}

// The other transactions. Invoice and Statement are also rows.
type (
	Moved struct {
		ID      uuid.UUID
		Address string
	}
	Canceled struct{ ID uuid.UUID }
	Invoice  struct {
		Period
		Cents     int64
		PaidUntil time.Time
	}
	MonthClosed struct{ Month string }
	Statement   struct {
		Period
		Address string
		Cents   int64
	}
)

var (
	prices        = map[string]int64{"basic": 900, "pro": 2900}
	subscriptions = service.NewTable[uuid.UUID, Subscription]("subscriptions")
	invoices      = service.NewTable[Period, Invoice]("invoices")
	statements    = service.NewTable[Period, Statement]("statements")
	months        = service.NewTable[string, MonthClosed]("months")

	byMonth   = service.NewKeyGroup(invoices, "month", func(p Period) string { return p.Month })
	byAddress = service.NewUnique(subscriptions, "address", func(_ uuid.UUID, s Subscription) (string, bool) { return strings.ToLower(s.Address), true })
	byRenewal = service.NewSortedGroup(subscriptions, "renewal", func(_ uuid.UUID, s Subscription) (string, time.Time, bool) {
		return "active", *cmp.Or(s.RenewsAt, new(time.Time)), s.RenewsAt != nil
	})
)

// Revenue is a row of the report.
type Revenue struct {
	Month, Plan     string
	Invoices, Cents int64
}

var revenue = service.NewReport[Revenue]("revenue", reports.Select(`
	SELECT i.month, s.plan, count(*) AS invoices, sum(i.cents) AS cents
	FROM invoices i JOIN subscriptions s ON s.id = i.subscription
	GROUP BY i.month, s.plan`))

// Events are for service.Open.
var Events = []service.Event{
	service.Apply("subscribed", func(w *service.Writes, s Subscription) { subscriptions.Insert(w, s.ID, s) }, subscriptions),
	service.Apply("moved", func(w *service.Writes, m Moved) {
		subscriptions.Update(w, m.ID, func(s *Subscription) { s.Address = m.Address })
	}, subscriptions),
	service.Apply("canceled", func(w *service.Writes, c Canceled) {
		subscriptions.Update(w, c.ID, func(s *Subscription) { s.RenewsAt = nil })
	}, subscriptions),
	service.Apply("invoiced", func(w *service.Writes, i Invoice) {
		invoices.Insert(w, i.Period, i)
		subscriptions.Update(w, i.Subscription, func(s *Subscription) { s.RenewsAt = &i.PaidUntil })
	}, invoices, subscriptions),
	service.Apply("month_closed", func(w *service.Writes, m MonthClosed) { months.Insert(w, m.Month, m) }, months),
	service.Apply("stated", func(w *service.Writes, s Statement) { statements.Insert(w, s.Period, s) }, statements),

	service.At("renew", subscriptions, "renews_at", renew),
	service.Every("close_month", "0 3 1 * *", "UTC", closeMonth),
	service.ForEach("statement", byMonth, func(m MonthClosed) string { return m.Month }, state),
	revenue.Event(),
}

// Subscribe adds a subscription, whose first invoice is due at once. A taken address declines it.
func Subscribe(d *service.Decision, address, plan string) error {
	if prices[plan] == 0 || !strings.Contains(address, "@") {
		return service.Invalid(errors.New("want an address, and the plan basic or pro"))
	}
	return d.Put(Subscription{ID: d.NewID(), Address: address, Plan: plan, RenewsAt: new(d.Now().UTC())})
}

// Move changes an address. The old one is free afterwards.
func Move(d *service.Decision, from, to string) error {
	if !strings.Contains(to, "@") {
		return service.Invalid(errors.New("want an address"))
	}
	found, err := byAddress.Read(d, strings.ToLower(from))
	if err != nil {
		return err
	}
	return d.Put(Moved{ID: found.Key, Address: to})
}

// Cancel ends the renewals of a subscription.
func Cancel(d *service.Decision, address string) error {
	found, err := byAddress.Read(d, strings.ToLower(address))
	if err != nil {
		return err
	}
	return d.Put(Canceled{ID: found.Key})
}

// renew bills a month. From the 29th on, the next renewal is on the 28th, which every month has.
func renew(d *service.Decision, id uuid.UUID, s Subscription) error {
	due := *s.RenewsAt
	next := due.AddDate(0, 1, min(0, 28-due.Day()))
	return d.Put(Invoice{Period: Period{id, due.Format("2006-01")}, Cents: prices[s.Plan], PaidUntil: next})
}

// closeMonth fails while renewals are overdue, as after downtime, and is then tried again.
func closeMonth(d *service.Decision, at time.Time) error {
	_, overdue, err := byRenewal.First(d, "active", service.Range[time.Time]{Before: &at})
	if err != nil || overdue {
		return cmp.Or(err, errors.New("the month still lacks invoices"))
	}
	return d.Put(MonthClosed{Month: at.AddDate(0, -1, 0).Format("2006-01")})
}

// state makes the statement for an invoice, with the address of today.
func state(d *service.Decision, _ MonthClosed, p Period, i Invoice) error {
	s, err := subscriptions.Read(d, p.Subscription)
	if err != nil {
		return err
	}
	return d.Put(Statement{Period: p, Address: s.Address, Cents: i.Cents})
}
