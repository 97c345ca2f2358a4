package app

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
)

type (
	ticket struct {
		State string
		Due   *time.Time
	}
	ticketOrdered struct{ Due time.Time }
	ticketCharged struct{}
	ticketPaid    struct{}
	ticketExpired struct{}
)

var tickets = service.NewTable[int64, ticket]("tickets")

// boxOffice sells one ticket, which expires unless it is paid. A follow-up stands between the charge and the payment.
func boxOffice(name, log, db string, reactions ...service.Event) *program {
	then := func(w *service.Writes, step string) {
		tickets.Update(w, 1, func(t *ticket) { *t = ticket{State: t.State + " " + step} })
	}

	p := notes(environment{"WALTZ_LOG": log, "WALTZ_DB": db, "WALTZ_STOP_DELAY": "0s"}, strings.Clone)
	p.options.Name = name
	p.events = append(reactions,
		service.Apply("ordered", func(w *service.Writes, e ticketOrdered) { tickets.Insert(w, 1, ticket{"ordered", &e.Due}) }, tickets),
		service.Apply("charged", func(*service.Writes, ticketCharged) {}),
		service.Apply("paid", func(w *service.Writes, _ ticketPaid) { then(w, "paid") }, tickets),
		service.Apply("expired", func(w *service.Writes, _ ticketExpired) { then(w, "expired") }, tickets))
	p.routes = func(s *service.Service, mux *http.ServeMux) {
		mux.Handle("POST /ticket", service.Handle(s, func(d *service.Decision, e ticketOrdered) error { return d.Put(e) }))
		mux.HandleFunc("GET /ticket", func(w http.ResponseWriter, r *http.Request) {
			t, err := tickets.Get(r.Context(), s, 1)
			s.Answer(w, t.State, err)
		})
	}
	return p
}

func ticketPayment(provider func(context.Context) error) []service.Event {
	charge := func(ctx context.Context, _ string, _ ticketOrdered) (any, error) {
		return ticketCharged{}, provider(ctx)
	}
	return []service.Event{
		service.Effect("charge", charge).With(service.ReactionOptions{Attempts: 1, Timeout: time.Hour}),
		service.Then("book", 0, func(d *service.Decision, _ ticketCharged) error { return d.Put(ticketPaid{}) }),
	}
}

// ticketDeadlines returns a timer in a column, and a follow-up with a delay. Either would expire the ticket.
func ticketDeadlines() []service.Event {
	return []service.Event{
		service.At("expire", tickets, "due", func(d *service.Decision, _ int64, _ ticket) error { return d.Put(ticketExpired{}) }),
		service.Then("lapse", time.Millisecond, func(d *service.Decision, _ ticketOrdered) error {
			t, err := tickets.Read(d, 1)
			if err != nil {
				return err
			}
			if t.Due == nil {
				return service.Unchanged()
			}
			return d.Put(ticketExpired{})
		}),
	}
}

// dumpWithOverdueTicket returns a loaded dump in which the ticket's charge and its deadlines are due.
func dumpWithOverdueTicket(t *testing.T, programs ...func(log string) *program) (log string) {
	pair := dbtest.PostgreSQLPair(t)
	former, loaded := pair.CreateDatabase(t), pair.CreateDatabase(t)
	for i, in := range programs {
		url, signal, wait := serving(t, in(pair.URL(former)), "--hold-reactions")
		if i == len(programs)-1 {
			require.Contains(t, call("POST", url+"/ticket", `{"Due":"2020-01-01T00:00:00Z"}`), "200")
		}
		signal()
		require.Zero(t, wait())
	}

	require.NoError(t, pair.Load(loaded, pair.Dump(t, former)))
	return pair.URL(loaded)
}

func awaitNoOpenTask(t *testing.T, p func() *program) {
	poll.Eventually(t, func() bool {
		stdout, _ := exits(t, 0, p(), "reaction", "list", "--open", "--output", "json")
		return strings.Contains(stdout, `"tasks":[]`)
	}, time.Minute, 50*time.Millisecond)
}

