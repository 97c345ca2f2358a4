package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func partitionOf(log *waltz.Client, wallet int64) waltz.Partition {
	return waltz.Partition(wallet % int64(log.Partitions()))
}

// serveWallets answers POST /KIND, which appends an event unless it would overdraw the wallet. The kind "inquiry" is
// always declined, so it tells the balance that decisions see, or that an earlier request with its key has committed.
func serveWallets[Tx, T, S any](ctx context.Context, c config, client *waltz.Client, tables *applier.Applier[Tx, T],
	view txcontext.View[S], balanceOf func(context.Context, S, int64) (int64, error), background ...func(context.Context) error,
) error {
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	if err != nil {
		return err
	}
	defer func() { _ = runner.Close() }()

	careless, err := txcontext.NewRunner(client, withoutDryRuns[S]{view, tables.Guard()}, txcontext.Options{})
	if err != nil {
		return err
	}
	defer func() { _ = careless.Close() }() // it only fails for a deadline

	decide := func(ctx context.Context, s S, b *txcontext.Builder, kind string, e Charged) error {
		switch lock := walletLock.ID(uint64(e.Wallet)); {
		case e.change(kind) < 0 || kind == "inquiry":
			balance, err := balanceOf(ctx, s, e.Wallet)
			if err != nil {
				return err
			}
			if balance+e.change(kind) < 0 || kind == "inquiry" {
				return txcontext.Decline(fmt.Errorf("the balance is %d", balance))
			}
			if c.way != "values" {
				b.Write(lock)
			}
		case !strings.HasPrefix(kind, "note"):
			b.Append(lock)
		}
		return waltz.NewKind[Charged](kind).Put(b, e)
	}

	answers := serve.Answers{Fault: tables.Database().Fault, Logger: slog.Default()}
	ready := &serve.Readiness{Log: client, View: tables}
	mux := http.NewServeMux()
	mux.Handle("GET /readyz", ready)
	mux.HandleFunc("POST /{kind}", func(w http.ResponseWriter, r *http.Request) {
		var e Charged
		if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		kind := r.PathValue("kind")
		run := runner.Run
		if len(e.Memo) > 1000 || strings.ContainsRune(e.Memo, 0) {
			run = careless.Run
		}
		result, err := run(r.Context(), txcontext.Work[S]{
			Partition: partitionOf(client, e.Wallet), Key: fmt.Sprint("request-", e.Request), Request: e,
			Execute: func(ctx context.Context, s S, b *txcontext.Builder) error { return decide(ctx, s, b, kind, e) },
		})
		if kind == "inquiry" && txcontext.OutcomeOf(err) == txcontext.Declined { // so that the caller can read the tables next
			if behind := tables.WaitFor(r.Context(), result.Partition, result.Mark); behind != nil {
				err = behind
			}
		}
		answers.Write(w, map[string]int64{"partition": int64(result.Partition), "id": int64(result.ID)}, err)
	})

	// A request outlasts the time that the operator needs to end a wait, so it need not fail.
	return serve.Run(ctx, serve.Options{
		Address: c.listen, Handler: mux, Background: background, Shutdown: runner.Shutdown, Draining: ready.Drain, RequestMax: time.Minute,
		StopDelay: -1, // the drill removes an instance from its callers first
	})
}
