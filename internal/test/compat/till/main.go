// Command till is a view with edition 2, which the tests build with each release's library. It applies the log
// up to its end, and stores the amount of each payment in the table payments.
//
// Usage: till LOG DB KIND... Each kind gets a handler.
package main

import (
	"context"
	"fmt"
	"log"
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

func main() {
	var err error
	switch scheme, _, _ := strings.Cut(os.Args[2], ":"); scheme {
	case "postgres":
		err = run(postgres.Open, func(ctx context.Context, tx *postgres.Tx, statement string) error {
			return tx.Queue(ctx, statement)
		})
	case "mysql":
		err = run(mysql.Open, func(ctx context.Context, tx *mysql.Tx, statement string) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		})
	default:
		err = run(sqlite.Open, func(ctx context.Context, tx sqlite.Tx, statement string) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		})
	}
	if err != nil {
		log.Fatal(err)
	}
}

type opener[Tx, S any] func(context.Context, *waltz.Client, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error)

func run[Tx, S any](open opener[Tx, S], exec func(context.Context, Tx, string) error) error {
	ctx := context.Background()
	client, err := waltz.Dial(ctx, os.Args[1], waltz.Options{})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()

	o := applier.Options{Name: "till", Edition: 2, Logger: slog.Default()}
	var handlers []applier.Handler[Tx]
	for _, kind := range os.Args[3:] {
		handlers = append(handlers, applier.On(waltz.NewKind[payment](kind), func(ctx context.Context, tx Tx, r waltz.Record[payment]) error {
			return exec(ctx, tx, fmt.Sprintf("INSERT INTO payments VALUES (%d)", r.Value.Amount))
		}))
	}
	view, err := open(ctx, client, os.Args[2], o, handlers...)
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
