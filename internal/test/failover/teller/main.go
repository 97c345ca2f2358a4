// Command teller is the service of the forwarding drill.
package main

import (
	"fmt"
	"net/http"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
)

const overdraftMax = 50

type account struct{ Balance, Transfers int64 }

type order struct {
	ID, To string
	Amount int64
}

// transfer also records what its decision has seen, for the checker.
type transfer struct {
	ID, From, To, Caller string
	Amount               int64
	Seen                 account
}

var accounts = service.NewTable[string, account]("accounts")

var transferred = service.Apply("transferred", func(w *service.Writes, t transfer) {
	accounts.Upsert(w, t.From, func(a *account) { *a = account{a.Balance - t.Amount, a.Transfers + 1} })
	accounts.Upsert(w, t.To, func(a *account) { *a = account{a.Balance + t.Amount, a.Transfers + 1} })
}, accounts)

func decide(d *service.Decision, o order) (transfer, error) {
	from := d.Request().PathValue("from")
	seen, _, err := accounts.Find(d, from)
	if err == nil && seen.Balance-o.Amount < -overdraftMax {
		err = service.Decline(fmt.Errorf("only %d after %d transfers", seen.Balance, seen.Transfers))
	}
	return transfer{ID: o.ID, From: from, To: o.To, Caller: d.Caller(), Amount: o.Amount, Seen: seen}, err
}

func put(d *service.Decision, o order) error {
	t, err := decide(d, o)
	if err != nil {
		return err
	}
	return d.Put(t)
}

func login(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, _, _ := r.BasicAuth()
		next.ServeHTTP(w, r.WithContext(service.WithCaller(r.Context(), user)))
	})
}

func routes(s *service.Service, mux *http.ServeMux) {
	mux.Handle("POST /handle/{from}", login(service.Handle(s, put)))
	mux.Handle("POST /respond/{from}", login(service.Respond(s, decide)))
	mux.HandleFunc("GET /accounts/{name}", func(w http.ResponseWriter, r *http.Request) {
		a, err := accounts.Get(r.Context(), s, r.PathValue("name"))
		s.Answer(w, a, err)
	})
}

func main() {
	app.Main(service.Options{Name: "teller", ForwardRequests: true}, routes, transferred)
}
