package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"strconv"
	"unicode/utf8"

	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

type api struct {
	stock   *Stock
	view    *View
	answers serve.Answers
}

func routes(stock *Stock, view *View) *http.ServeMux {
	a := &api{stock, view, serve.Answers{Fault: view.Database().Fault, Logger: slog.Default()}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /deliveries", command(a, "delivery", stock.Receive))
	mux.HandleFunc("POST /orders", command(a, "order", stock.Order))
	mux.HandleFunc("GET /items/{item}", a.item)
	return mux
}

// Limits of a request, in bytes.
const (
	bodyMax = 64 << 10
	keyMax  = 240
)

// outcome is the answer to a request whose transaction is committed.
type outcome struct {
	ID          waltz.ID `json:"id"`
	AlreadyDone bool     `json:"already_done,omitempty"`
}

// command returns the handler that validates a request, and runs its transaction context. The idempotency key
// begins with the sort of request, so that an order and a delivery never share a key.
func command[T interface{ Validate() error }](a *api, sort string, run func(context.Context, string, T, ...txcontext.Option) (txcontext.Result, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request T
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, bodyMax)).Decode(&request); err != nil {
			http.Error(w, "the body is not the expected JSON: "+err.Error(), http.StatusBadRequest)
			return
		}
		if err := request.Validate(); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		key := r.Header.Get("Idempotency-Key")
		if len(key) > keyMax || !utf8.ValidString(key) {
			http.Error(w, "the Idempotency-Key must have at most 240 bytes of UTF-8", http.StatusBadRequest)
			return
		}
		if key != "" {
			key = sort + ":" + key
		}

		result, err := run(r.Context(), key, request)
		a.answers.Write(w, outcome{result.ID, result.AlreadyDone}, err)
	}
}

// item answers with the quantity of an item. With ?at_least=ID, it first waits until the
// view shows that transaction.
func (a *api) item(w http.ResponseWriter, r *http.Request) {
	item, err := strconv.ParseInt(r.PathValue("item"), 10, 64)
	if err != nil {
		http.Error(w, "the item must be a number", http.StatusBadRequest)
		return
	}

	p := quantities.Partition(a.stock.log, item)
	if text := r.URL.Query().Get("at_least"); text != "" {
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			http.Error(w, "at_least must be the ID of a transaction", http.StatusBadRequest)
			return
		}
		if err := a.view.WaitFor(r.Context(), p, waltz.ID(id)); err != nil {
			a.answers.Write(w, nil, err)
			return
		}
	}

	var quantity int64
	err = a.view.Snapshot(r.Context(), p, "", func(ctx context.Context, _ Snapshot, _ txcontext.State) (err error) {
		quantity, err = quantities.Get(ctx, item)
		return err
	})
	a.answers.Write(w, map[string]int64{"item": item, "quantity": quantity}, err)
}
