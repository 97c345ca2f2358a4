package service_test

import (
	"fmt"
	"log"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

type Membership struct {
	Plan     string
	RenewsAt *time.Time // nil: it does not renew
}

type (
	Enrolled struct {
		Member, Plan string
		RenewsAt     time.Time
	}
	Renewed struct {
		Member string
		Next   time.Time
	}
	MonthClosed struct{ Month string }
	Reported    struct{ Member, Month string }
)

var memberships = service.NewTable[string, Membership]("memberships")

var renewMembers = service.At("renew", memberships, "renews_at", func(d *service.Decision, member string, m Membership) error {
	return d.Put(Renewed{member, m.RenewsAt.AddDate(1, 0, 0)})
})

var onRenewed = service.Apply("renewed", func(w *service.Writes, r Renewed) {
	memberships.Update(w, r.Member, func(m *Membership) { m.RenewsAt = &r.Next })
}, memberships)

var closeMonth = service.Every("month", "0 3 1 * *", "Europe/Berlin", func(d *service.Decision, at time.Time) error {
	return d.Put(MonthClosed{at.AddDate(0, -1, 0).Format("2006-01")})
})

var membersByPlan = service.NewGroup(memberships, "plan", func(_ string, m Membership) (string, bool) { return m.Plan, true })

var reportToMembers = service.ForEach("report", membersByPlan,
	func(MonthClosed) string { return "gold" },
	func(d *service.Decision, closed MonthClosed, member string, _ Membership) error {
		return d.Put(Reported{member, closed.Month})
	})

// Memberships renew on their dates, and each gold member gets a monthly report.
func ExampleAt() {
	box := service.NewSandbox(renewMembers, closeMonth, reportToMembers, onRenewed,
		service.Apply("enrolled", func(w *service.Writes, e Enrolled) {
			memberships.Insert(w, e.Member, Membership{e.Plan, &e.RenewsAt})
		}, memberships),
		service.Apply("month closed", func(*service.Writes, MonthClosed) {}),
		service.Apply("reported", func(*service.Writes, Reported) {}))

	box.Now = time.Date(2030, time.January, 10, 0, 0, 0, 0, time.UTC)
	err := box.Given(Enrolled{"ann", "gold", box.Now.AddDate(0, 0, 5)}, Enrolled{"bob", "gold", box.Now.AddDate(1, 0, 0)})
	if err != nil {
		log.Fatal(err)
	}
	happened, err := box.Advance(30 * 24 * time.Hour)
	if err != nil {
		log.Fatal(err)
	}
	for _, event := range happened {
		fmt.Printf("%+v\n", event)
	}
	// Output:
	// {Member:ann Next:2031-01-15 00:00:00 +0000 UTC}
	// {Month:2030-01}
	// {Member:ann Month:2030-01}
	// {Member:bob Month:2030-01}
}

// A schedule commits one event each day at 03:00. Pass it to Open with the kinds. Here a sandbox runs it.
func ExampleEvery() {
	type DayClosed struct{ Day string }
	dayClosed := service.Apply("day closed", func(*service.Writes, DayClosed) {})

	closeDay := service.Every("close_day", "0 3 * * *", "UTC", func(d *service.Decision, at time.Time) error {
		return d.Put(DayClosed{at.AddDate(0, 0, -1).Format(time.DateOnly)})
	})

	box := service.NewSandbox(dayClosed, closeDay)
	box.Now = time.Date(2030, time.January, 10, 12, 0, 0, 0, time.UTC)
	committed, err := box.Advance(48 * time.Hour)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%+v\n", committed)
	// Output: [{Day:2030-01-10} {Day:2030-01-11}]
}

// When a show is canceled, a fan-out refunds each of its tickets with a decision of its own. Pass it
// to Open with the kinds. Here a sandbox runs it.
func ExampleForEach() {
	type Ticket struct {
		Number int64 `waltz:"key"`
		Show   string
	}
	tickets := service.NewTable[int64, Ticket]("tickets")
	ticketsOf := service.NewGroup(tickets, "show", func(_ int64, t Ticket) (string, bool) { return t.Show, true })

	type Canceled struct{ Show string }
	type Refunded struct{ Ticket int64 }
	sold := service.Apply("sold", func(w *service.Writes, t Ticket) { tickets.Insert(w, t.Number, t) }, tickets)
	canceled := service.Apply("canceled", func(*service.Writes, Canceled) {})
	refunded := service.Apply("refunded", func(w *service.Writes, r Refunded) { tickets.Delete(w, r.Ticket) }, tickets)

	refund := service.ForEach("refund", ticketsOf,
		func(c Canceled) string { return c.Show },
		func(d *service.Decision, _ Canceled, number int64, _ Ticket) error {
			return d.Put(Refunded{number})
		})

	box := service.NewSandbox(sold, canceled, refunded, refund)
	err := box.Given(Ticket{1, "Hamlet"}, Ticket{2, "Faust"}, Ticket{3, "Hamlet"}, Canceled{"Hamlet"})
	if err != nil {
		log.Fatal(err)
	}
	committed, err := box.Advance(0)
	if err != nil {
		log.Fatal(err)
	}
	for _, event := range committed {
		fmt.Printf("%+v\n", event)
	}
	// Unordered output:
	// {Ticket:1}
	// {Ticket:3}
}
