package service_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

// A table with a key of two fields, whose rows are spread over the partitions by tenant.
func ExampleNewTable() {
	type Key struct {
		Tenant string
		Number int64
	}
	type Invoice struct {
		CustomerID int64      `waltz:"index"`
		Total      string     `waltz:"type=decimal(12,2)"`
		PaidAt     *time.Time // null until it is paid
	}
	invoices := service.NewTable[Key, Invoice]("invoices").PartitionBy(func(k Key) string { return k.Tenant })

	type Paid struct {
		Invoice Key
		At      time.Time
	}
	paid := service.Apply("paid", func(w *service.Writes, p Paid) {
		invoices.Update(w, p.Invoice, func(i *Invoice) { i.PaidAt = &p.At })
	}, invoices)

	type Issued struct {
		Key
		Invoice
	}
	issued := service.Apply("issued", func(w *service.Writes, i Issued) { invoices.Insert(w, i.Key, i.Invoice) }, invoices)

	box, key := service.NewSandbox(issued, paid), Key{"acme", 1}
	fmt.Println(box.Given(Issued{key, Invoice{CustomerID: 17, Total: "9.5"}}, Paid{key, box.Now}))
	invoice, _ := invoices.In(box, key)
	fmt.Println(invoice.Total, invoice.PaidAt.Year())
	// Output:
	// <nil>
	// 9.50 2000
}

// Sale is a kind of event.
type Sale struct {
	Item   string
	Pieces int
}

// The next sale of an item need not wait until the table has this one.
func ExampleUpdates() {
	items := service.NewEntity("item", func(ctx context.Context, v service.View, item string) (pieces int, err error) {
		err = v.QueryRow(ctx, `SELECT pieces FROM items WHERE item = $1`, item).Scan(&pieces)
		return pieces, err
	})
	apply := func(ctx context.Context, tx service.Tx, s Sale) error {
		return tx.Exec(ctx, `UPDATE items SET pieces = pieces - $1 WHERE item = $2`, s.Pieces, s.Item)
	}
	sold := service.On("sold", apply, service.Updates(items,
		func(s Sale) string { return s.Item },
		func(pieces int, s Sale) int { return pieces - s.Pieces }))

	dir, err := os.MkdirTemp("", "shop")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()
	s, err := service.Open(ctx, service.Options{
		Name:     "shop",
		Log:      "file://" + dir + "/log",
		Schemes:  []waltz.Scheme{embedded.Scheme},
		Database: sqlite.At(dir + "/shop.db"),
		Tables: []string{
			`CREATE TABLE items (item TEXT PRIMARY KEY, pieces INTEGER NOT NULL)`,
			`INSERT INTO items VALUES ('cup', 5)`,
		},
	}, sold)
	if err != nil {
		log.Fatal(err)
	}
	defer s.Close()
	go s.Run(ctx) // until Close

	sellTwo := func(d *service.Decision) error {
		pieces, err := items.Read(d, "cup")
		if err != nil {
			return err
		}
		if pieces < 2 {
			return service.Decline(errors.New("too few cups"))
		}
		return d.Put(Sale{Item: "cup", Pieces: 2})
	}
	for range 3 {
		_, err := s.Decide(ctx, "", sellTwo)
		fmt.Println(s.CodeOf(err))
	}
	// Output:
	// ok
	// ok
	// declined
}