func TestResumeLetsNoOverdueTimerOvertakeAPayment(t *testing.T) {
	t.Parallel()
	answers := make(chan error, 1)
	provider := func(ctx context.Context) error {
		select {
		case err := <-answers:
			return err
		case <-t.Context().Done():
			return ctx.Err()
		}
	}
	in := func(log string) *program {
		return boxOffice("tickets", log, log, append(ticketPayment(provider), ticketDeadlines()...)...)
	}
	log := dumpWithOverdueTicket(t, in)
	url, _, _ := serving(t, in(log))

	stdout, _ := exits(t, 1, in(log), "status")
	require.Regexp(t, `(?s)^log +bad.*\n\nbad: log: Its database may be a copy.* since 2.*\n  \./notes resume\n.*restoring.md#a-possible-copy\nso: service tickets`, stdout)

	// The provider hangs, so the wait ends at its limit.
	impatient := waltzResume(log, t.Output())
	impatient.Yes = true
	impatient.EffectsMax = 500 * time.Millisecond
	require.ErrorContains(t, impatient.Run(t.Context()), "so the timers stay paused")
	stdout, _ = exits(t, 1, in(log), "status")
	require.Contains(t, stdout, "The command resume has paused it")

	// A dead letter is no result.
	answers <- errors.New("the provider is down")
	_, stderr := exits(t, 1, in(log), "resume", "--yes")
	require.Contains(t, stderr, "tickets/charge has a dead-lettered task")

	// The command lifts only its own pauses.
	answers <- nil
	exits(t, 0, in(log), "reaction", "retry", "--reaction", "charge", "--all")
	exits(t, 0, in(log), "reaction", "pause", "--reaction", "lapse")
	stdout, _ = exits(t, 1, in(log), "resume", "--yes")
	require.Regexp(t, `let the timers run\nstill held:\n  reactions of tickets: an operator has paused lapse\n[^\n]*\n$`, stdout)

	exits(t, 0, in(log), "reaction", "resume", "--reaction", "lapse")
	awaitNoOpenTask(t, func() *program { return in(log) })
	require.Contains(t, call("GET", url+"/ticket", ""), `"ordered paid"`)
}

func TestAPromotionLeavesTheTimersOfOtherDatabasesPaused(t *testing.T) {
	t.Parallel()
	var charges atomic.Int64
	provider := func(context.Context) error {
		charges.Add(1)
		return nil
	}
	ordersDB := "sqlite://" + filepath.Join(t.TempDir(), "orders.db")
	payments := func(log string) *program { return boxOffice("payments", log, log, ticketPayment(provider)...) }
	orders := func(log string) *program { return boxOffice("orders", log, ordersDB, ticketDeadlines()...) }
	log := dumpWithOverdueTicket(t, payments, orders)
	serving(t, payments(log))
	url, _, _ := serving(t, orders(log))
	exits(t, 0, orders(log), "reaction", "pause", "--reaction", "expire")

	stdout, _ := exits(t, 0, payments(log), "resume", "--yes", "--keep-timers-paused")
	require.Regexp(t, `timers are paused first.*orders/expire, orders/lapse`, stdout)
	require.Contains(t, call("GET", url+"/ticket", ""), `"ordered paid"`)

	stdout, _ = exits(t, 1, orders(log), "resume", "--yes")
	require.Regexp(t, `let the timers run\nstill held:\n  reactions of orders: an operator has paused expire`, stdout)

	exits(t, 0, orders(log), "reaction", "resume", "--reaction", "expire")
	awaitNoOpenTask(t, func() *program { return orders(log) })
	require.Contains(t, call("GET", url+"/ticket", ""), `"ordered paid"`)
	require.EqualValues(t, 1, charges.Load())
}

func TestTimersWaitForTheEffectsOfAServiceThatWasForgotten(t *testing.T) {
	t.Parallel()
	ordersDB := "sqlite://" + filepath.Join(t.TempDir(), "orders.db")
	payments := func(log string) *program {
		return boxOffice("payments", log, log, ticketPayment(func(context.Context) error { return nil })...)
	}
	orders := func(log string) *program { return boxOffice("orders", log, ordersDB, ticketDeadlines()...) }
	log := dumpWithOverdueTicket(t, payments, orders)
	url, _, _ := serving(t, orders(log))

	impatient := waltzResume(log, t.Output())
	impatient.DB = ordersDB
	impatient.Yes = true
	impatient.EffectsMax = time.Second
	require.ErrorContains(t, impatient.Run(t.Context()), "so the timers stay paused")

	serving(t, payments(log))
	exits(t, 0, orders(log), "resume", "--yes")
	awaitNoOpenTask(t, func() *program { return orders(log) })
	require.Contains(t, call("GET", url+"/ticket", ""), `"ordered paid"`)
}
