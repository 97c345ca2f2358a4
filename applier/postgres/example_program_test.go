package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"testing/fstest"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Rental is the data of a transaction.
type Rental struct{ Bike, Customer int64 }

var rented = waltz.NewKind[Rental]("rented")

const bikeLock waltz.LockName = "bike"

// schema has the files for goose. A program would embed them with an embed.FS.
var schema = migrations.Program{
	Dialect: migrations.Postgres,
	Files: fstest.MapFS{"00001_rentals.sql": {Data: []byte(`-- +goose Up
CREATE TABLE rentals (bike bigint PRIMARY KEY, customer bigint NOT NULL);`)}},
}

// decide is the transaction context.
func (r Rental) decide(ctx context.Context, view *postgres.Snapshot, b *txcontext.Builder) error {
	var taken bool
	row := view.QueryRow(ctx, "SELECT EXISTS (SELECT FROM rentals WHERE bike = $1)", r.Bike)
	if err := row.Scan(&taken); err != nil {
		return err
	}
	if taken {
		return txcontext.Decline(errors.New("the bike is taken"))
	}
	b.Write(bikeLock.ID(uint64(r.Bike)))
	return rented.Put(b, r)
}

// insertRental is the handler.
func insertRental(ctx context.Context, tx *postgres.Tx, r waltz.Record[Rental]) error {
	return tx.Queue(ctx, "INSERT INTO rentals VALUES ($1, $2)", r.Value.Bike, r.Value.Customer)
}

// This program migrates a database, runs two transaction contexts, and verifies its table. To run it,
// set WALTZ_DB and SCRATCH_DB to the addresses of two empty databases. The first also gets the log.
func Example() {
	ctx := context.Background()
	address := os.Getenv("WALTZ_DB")

	db, err := postgres.OpenDB(address)
	exitOn(err)
	defer db.Close()
	exitOn(schema.Up(ctx, db))

	client, err := waltz.Dial(ctx, address, waltz.Options{Schemes: []waltz.Scheme{pglog.Scheme}})
	exitOn(err)
	defer client.Close()

	options := applier.Options{Name: "bikes", Migrate: applier.MigrateCheck}
	handler := applier.On(rented, insertRental)
	view, err := postgres.Open(ctx, client, address, options, handler)
	exitOn(err)
	defer view.Close()
	go view.Run(ctx) // until Close

	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	exitOn(err)
	defer runner.Close()

	// The first customer gets the bike, and the second is declined.
	for _, rental := range []Rental{{Bike: 3, Customer: 17}, {Bike: 3, Customer: 18}} {
		_, err := runner.Run(ctx, txcontext.Work[*postgres.Snapshot]{Execute: rental.decide})
		fmt.Println(txcontext.OutcomeOf(err))
	}

	// Verify replays the log in the scratch database, and compares the rows.
	replay := verify.Options{Scratch: os.Getenv("SCRATCH_DB"), Migrate: schema.Up}
	result, err := postgres.Verify(ctx, client, address, options, replay, handler)
	exitOn(err)
	fmt.Println(result)
	exitOn(result.Err())
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
