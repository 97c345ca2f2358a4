// Command bank is a service with the ledger's routes for accounts and transfers. It seals the name
// of each account's holder, and an effect sends a receipt for each transfer to BANK_RECEIPTS.
// BANK_FENCE stands for an edit of Options.Fence.
package main

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"strconv"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
)

type account struct {
	ID      string `waltz:"key"`
	Holder  personal.Text
	Balance int64
}

// transferred has a new ID for each commit, so a doubled transfer has two rows.
type transferred struct {
	ID                 string `waltz:"key"`
	Name, Payer, Payee string
	Holder             personal.Text
	Amount             int64
}

type erased struct{ ID string }

var (
	accounts  = service.NewTable[string, account]("accounts")
	transfers = service.NewTable[string, transferred]("transfers")
)

func main() {
	fence, _ := strconv.Atoi(os.Getenv("BANK_FENCE")) // 0 without the variable
	app.Main(service.Options{Name: "bank", Fence: fence}, routes,
		service.Apply("opened", func(w *service.Writes, a account) { accounts.Insert(w, a.ID, a) }, accounts),
		service.Apply("transferred", book, accounts, transfers),
		service.Apply("erased", func(*service.Writes, erased) {}),
		personal.Keys(personal.ErasedBy(func(e erased) string { return e.ID })),
		service.Effect("receipt", sendReceipt),
	)
}

func book(w *service.Writes, t transferred) {
	transfers.Insert(w, t.ID, t)
	accounts.Update(w, t.Payer, func(a *account) { a.Balance -= t.Amount })
	accounts.Update(w, t.Payee, func(a *account) { a.Balance += t.Amount })
}

type order struct {
	From, To int
	Amount   int64 `json:"amount_minor"`
	Type     string
}

func transfer(d *service.Decision, o order) error {
	payer, err := accounts.Read(d, strconv.Itoa(o.From))
	if err != nil {
		return err
	}
	return d.Put(transferred{ID: d.NewID().String(), Name: o.Type, Payer: payer.ID, Payee: strconv.Itoa(o.To), Holder: payer.Holder, Amount: o.Amount})
}

func sendReceipt(ctx context.Context, key string, t transferred) (any, error) {
	holder, err := personal.OfEffect(ctx).Open(ctx, t.Holder)
	if err != nil {
		return nil, err
	}

	receipt := url.Values{"transfer": {t.Name}, "key": {key}, "holder": {holder}, "site": {os.Getenv("WALTZ_SITE")}}
	response, err := http.PostForm(os.Getenv("BANK_RECEIPTS"), receipt)
	if err != nil {
		return nil, err
	}
	return nil, response.Body.Close()
}

type opening struct {
	Deposit int64 `json:"deposit_minor"`
}

func routes(s *service.Service, mux *http.ServeMux) {
	open := func(r *http.Request, o opening) (any, error) {
		id := r.PathValue("id")
		_, err := s.Decide(r.Context(), "open-"+id, func(d *service.Decision) error {
			return d.Put(account{ID: id, Holder: personal.Seal(d, id, "holder "+id), Balance: o.Deposit})
		})
		return struct{}{}, err
	}

	holder := func(r *http.Request, _ struct{}) (any, error) {
		a, err := accounts.Get(r.Context(), s, r.PathValue("id"))
		if err != nil {
			return nil, err
		}
		name, err := personal.Of(s).Open(r.Context(), a.Holder)
		if errors.Is(err, personal.ErrErased) {
			return "erased", nil
		}
		return name, err
	}

	mux.Handle("PUT /v1/accounts/{id}", service.Reply(s, http.StatusOK, open))
	mux.Handle("GET /v1/holders/{id}", service.Reply(s, http.StatusOK, holder))
	mux.Handle("POST /v1/transfers", service.Handle(s, transfer))
	mux.Handle("POST /v1/erasures", service.Handle(s, func(d *service.Decision, e erased) error { return d.Put(e) }))
}
