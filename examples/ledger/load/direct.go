package load

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/txcontext"
)

// direct makes the transfers of a load in this process.
type direct struct {
	*service.Service
	run string // part of all keys, so that each run has other keys
	on  ledger.Date
}

// inProcess opens the ledger, and calls work with it.
func inProcess(c *cobra.Command, f loadFlags, work func(context.Context, target) error) (err error) {
	db, err := command.Database(f.db)
	if err != nil {
		return err
	}
	s, err := service.New(c.Context(), service.Options{
		LogOptions: service.LogOptions{Log: f.log, Logger: slog.New(slog.DiscardHandler)}, Database: db,
		Runner: txcontext.Options{InFlightMax: f.connections, AttemptsMax: -1}, Ignore: command.Ignore(c),
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	d := &direct{s, rand.Text()[:10], ledger.DateOf(time.Now())}
	return s.While(c.Context(), true, func(ctx context.Context) error { return work(ctx, d) })
}

func (d *direct) open(ctx context.Context, _ int, account int64) error {
	_, err := d.Open(ctx, ledger.Account(account), loadDeposit, d.on)
	return err
}

func (d *direct) transfer(ctx context.Context, t draw) (declined bool, again int64, err error) {
	_, err = d.Transfer(ctx, ledger.Order{
		Key: fmt.Sprintf("%s-%d-%d", d.run, t.connection, t.number), From: ledger.Account(t.from), To: ledger.Account(t.to),
		AmountMinor: t.amount, Type: "TRANSFER", BookedOn: d.on,
	})
	if txcontext.OutcomeOf(err) == txcontext.Declined {
		return true, 0, nil
	}
	return false, 0, err
}

func (d *direct) applied(ctx context.Context) error { return d.CatchUp(ctx) }

func (d *direct) failures() int64 { return 0 }
