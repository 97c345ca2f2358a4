package failover

import (
	"context"
	"errors"
	"flag"
	"net/http"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

// The bank's transactions. The ID of each is the idempotency key of its request.
type (
	booked struct {
		ID      string
		Account int64
		Amount  int64 // negative for a withdrawal
	}
	cardIssued struct {
		ID      string
		Number  int64 // unique
		Expires time.Time
	}
	cardExpired struct{ ID string }
	noted       struct{ ID string }
)

// The bank's rows.
type (
	account struct{ Balance, Bookings int64 }
	card    struct {
		Number  int64
		Expires *time.Time // nil once the card has expired
	}
	note    struct{ Seen bool }
	balance struct{ Account, Balance, Bookings int64 }
)

// What a later release of the bank adds.
const (
	addsTable = "table"
	addsIndex = "index"
)

func onePartition[K any](K) string { return "all" }

// bank has the declarations of the service.
type bank struct {
	accounts *service.Table[int64, account]
	balances *service.Report[balance]
	events   []service.Event
}

func newBank(adds string) *bank {
	accounts := service.NewTable[int64, account]("accounts").PartitionBy(func(id int64) string { return strconv.FormatInt(id, 10) })
	cards := service.NewTable[string, card]("cards").PartitionBy(onePartition)
	service.NewUnique(cards, "number", func(_ string, c card) (int64, bool) { return c.Number, true }).PartitionBy(onePartition)
	balances := service.NewReport[balance]("balances",
		reports.Select("SELECT id AS account, sum(balance) AS balance, sum(bookings) AS bookings FROM accounts GROUP BY id"))
	events := []service.Event{
		balances.Event(),
		service.Apply("booked", func(w *service.Writes, b booked) {
			accounts.Upsert(w, b.Account, func(a *account) {
				a.Balance += b.Amount
				a.Bookings++
			})
		}, accounts),
		service.Apply("card_issued", func(w *service.Writes, c cardIssued) { cards.Put(w, c.ID, card{c.Number, &c.Expires}) }, cards),
		service.Apply("card_expired", func(w *service.Writes, e cardExpired) {
			cards.Update(w, e.ID, func(c *card) { c.Expires = nil })
		}, cards),
		service.At("expiry", cards, "expires", func(d *service.Decision, id string, _ card) error { return d.Put(cardExpired{id}) }),
	}
	switch adds {
	case addsTable:
		notes := service.NewTable[string, note]("notes").PartitionBy(onePartition)
		events = append(events, service.Apply("noted", func(w *service.Writes, n noted) { notes.Put(w, n.ID, note{true}) }, notes))
	case addsIndex:
		service.NewGroup(cards, "digit", func(_ string, c card) (int64, bool) { return c.Number % 10, true }).PartitionBy(onePartition)
	}
	return &bank{accounts, balances, events}
}

func (b *bank) book(d *service.Decision, request booked) error {
	if request.Amount > 0 {
		return d.Put(request)
	}
	from, err := b.accounts.Read(d, request.Account)
	if err != nil {
		return err
	}
	if -request.Amount > from.Balance {
		return service.Decline(errors.New("the balance is too low"))
	}
	return d.Put(request)
}

func issueCard(d *service.Decision, request cardIssued) error {
	request.Expires = d.Now().Add(300 * time.Millisecond)
	return d.Put(request)
}

func (b *bank) routes(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /bookings", service.Handle(s, b.book))
	mux.Handle("POST /cards", service.Handle(s, issueCard))
	mux.Handle("POST /notes", service.Handle(s, func(d *service.Decision, n noted) error { return d.Put(n) }))
	mux.HandleFunc("GET /ready", s.Ready)
	mux.HandleFunc("GET /balances", func(w http.ResponseWriter, r *http.Request) {
		rows, err := b.balances.Get(r.Context(), s, "")
		s.Answer(w, map[string]any{"rows": rows}, err)
	})
	return mux
}

// runBank is the main function of an instance.
func runBank(args []string) error {
	flags := flag.NewFlagSet("bank", flag.ContinueOnError)
	log := flags.String("log", "", "the log")
	db := flags.String("db", "", "the database")
	listen := flags.String("listen", "", "host:port")
	ha := flags.String("ha", "", "race or lease")
	adds := flags.String("adds", "", "table or index")
	if err := flags.Parse(args); err != nil {
		return err
	}
	o := service.Options{Name: "bank", Log: *log, Database: postgres.At(*db), StopDelay: -1}
	if strings.HasPrefix(*db, "mysql:") {
		o.Database = mysql.At(*db)
	}
	if *ha == "lease" {
		o.Tune = func(a *applier.Options) { a.Mode = applier.ModeLease }
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	b := newBank(*adds)
	s, err := service.Open(ctx, o, b.events...)
	if err != nil {
		return err
	}
	defer s.Close()
	return s.Serve(ctx, *listen, b.routes(s))
}
