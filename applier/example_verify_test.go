package applier_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"testing/fstest"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Reading is the data of a transaction.
type Reading struct{ Meter, Units int64 }

var meterRead = waltz.NewKind[Reading]("meter.read")

// meterSchema has the files for goose. A program would embed them with an embed.FS.
var meterSchema = migrations.Program{
	Dialect: migrations.SQLite,
	Files: fstest.MapFS{"00001_meters.sql": {Data: []byte(`-- +goose Up
CREATE TABLE meters (meter INTEGER PRIMARY KEY, units INTEGER NOT NULL);`)}},
}

func storeReading(ctx context.Context, tx sqlite.Tx, r waltz.Record[Reading]) error {
	_, err := tx.ExecContext(ctx, "REPLACE INTO meters VALUES (?, ?)", r.Value.Meter, r.Value.Units)
	return err
}

// A migrations.Program creates the tables. Verify runs the same migrations and handlers in a scratch
// database, and so finds a row that somebody has changed by hand.
func Example_migrateAndVerify() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "meters")
	exitOn(err)
	defer os.RemoveAll(dir)

	file := filepath.Join(dir, "meters.db")
	db, err := sqlite.OpenDB(file)
	exitOn(err)
	defer db.Close()
	exitOn(meterSchema.Up(ctx, db))

	client, err := waltz.Dial(ctx, "file://"+dir+"/log", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	exitOn(err)
	defer client.Close()

	options := applier.Options{Name: "meters", Migrate: applier.MigrateCheck}
	handler := applier.On(meterRead, storeReading)
	view, err := sqlite.Open(ctx, client, file, options, handler)
	exitOn(err)
	defer view.Close()
	go view.Run(ctx) // until Close

	var tx waltz.Transaction
	exitOn(meterRead.Put(&tx, Reading{Meter: 4, Units: 250}))
	id, err := client.Append(ctx, 0, tx)
	exitOn(err)
	exitOn(view.WaitFor(ctx, 0, id))

	// Only handlers may write to the view, so this statement damages it.
	_, err = db.ExecContext(ctx, "UPDATE meters SET units = 0")
	exitOn(err)

	replay := verify.Options{Scratch: filepath.Join(dir, "scratch.db"), Migrate: meterSchema.Up}
	result, err := sqlite.Verify(ctx, client, file, options, replay, handler)
	exitOn(err)
	fmt.Println(result)
	// Output:
	// view meters: replayed 1 transaction
	//   WRONG  meters: 0 missing, 0 surplus, 1 different
	//          row (meter=4) has units=0 instead of 250
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
