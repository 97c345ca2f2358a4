//go:build compat

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// captures gives each sink its own name, because all databases of a server share the names of slots.
var captures atomic.Int64

// newCapture returns a source with some orders, and the file of a sink that captures it. more are
// further keys of the file's source.
func newCapture(t *testing.T, log, target, more string) (source, file string) {
	source = servers.PostgreSQL(t).NewDatabase(t)
	execute(t, source, `
		CREATE TABLE customers (id int PRIMARY KEY, country varchar(2));
		CREATE TABLE orders (id int PRIMARY KEY, customer_id int, total numeric(10,2));
		INSERT INTO customers VALUES (1, 'PT'), (2, 'DE');
		INSERT INTO orders VALUES (1, 1, 10.5), (2, 2, 20)`)
	file = filepath.Join(t.TempDir(), "shop.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
sink: shop%d
source: { postgres: %q, log: %q, %s }
target: %q
derived:
  - view: revenue
    materialized: true
    sql: SELECT c.country, sum(o.total) AS total FROM orders o JOIN customers c ON c.id = o.customer_id GROUP BY c.country
`, captures.Add(1), source, log, more, target), 0o600))
	return source, file
}

// startCapturedSink waits until readers see the sink, and also returns the host:port of its metrics.
func startCapturedSink(t *testing.T, r *release, file string) (*daemon, string) {
	address := dbtest.FreeAddress(t)
	d := start(t, r.waltz(t), "sink", "run", file, "--metrics-listen", address)
	d.serves(t, "http://"+address+"/readyz")
	return d, address
}

const revenue = "SELECT country, total FROM revenue"

// The checkout continues with the slot, the log and the mirrors of a release, and copies nothing again.
func TestCapturedSink(t *testing.T) {
	eachDatabase(t, checkCapture, func(t *testing.T, old, now *release, newDB func() string) {
		db := newDB()
		source, file := newCapture(t, embeddedLog(t), db, "")
		sink, _ := startCapturedSink(t, old, file)
		execute(t, source, "INSERT INTO orders VALUES (3, 2, 4.25)")
		awaitRows(t, sink, db, revenue, "DE|24.25", "PT|10.5")
		sink.stop(t)

		execute(t, source, "DELETE FROM orders WHERE id = 2")
		sink, _ = startCapturedSink(t, now, file)
		awaitRows(t, sink, db, revenue, "DE|4.25", "PT|10.5")
		execute(t, source, "UPDATE customers SET country = 'PT'")
		awaitRows(t, sink, db, revenue, "PT|14.75")
		run(t, now.waltz(t), "sink", "verify", file)
		require.Equal(t, []string{"1"}, selectRows(t, db, "SELECT version FROM waltz_sinks"))
		sink.stop(t)

		run(t, now.waltz(t), "source", "remove", file)
		require.Empty(t, selectRows(t, source, "SELECT slot_name FROM pg_replication_slots WHERE database = current_database()"))
	})
}

// The checkout reads the copy and the changes that the capturer of a release appends. Its commands
// and metrics show the fields that they had.
func TestCapturerOfARelease(t *testing.T) {
	eachBaseline(t, checkCapture, func(t *testing.T, old, now *release) {
		show := func(r *release) []string {
			_, log := startLog(t, r, t.TempDir())
			db := newSQLite(t)
			source, file := newCapture(t, log, db, fmt.Sprint("capture: shared", captures.Add(1)))
			s := &session{t: t, r: r}
			s.show("source check", file)
			capturer := start(t, old.waltz(t), "log", "capture", file)
			sink, sinkMetrics := startCapturedSink(t, r, file)
			execute(t, source, "UPDATE orders SET total = 7 WHERE id = 1; DELETE FROM orders WHERE id = 2")
			awaitRows(t, sink, db, revenue, "PT|7")
			capturer.stop(t)

			s.metrics = map[string]string{"a captured sink": sinkMetrics, "a capturer": dbtest.FreeAddress(t)}
			capturer = start(t, r.waltz(t), "log", "capture", file, "--metrics-listen", s.metrics["a capturer"])
			execute(t, source, "INSERT INTO orders VALUES (3, 2, 1)")
			awaitRows(t, sink, db, revenue, "DE|1", "PT|7")
			s.show("sink status", file)
			s.show("source status", file)
			s.show("sink verify", file) // it holds the sink for a moment, which a later status might show
			s.scrape()
			sink.stop(t)
			capturer.stop(t)
			if r == now { // a rollback
				execute(t, source, "UPDATE orders SET total = 2 WHERE id = 3")
				capturer = start(t, old.waltz(t), "log", "capture", file)
				sink, _ = startCapturedSink(t, r, file)
				awaitRows(t, sink, db, revenue, "DE|2", "PT|7")
				sink.stop(t)
				capturer.stop(t)
			}
			s.show("source remove", file)
			return s.shown
		}
		requireNoBreaks(t, old, "capture", without(show(old), show(now)))
	})
}
