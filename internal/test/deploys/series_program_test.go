package deploys

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

// sourceVariable makes the test's executable run the club with a source, instead of the tests.
const sourceVariable = "WALTZ_TEST_CLUB"

// source describes the code of a club that takes payments, and bills its members when a month closes.
type source struct {
	Version, Fence int
	Columns        int           // how many nullable columns the payments have got
	Indexes        int           // how many groups the payments have got
	Group          int           // how often the index of the fan-outs has changed
	Report         int           // how often the report was edited
	Timer          bool          // payments get a reminder
	Fee            bool          // a second fan-out bills a fee
	Bonus          int64         // the function for payments adds it
	Before         map[int]int64 // earlier bonuses, by the fence that has ended them
	Ignored        []string
	Mistake        string
	Provider       string
}

type (
	firstPayment struct {
		Ref              string
		Cents            int64
		RemindAt, WarnAt *time.Time
	}
	secondPayment struct {
		Ref              string
		Cents            int64
		RemindAt, WarnAt *time.Time
		Voucher          *string `json:",omitzero"`
	}
	payment struct {
		Ref              string
		Cents            int64
		RemindAt, WarnAt *time.Time
		Voucher          *string `json:",omitzero"`
		Note             *string `json:",omitzero"`
	}
	misspeltPayment struct {
		Ref              string
		Cent             int64
		RemindAt, WarnAt *time.Time
	}

	member      struct{ Name, Plan string }
	monthClosed struct{ Month string }
	billed      struct{ Item string }
	nudged      struct{ Ref string }
	counted     struct{ N int64 }
)

// runClub is the main function of the club.
func runClub(text string) {
	var s source
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		panic(err)
	}
	if s.Mistake == "renamed field" {
		club[misspeltPayment](s)
	}
	[]func(source){club[firstPayment], club[secondPayment], club[payment]}[s.Columns](s)
}

// unless returns right, or wrong if the source has a mistake.
func (s source) unless(mistake, right, wrong string) string {
	if s.Mistake == mistake {
		return wrong
	}
	return right
}

func club[Payment any](s source) {
	takings := service.NewReport[counted]("takings", reports.Select(fmt.Sprintf(
		"SELECT count(*) AS n FROM payments WHERE %s >= %d", s.unless("wrong report", "cents", "euros"), s.Report)))
	events := slices.Concat(paying[Payment](s), membership(s), []service.Event{takings.Event()})
	for _, name := range s.Ignored {
		events = append(events, service.Ignore(name))
	}
	routes := func(club *service.Service, mux *http.ServeMux) {
		// Each release with another fence renames the wildcard.
		mux.Handle(fmt.Sprintf("POST /months/{month%d}", s.Fence), service.Handle(club, put[monthClosed]))
		mux.Handle("POST /members", service.Handle(club, put[member]))
		mux.Handle("POST /payments", service.Handle(club, func(d *service.Decision, p payment) error { return d.Put(convert[Payment](p)) }))
		mux.HandleFunc("GET /open", func(http.ResponseWriter, *http.Request) {})
		mux.HandleFunc("GET /takings", func(w http.ResponseWriter, r *http.Request) {
			rows, err := takings.Get(r.Context(), club, "")
			club.Answer(w, rows, err)
		})
	}
	app.Main(service.Options{
		Name: s.unless("renamed service", "club", "society"), Version: s.Version, Fence: s.Fence,
		ReactionLease: time.Second, RequestMax: time.Minute, MemoryMax: 8 << 20,
	}, routes, events...)
}

func put[T any](d *service.Decision, value T) error { return d.Put(value) }

func paying[Payment any](s source) []service.Event {
	payments := service.NewTable[string, Payment]("payments").PartitionBy(sectionOf)
	for i := range s.Indexes {
		service.NewGroup(payments, fmt.Sprint("cents", i), func(ref string, p Payment) (string, bool) {
			return fmt.Sprint(sectionOf(ref), convert[payment](p).Cents), true
		}).PartitionBy(sectionOf)
	}
	adding := func(bonus int64) func(*service.Writes, Payment) {
		return func(w *service.Writes, value Payment) {
			p := convert[payment](value)
			p.Cents += bonus
			payments.Insert(w, p.Ref, convert[Payment](p))
		}
	}
	all := []service.Event{
		service.Apply(s.unless("renamed kind", "paid", "settled"), adding(s.Bonus), payments),
		service.Apply("nudged", func(w *service.Writes, n nudged) {
			payments.Update(w, n.Ref, func(row *Payment) {
				p := convert[payment](*row)
				p.RemindAt = nil
				*row = convert[Payment](p)
			})
		}, payments),
		service.Effect("mail", func(ctx context.Context, key string, n nudged) (any, error) {
			return nil, s.call(ctx, key, "mail "+n.Ref)
		}).With(patient),
	}
	for _, fence := range slices.Sorted(maps.Keys(s.Before)) {
		all = append(all, service.Before(fence, adding(s.Before[fence])))
	}
	if s.Timer {
		remind := func(d *service.Decision, ref string, _ Payment) error { return d.Put(nudged{ref}) }
		all = append(all, service.At("remind", payments, s.unless("moved timer", "remind_at", "warn_at"), remind).With(patient))
	}
	return all
}

func membership(s source) []service.Event {
	members := service.NewTable[string, member]("members")
	items := service.NewTable[string, counted]("items")
	byPlan := service.NewGroup(members, fmt.Sprint("plan", s.Group), func(_ string, m member) (string, bool) { return fmt.Sprint(m.Plan, s.Group), true })
	fanOut := func(name, item string) service.Event {
		gold := func(monthClosed) string { return fmt.Sprint("gold", s.Group) }
		return service.ForEach(name, byPlan, gold, func(d *service.Decision, c monthClosed, name string, _ member) error {
			return d.Put(billed{item + " " + c.Month + " " + name})
		}).With(patient)
	}
	all := []service.Event{
		service.Apply("joined", func(w *service.Writes, m member) { members.Insert(w, m.Name, m) }, members),
		service.Apply("closed", func(w *service.Writes, c monthClosed) { items.Upsert(w, "month "+c.Month, func(c *counted) { c.N++ }) }, items),
		service.Apply("billed", func(w *service.Writes, b billed) { items.Upsert(w, b.Item, func(c *counted) { c.N++ }) }, items),
		service.Effect("charge", func(ctx context.Context, key string, b billed) (any, error) { return nil, s.call(ctx, key, b.Item) }).With(patient),
		fanOut(s.unless("renamed reaction", "bill", "bill2"), "bill"),
	}
	if s.Fee {
		all = append(all, fanOut("fee", "fee"))
	}
	if s.Mistake == "impossible schedule" {
		all = append(all, service.Every("night", "0 25-3 * * *", "UTC", func(*service.Decision, time.Time) error { return service.Unchanged() }))
	}
	return all
}

// call asks the provider to do something.
func (s source) call(ctx context.Context, key, what string) error {
	return send(ctx, "POST", s.Provider+"?what="+url.QueryEscape(what), key, nil)
}
