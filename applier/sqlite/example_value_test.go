package sqlite_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

type Booked struct {
	Show, Customer string
	Seat, Cents    int64
}

type Canceled struct {
	Show string
	Seat int64
}

var (
	booked   = waltz.NewKind[Booked]("booked")
	canceled = waltz.NewKind[Canceled]("canceled")
)

type seat struct {
	Show   string
	Number int64
}

type booking struct {
	Customer string
	Cents    int64
}

var bookings = sqlite.NewValue[seat, booking]("bookings")

func book(c *applier.Changes[seat, booking], b Booked) {
	c.Set(seat{b.Show, b.Seat}, booking{b.Customer, b.Cents})
}

func cancel(c *applier.Changes[seat, booking], e Canceled) {
	c.Delete(seat{e.Show, e.Seat})
}

func (b Booked) decide(ctx context.Context, _ sqlite.Snapshot, tx *txcontext.Builder) error {
	_, taken, err := bookings.Find(ctx, seat{b.Show, b.Seat})
	if err != nil {
		return err
	}
	if taken {
		return txcontext.Decline(errors.New("the seat is taken"))
	}
	return booked.Put(tx, b)
}

// Two customers ask for one seat. The context names no lock, and the handlers have no SQL.
func ExampleNewValue() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "waltz-example-")
	check(err)
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "seats.db")

	db, err := sqlite.OpenDB(file)
	check(err)
	defer db.Close()
	_, err = db.Exec("CREATE TABLE bookings (show TEXT, number INTEGER, customer TEXT, cents INTEGER, PRIMARY KEY (show, number))")
	check(err)

	client, err := waltz.Dial(ctx, "file://"+dir+"/log", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	check(err)
	defer client.Close()
	view, err := sqlite.Open(ctx, client, file, applier.Options{Name: "seats"}, bookings.On(booked, book), bookings.On(canceled, cancel))
	check(err)
	defer view.Close()
	go view.Run(ctx) // until Close

	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	check(err)
	defer runner.Close()
	for _, customer := range []string{"c17", "c18"} {
		request := Booked{Show: "Hamlet", Seat: 7, Customer: customer, Cents: 4500}
		_, err := runner.Run(ctx, txcontext.Work[sqlite.Snapshot]{Execute: request.decide})
		fmt.Println(txcontext.OutcomeOf(err))
	}
	// Output:
	// committed
	// declined
}
