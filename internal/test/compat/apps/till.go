package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
)

type payment struct {
	Amount int `json:"amount"`
}

// runTill runs a view with handlers up to the end of partition 0. It stores the amount of each payment in the table
// payments. Each argument is a kind that gets a handler, and the variable IGNORE lists kinds of other programs.
func runTill(ctx context.Context) error {
	switch scheme, _, _ := strings.Cut(os.Getenv("WALTZ_DB"), ":"); scheme {
	case "postgres":
		return applyPayments(ctx, postgres.Open, func(ctx context.Context, tx *postgres.Tx, statement string) error {
			return tx.Queue(ctx, statement)
		})
	case "mysql":
		return applyPayments(ctx, mysql.Open, func(ctx context.Context, tx *mysql.Tx, statement string) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		})
	}
	return applyPayments(ctx, sqlite.Open, func(ctx context.Context, tx sqlite.Tx, statement string) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	})
}

type opener[Tx, S any] func(context.Context, *waltz.Client, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error)

func applyPayments[Tx, S any](ctx context.Context, open opener[Tx, S], exec func(context.Context, Tx, string) error) error {
	client, err := waltz.Dial(ctx, os.Getenv("WALTZ_LOG"), waltz.Options{})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()

	o := applier.Options{Name: "till", Ignore: strings.Fields(os.Getenv("IGNORE")), Logger: slog.Default()}
	setEdition(&o)

	var handlers []applier.Handler[Tx]
	for _, kind := range os.Args[1:] {
		handlers = append(handlers, applier.On(waltz.NewKind[payment](kind), func(ctx context.Context, tx Tx, r waltz.Record[payment]) error {
			return exec(ctx, tx, fmt.Sprintf("INSERT INTO payments VALUES (%d)", r.Value.Amount))
		}))
	}
	view, err := open(ctx, client, os.Getenv("WALTZ_DB"), o, handlers...)
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }()

	end, err := client.HighWaterMark(ctx, 0)
	if err != nil {
		return err
	}
	return serve.While(ctx, func(ctx context.Context) error { return view.WaitFor(ctx, 0, end) }, view.Run)
}
