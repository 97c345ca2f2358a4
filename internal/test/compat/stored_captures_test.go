package compat

import (
	"fmt"
	"hash/crc32"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

const capturingSink = `source: { log: %q, postgres: %[3]q }
target: %[2]q
sink: shop%[4]s
derived:
  - view: revenue
    materialized: true
    sql: SELECT c.country, sum(o.total) AS total FROM orders o JOIN customers c ON c.id = o.customer_id GROUP BY c.country
`

const revenue = "SELECT country, total FROM revenue"

// startCapture starts a sink that captures a source, and returns it with its file once readers see it.
func (f *fixture) startCapture(source, db string) (*daemon, string) {
	// Each fixture's sink has its own name, because all databases of a server share the names of slots.
	suffix := fmt.Sprint(crc32.ChecksumIEEE([]byte(f.writer.name + f.system)))
	f.log = "file://" + f.path("log")
	file := f.sinkFile(capturingSink, db, source, suffix)

	address := dbtest.FreeAddress(f.t)
	sink := start(f.t, f.runs.waltz(f.t), "sink", "run", file, "--metrics-listen", address)
	sink.serves(f.t, "http://"+address+"/readyz")
	return sink, file
}

// A sink has copied its source, and has captured a change.
func writeCapture(f *fixture) {
	source, db := f.databaseOn("postgresql", "source"), f.database("tables")
	execute(f.t, source, `
		CREATE TABLE customers (id int PRIMARY KEY, country varchar(2));
		CREATE TABLE orders (id int PRIMARY KEY, customer_id int, total numeric(10,2));
		INSERT INTO customers VALUES (1, 'PT'), (2, 'DE');
		INSERT INTO orders VALUES (1, 1, 10.5), (2, 2, 20)`)

	sink, _ := f.startCapture(source, db)
	execute(f.t, source, "INSERT INTO orders VALUES (3, 2, 4.25)")
	awaitRows(f.t, sink, db, revenue, "DE|24.25", "PT|10.5")
	sink.stop(f.t)
}

// A dump has no replication slot, so the sink copies its source again.
func openCapture(f *fixture) {
	source, db := f.databaseOn("postgresql", "source"), f.database("tables")
	execute(f.t, source, "DELETE FROM orders WHERE id = 2")

	sink, file := f.startCapture(source, db)
	awaitRows(f.t, sink, db, revenue, "DE|4.25", "PT|10.5")
	execute(f.t, source, "UPDATE customers SET country = 'PT'")
	awaitRows(f.t, sink, db, revenue, "PT|14.75")
	f.waltz("sink", "verify", file)
	sink.stop(f.t)

	f.waltz("source", "remove", file)
	requireRows(f.t, source, "SELECT slot_name FROM pg_replication_slots WHERE database = current_database()")
}
