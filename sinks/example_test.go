package sinks_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// customersFile is a sink file with a table and a materialized view of it.
const customersFile = `
sink: customers
source:
  log: waltz://127.0.0.1:7171
  record: { Seat: text, Customer: int64 }
target: sqlite:///var/tmp/report.db
views:
  - table: booking
    key: { seat: d.Seat }
    set: { customer: d.Customer }
derived:
  - view: seats_per_customer
    materialized: true
    sql: SELECT customer, count(*) AS seats FROM booking GROUP BY customer
`

// This sink keeps the number of seats of each customer up to date in SQLite.
func Example() {
	dir, err := os.MkdirTemp("", "customers")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()

	address := "file://" + dir + "/log"
	client, err := waltz.Dial(ctx, address, waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	// The options override the addresses in the file.
	options := sinks.Options{Log: address, DB: "sqlite://" + dir + "/report.db"}
	sink, err := sinks.Parse("customers.yaml", []byte(customersFile), options)
	if err != nil {
		log.Fatal(err)
	}
	view, err := sink.Open(ctx, client, applier.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer view.Close()
	go view.Run(ctx) // until Close

	// Usually a service appends the transactions.
	var last waltz.ID
	for _, booking := range []string{
		`{"Seat":"A1","Customer":17}`,
		`{"Seat":"A2","Customer":17}`,
		`{"Seat":"B1","Customer":18}`,
	} {
		last, err = client.Append(ctx, 0, waltz.Transaction{Data: []byte(booking)})
		if err != nil {
			log.Fatal(err)
		}
	}
	if err := view.WaitFor(ctx, 0, last); err != nil {
		log.Fatal(err)
	}

	// Any SQL client can read the view, too.
	report, err := sink.Rows(ctx, "seats_per_customer")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(report.Columns)
	for _, row := range report.Rows {
		fmt.Println(row)
	}
	// Unordered output:
	// [customer seats]
	// [17 2]
	// [18 1]
}
