package applier_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

// Delivery is the data of a transaction.
type Delivery struct{ Item, Quantity int64 }

var received = waltz.NewKind[Delivery]("received")

// receive is the handler for deliveries.
func receive(ctx context.Context, tx sqlite.Tx, r waltz.Record[Delivery]) error {
	const add = "INSERT INTO stock VALUES (?, ?) ON CONFLICT (item) DO UPDATE SET quantity = quantity + excluded.quantity"
	_, err := tx.ExecContext(ctx, add, r.Value.Item, r.Value.Quantity)
	return err
}

// deliver is one run of a program: it opens the view, appends a delivery, and waits until the
// view has applied it.
func deliver(ctx context.Context, client *waltz.Client, file string, d Delivery) error {
	view, err := sqlite.Open(ctx, client, file, applier.Options{Name: "stock"}, applier.On(received, receive))
	if err != nil {
		return err
	}
	defer view.Close()
	go view.Run(ctx) // until Close

	var tx waltz.Transaction
	if err := received.Put(&tx, d); err != nil {
		return err
	}
	id, err := client.Append(ctx, 0, tx)
	if err != nil {
		return err
	}
	return view.WaitFor(ctx, 0, id)
}

// The view stores its high-water mark with its rows. So when it is opened again, it does not apply
// the first delivery a second time.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "stock")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	client, err := waltz.Dial(ctx, "file://"+dir+"/log", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	// The program creates its own tables.
	file := dir + "/stock.db"
	db, err := sqlite.OpenDB(file)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	_, err = db.Exec("CREATE TABLE stock (item INTEGER PRIMARY KEY, quantity INTEGER NOT NULL)")
	if err != nil {
		log.Fatal(err)
	}

	for _, d := range []Delivery{{Item: 17, Quantity: 5}, {Item: 17, Quantity: 3}} {
		if err := deliver(ctx, client, file, d); err != nil {
			log.Fatal(err)
		}
		var quantity int
		if err := db.QueryRow("SELECT quantity FROM stock WHERE item = 17").Scan(&quantity); err != nil {
			log.Fatal(err)
		}
		fmt.Println(quantity, "in stock")
	}
	// Output:
	// 5 in stock
	// 8 in stock
}
