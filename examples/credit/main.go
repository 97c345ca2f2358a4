// Command credit lets three charges of $40 race for a credit limit of $100.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Charge is the event that the log stores.
type Charge struct{ Card, Dollars int64 }

var charged = waltz.NewKind[Charge]("charged")

const cardLock waltz.LockName = "card"

// decide is the transaction context. If another charge takes the card's lock first, it runs again.
func (c Charge) decide(ctx context.Context, view sqlite.Snapshot, b *txcontext.Builder) error {
	var owed int64
	row := view.QueryRowContext(ctx, "SELECT coalesce(sum(dollars), 0) FROM charges WHERE card = ?", c.Card)
	if err := row.Scan(&owed); err != nil {
		return err
	}
	if owed+c.Dollars > 100 {
		return txcontext.Decline(errors.New("over the limit"))
	}
	b.Write(cardLock.ID(uint64(c.Card)))
	return charged.Put(b, c)
}

// insert is the handler. The applier commits its row together with the position in the log.
func insert(ctx context.Context, tx sqlite.Tx, r waltz.Record[Charge]) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO charges VALUES (?, ?)", r.Value.Card, r.Value.Dollars)
	return err
}

func main() {
	ctx, stop := context.WithCancel(context.Background())
	db, err := sqlite.OpenDB("credit.db")
	exitOn(err)
	defer db.Close()
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS charges (card INTEGER, dollars INTEGER)")
	exitOn(err)

	dir, err := os.Getwd()
	exitOn(err)
	client, err := waltz.Dial(ctx, "file://"+dir+"/log", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	exitOn(err)
	defer client.Close()

	options := applier.Options{Name: "credit"}
	view, err := sqlite.Open(ctx, client, "credit.db", options, applier.On(charged, insert))
	exitOn(err)
	defer view.Close()

	var applying sync.WaitGroup
	applying.Go(func() { exitOn(view.Run(ctx)) })
	defer applying.Wait()
	defer stop()

	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	exitOn(err)
	defer runner.Close()

	var callers sync.WaitGroup
	for range 3 {
		callers.Go(func() {
			charge := Charge{Card: 7, Dollars: 40}
			_, err := runner.Run(ctx, txcontext.Work[sqlite.Snapshot]{Execute: charge.decide})
			outcome := txcontext.OutcomeOf(err)
			if outcome != txcontext.Declined {
				exitOn(err)
			}
			fmt.Println(outcome)
		})
	}
	callers.Wait()
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
