package sqlite_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
)

// Delivery is the data of a transaction.
type Delivery struct{ Item, Quantity int64 }

var received = waltz.Kind[Delivery]{Header: 1, Name: "received", Codec: waltz.JSON[Delivery]()}

// receive is the handler for deliveries.
func receive(ctx context.Context, tx sqlite.Tx, r waltz.Record[Delivery]) error {
	const add = "INSERT INTO stock VALUES (?, ?) ON CONFLICT (item) DO UPDATE SET quantity = quantity + excluded.quantity"
	_, err := tx.ExecContext(ctx, add, r.Value.Item, r.Value.Quantity)
	return err
}

// This example has a log in memory. An application calls sqlite.Open with its
// *waltz.Client instead of sqlite.OpenLog.
func Example() {
	dir, err := os.MkdirTemp("", "waltz-example-")
	check(err)
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "stock.db")

	// The application creates its own tables.
	db, err := sqlite.OpenDB(file)
	check(err)
	defer db.Close()
	_, err = db.Exec("CREATE TABLE stock (item INTEGER PRIMARY KEY, quantity INTEGER NOT NULL)")
	check(err)

	log := memlog.New("example", 1)
	view, err := sqlite.OpenLog(context.Background(), log, file, applier.Options{Name: "stock"}, applier.On(received, receive))
	check(err)
	defer view.Close()
	go view.Run(context.Background()) // until Close

	var tx waltz.Transaction
	check(received.Put(&tx, Delivery{Item: 17, Quantity: 5}))
	id := log.Append(0, tx)
	check(view.WaitFor(context.Background(), 0, id))

	var quantity int
	check(db.QueryRow("SELECT quantity FROM stock WHERE item = 17").Scan(&quantity))
	fmt.Println(quantity)
	// Output: 5
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
