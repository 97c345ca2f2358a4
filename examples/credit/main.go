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

// debts is a value: the column dollars of the table debts, for each card.
var debts = sqlite.NewValue[int64, int64]("debts", "dollars")

// decide is the transaction context.
func (c Charge) decide(ctx context.Context, _ sqlite.Snapshot, b *txcontext.Builder) error {
	debt, err := debts.Get(ctx, c.Card) // takes the card's lock
	if err != nil {
		return err
	}
	if debt+c.Dollars > 100 {
		return txcontext.Decline(errors.New("over the limit"))
	}
	return charged.Put(b, c)
}

// addCharge is the handler.
func addCharge(changes *applier.Changes[int64, int64], c Charge) {
	changes.Update(c.Card, func(debt int64) int64 { return debt + c.Dollars })
}

func main() {
	ctx := context.Background()
	db, err := sqlite.OpenDB("credit.db")
	exitOn(err)
	defer db.Close()
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS debts (card INTEGER PRIMARY KEY, dollars INTEGER)")
	exitOn(err)

	dir, err := os.Getwd()
	exitOn(err)
	client, err := waltz.Dial(ctx, "file://"+dir+"/log", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	exitOn(err)
	defer client.Close()

	view, err := sqlite.Open(ctx, client, "credit.db", applier.Options{Name: "credit"}, debts.On(charged, addCharge))
	exitOn(err)
	defer view.Close()
	go view.Run(ctx) // applies the log until Close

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
