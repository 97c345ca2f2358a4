package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// movement opens the account To with a deposit, or moves an amount to it.
type movement struct {
	From    uint64 `json:"from"`
	To      uint64 `json:"to"`
	Amount  int    `json:"amount_minor"`
	Deposit int    `json:"deposit_minor"`
}

// runTeller serves two routes of the ledger with transaction contexts that query. Its table is account.
func runTeller(ctx context.Context) error {
	if postgres.IsURL(os.Getenv("WALTZ_DB")) {
		exec := func(ctx context.Context, tx *postgres.Tx, statement string) error { return tx.Queue(ctx, statement) }
		return serveTeller(ctx, postgres.Open, exec, func(ctx context.Context, s *postgres.Snapshot, query string, into *int) error {
			return s.QueryRow(ctx, query).Scan(into)
		})
	}
	exec := func(ctx context.Context, tx *mysql.Tx, statement string) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	}
	return serveTeller(ctx, mysql.Open, exec, func(ctx context.Context, s *mysql.Snapshot, query string, into *int) error {
		return s.QueryRowContext(ctx, query).Scan(into)
	})
}

func serveTeller[Tx, S any](ctx context.Context, open opener[Tx, S], exec func(context.Context, Tx, string) error, read func(context.Context, S, string, *int) error) error {
	client, err := waltz.Dial(ctx, os.Getenv("WALTZ_LOG"), waltz.Options{})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()

	moved, o := waltz.NewKind[movement]("moved"), applier.Options{Name: "teller"}
	setEdition(&o)
	view, err := open(ctx, client, os.Getenv("WALTZ_DB"), o, applier.On(moved, func(ctx context.Context, tx Tx, r waltz.Record[movement]) error {
		m := r.Value
		if m.Deposit > 0 {
			return exec(ctx, tx, fmt.Sprintf("INSERT INTO account VALUES (%d, %d)", m.To, m.Deposit))
		}
		const move = "UPDATE account SET balance_minor = balance_minor + CASE account_id WHEN %d THEN -%d ELSE %[2]d END WHERE account_id IN (%[1]d, %[3]d)"
		return exec(ctx, tx, fmt.Sprintf(move, m.From, m.Amount, m.To))
	}))
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }()
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{AttemptsMax: -1})
	if err != nil {
		return err
	}

	const account waltz.LockName = "account"
	mux := http.NewServeMux()
	mux.Handle("GET /readyz", &serve.Readiness{Log: client, View: view})
	move := func(w http.ResponseWriter, r *http.Request) {
		var m movement
		m.To, _ = strconv.ParseUint(r.PathValue("account"), 10, 64) // a transfer has it in its body
		err := json.NewDecoder(r.Body).Decode(&m)
		work := txcontext.Work[S]{Key: r.Header.Get("Idempotency-Key"), Execute: func(ctx context.Context, s S, b *txcontext.Builder) error {
			var balance int
			query := fmt.Sprint("SELECT coalesce(max(balance_minor), 0) FROM account WHERE account_id = ", m.From)
			if err := read(ctx, s, query, &balance); err != nil {
				return err
			}
			if balance < m.Amount {
				return txcontext.Decline(errors.New("overdraft"))
			}
			b.Write(account.ID(m.From))
			b.Append(account.ID(m.To))
			return moved.Put(b, m)
		}}
		if request := reflect.ValueOf(&work).Elem().FieldByName("Request"); request.IsValid() { // not every release has it
			request.Set(reflect.ValueOf(m))
		}
		if err == nil {
			_, err = runner.Run(r.Context(), work)
		}
		if err != nil {
			serve.Answers{Fault: view.Database().Fault}.Write(w, nil, err)
			return
		}
		w.WriteHeader(http.StatusCreated)
	}
	mux.HandleFunc("PUT /v1/accounts/{account}", move)
	mux.HandleFunc("POST /v1/transfers", move)
	return serve.Run(ctx, serve.Options{
		Address: os.Args[len(os.Args)-1], Handler: mux, RequestMax: time.Minute,
		Background: []func(context.Context) error{view.Run}, Shutdown: runner.Shutdown,
	})
}
