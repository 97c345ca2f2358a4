package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// sinkFile writes a sink file for the release that runs. The format takes the log, the target, and more.
func (f *fixture) sinkFile(format, db string, more ...any) string {
	text := fmt.Sprintf(format, append([]any{f.log, db}, more...)...)
	if !f.runs.since("0.10.0") {
		text = "edition: 2\n" + text
	}

	file := filepath.Join(f.t.TempDir(), "sink.yaml")
	require.NoError(f.t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

const valuesSink = `source:
  log: %q
  record: { id: int64, n: int32?, price: "decimal(10,2)", offer: "decimal(10,2)?", whole: "decimal(20,0)", day: date, at: timestamp?, token: uuid }
target: %q
sink: %s
views: [%s]
`

const (
	// typedViews have every way in which a column gets its type.
	typedViews = `
  { table: sums, key: { month: month(d.day), big: d.id > 1 }, count: n,
    add: { price: d.price, whole: d.whole, twice: d.id * 2, some: 'coalesce(d.n, 0)' }, min: { least: d.price }, max: { at: d.at } },
  { table: latest, key: { id: d.id }, columns: { exact: "decimal(12,3)" },
    set: { exact: d.price, label: '"EUR " + d.price', ratio: double(d.price) / 4.0, token: d.token, n: d.n } }`

	// The column paid is text in edition 1, and a decimal in edition 2.
	coalescingView = `{ table: paid, key: { id: d.id }, set: { paid: 'coalesce(d.offer, d.price)' } }`
	textView       = `{ table: paid, key: { id: d.id }, set: { paid: 'coalesce(d.offer, d.price)' }, columns: { paid: text } }`

	// 0.2.0 has added these decimals as texts.
	addingView = `{ table: gross, key: { id: d.id }, set: { twice: d.price + d.price } }`
)

// salesSink takes its version.
const salesSink = `source: { log: %q, record: { id: int64 } }
target: %q
sink: sales
version: %d
views: [{ table: sales, key: { id: d.id }, add: { amount: d.id * %[3]d } }]
derived: [{ view: largest, sql: SELECT max(amount) AS amount FROM sales }]
`

func (f *fixture) appendValues(id int, more string) {
	f.append("paid", fmt.Sprintf(`{"id":%d,"whole":7,"day":"2026-03-0%[1]d","token":"0000000A-0000-4000-8000-00000000000A",%s}`, id, more))
}

// Four sinks share a database. One of them has a second version, which readers don't see yet.
func writeSinks(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	f.appendValues(1, `"price":100`)
	f.appendValues(2, `"price":"4.50","offer":4,"n":3,"at":"2026-03-01T10:00:00+01:00"`)

	f.waltz("sink", "rebuild", f.sinkFile(valuesSink, db, "typed", typedViews))
	f.waltz("sink", "rebuild", f.sinkFile(valuesSink, db, "coalescing", coalescingView))
	f.waltz("sink", "rebuild", f.sinkFile(valuesSink, db, "adding", addingView))
	f.waltz("sink", "rebuild", f.sinkFile(salesSink, db, 1))
	f.waltz("sink", "rebuild", f.sinkFile(salesSink, db, 2))
}

func openSinks(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	f.appendValues(2, `"price":9.99,"offer":"8.5"`)
	f.appendValues(3, `"price":10,"n":-1`)

	typed := f.sinkFile(valuesSink, db, "typed", typedViews)
	f.waltz("sink", "rebuild", typed)
	f.waltz("sink", "verify", typed)
	requireRows(f.t, db, "SELECT n, price, whole, twice FROM sums", "1|100|7|2", "3|24.49|21|14")
	requireRows(f.t, db, "SELECT id, exact, label FROM latest", "1|100|EUR 100", "2|9.99|EUR 9.99", "3|10|EUR 10")

	coalescing := coalescingView
	if f.writer.edition == 1 {
		f.refuses(`add columns: { paid: "text" }`, "sink", "rebuild", f.sinkFile(valuesSink, db, "coalescing", coalescing))
		coalescing = textView
	}
	f.waltz("sink", "rebuild", f.sinkFile(valuesSink, db, "coalescing", coalescing))
	requireRows(f.t, db, "SELECT id, paid FROM paid", "1|100", "2|8.5", "3|10")

	adding := f.sinkFile(valuesSink, db, "adding", addingView)
	if f.writer.since("0.3.0") {
		f.waltz("sink", "rebuild", adding)
		requireRows(f.t, db, "SELECT id, twice FROM gross", "1|200", "2|19.98", "3|20")
	} else {
		f.refuses("their rows may be wrong: now decimals are added and compared as numbers", "sink", "rebuild", adding)
	}

	second := f.sinkFile(salesSink, db, 2)
	f.waltz("sink", "rebuild", second)
	requireRows(f.t, db, "SELECT amount FROM largest", "2")
	f.waltz("sink", "promote", second)
	requireRows(f.t, db, "SELECT amount FROM largest", "8")
}

const kindsSink = `sink: payments
source: { log: %q, kinds: { paid: { amount: int64 } } }
target: %q
errors: { data: dead_letter }
views: [{ table: amounts, key: [amount], rules: [{ kind: paid, key: { amount: d.amount }, add: { times: 1 } }] }]
`

// A sink has skipped a kind with a lock and one without, and has a discarded letter. If its release has
// void records, it has skipped a void transaction.
func writeSinkKinds(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	file := f.sinkFile(kindsSink, db)
	f.append("paid", amount(1))
	f.append("tipped", "{}", "--partition", "1")
	f.append("paid", amount(7), "--partition", "1")
	f.append("refunded", "{}", "--write", "account:1")
	poison := f.append("paid", "garbage")
	f.append("paid", amount(2))
	f.declareVoid(f.append("paid", amount(9)))
	f.waltz("sink", "rebuild", file)
	f.waltz("dead", "discard", "--db", db, "--view", "payments", "--partition", "0", "--id", poison, "--reason", "test")
}

func openSinkKinds(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	file := f.sinkFile(kindsSink, db)

	// A running sink would find the skipped kind in the log again, so its record is read before the start.
	if f.writer.since("0.10.0") && f.runs.since("0.10.0") {
		status, _ := f.tryWaltz("sink", "status", file)
		require.Contains(f.t, status, "refunded")
		require.NotContains(f.t, status, "unknown")
	}

	f.append("paid", amount(2))
	sink := start(f.t, f.runs.waltz(f.t), "sink", "run", file)
	awaitRows(f.t, sink, db, "SELECT amount, times FROM amounts", "1|1", "2|2", "7|1")
	requireRows(f.t, db, "SELECT state FROM waltz_dead_letters WHERE transaction_id = 2", "discarded")

	address := dbtest.FreeAddress(f.t)
	server := start(f.t, f.runs.waltz(f.t), "gateway", "--log", f.log, "--http-listen", address, "--sink", file, "--report", "all", "--timeout", "1m")
	url := "http://" + address + "/v1/reports/payments/amounts?where.amount=1&for=decision"
	var status int
	var refusal string
	server.until(f.t, func(ctx context.Context) (err error) {
		status, refusal, err = request(ctx, "GET", url, "", "")
		if status == http.StatusServiceUnavailable { // the sink is searching the log
			return errors.New(refusal)
		}
		return err
	})
	require.Equal(f.t, http.StatusConflict, status, refusal)
	require.Contains(f.t, refusal, "transaction 0:1 of that kind takes locks")
}
