package sinks

import (
	"fmt"
	"hash/crc32"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// drawnEvent is a row of a table. One with a key that was drawn before is an update.
type drawnEvent struct {
	table, key string
	row        map[string]any
}

// The queries of Nexmark and TPC-H are their SELECTs after each batch of inserts, updates and deletes.
func TestMaterializedBenchmarkQueries(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	for _, c := range []struct {
		name  string
		views int
		event func(d *drawer) drawnEvent
	}{{"nexmark", 23, nexmarkEvent}, {"tpch", 3, tpchEvent}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			file, err := os.ReadFile("testdata/" + c.name + ".yaml")
			require.NoError(t, err)
			onSeeds(t, testrun.Size(1, 2, 20), func(t *testing.T, seed uint64) {
				d, partitions, exists := seeded(seed, 0), 1+3*int(seed%2), map[string]bool{}
				s := startJudged(t, servers.PostgreSQL(t).NewDatabase(t), string(file), partitions)
				require.Len(t, s.views, c.views)
				for _, size := range []int{1, 300, 1, 1, 20, 200, 1, 5, 50, 300, 1, 20} {
					batch := make([][]waltz.Transaction, partitions)
					for range size {
						e := c.event(d)
						key := e.table + " " + e.key
						gone, p := exists[key] && d.IntN(4) == 0, int(crc32.ChecksumIEEE([]byte(key))>>8)%partitions
						exists[key], batch[p] = !gone, append(batch[p], jsonTransaction(map[string]any{"gone": gone, e.table: e.row}))
					}
					s.apply(batch...)
				}
				s.allLively()
			})
		})
	}
}

func nexmarkEvent(d *drawer) drawnEvent {
	// Most times are in the minute around one midnight, so that windows have several rows and days change.
	at := time.Date(2026, 3, 1, 23, 59, 30, 0, time.UTC).Add(time.Duration(d.IntN(120)) * time.Second / 2)
	person, auction := d.IntN(8), 41*oneOf(d, d.IntN(4), d.IntN(40))
	switch d.IntN(10) {
	case 0:
		return drawnEvent{"person", fmt.Sprint(person), map[string]any{
			"id": person, "name": oneOf(d, "Ada", "Bo", "O'Neil"), "city": oneOf(d, "Bend", "Boise"), "state": oneOf(d, "CA", "ID", "OR", "WA"), "joined": at,
		}}
	case 1, 2:
		return drawnEvent{"auction", fmt.Sprint(auction), map[string]any{
			"id": auction, "item": oneOf(d, "lamp", "chair"), "seller": oneOf(d, 0, person), "category": 10 + d.IntN(3),
			"opened": at.Add(-20 * time.Second), "expires": at.Add(time.Duration(d.IntN(60)) * time.Second),
		}}
	}
	id := d.IntN(500)
	return drawnEvent{"bid", fmt.Sprint(id), map[string]any{
		"id": id, "auction": auction, "bidder": person, "price": oneOf(d, 9999, 10_000, 1_000_000, d.IntN(20_000), d.IntN(60_000_000)),
		"channel": oneOf(d, "Apple", "google", "Facebook", "Baidu", "radio", "mail"),
		"url":     fmt.Sprintf("https://shop.example/%s/item?a=1%s", oneOf(d, "a/b/c", "a/d/e/f", "g"), oneOf(d, "", "&channel_id=17", "&channel_id=4&b=2")),
		"placed":  at.Add(oneOf(d, 0, 0, 0, 0, 0, 8*time.Hour, 19*time.Hour)), "extra": oneOf(d, "", "c", "cocoa", "ABC"),
	}}
}

func tpchEvent(d *drawer) drawnEvent {
	customer, order, line := d.IntN(8), d.IntN(60), d.IntN(5)
	switch d.IntN(10) {
	case 0:
		return drawnEvent{"customer", fmt.Sprint(customer), map[string]any{"custkey": customer, "segment": oneOf(d, "BUILDING", "BUILDING", "MACHINERY")}}
	case 1, 2, 3:
		return drawnEvent{"orders", fmt.Sprint(order), map[string]any{
			"orderkey": order, "custkey": customer, "orderdate": oneOf(d, "1993-11-02", "1995-01-20", "1995-03-14", "1995-03-15"), "shippriority": d.IntN(2),
		}}
	}
	return drawnEvent{"lineitem", fmt.Sprint(order, line), map[string]any{
		"orderkey": order, "linenumber": line, "quantity": 1 + d.IntN(40), "price": fmt.Sprintf("%d.%02d", d.IntN(90_000), d.IntN(100)),
		"discount": fmt.Sprintf("0.%02d", d.IntN(11)), "tax": fmt.Sprintf("0.%02d", d.IntN(9)), "returnflag": oneOf(d, "A", "N", "R"), "linestatus": oneOf(d, "F", "O"),
		"shipdate": oneOf(d, "1993-12-31", "1994-01-01", "1994-12-31", "1995-01-01", "1995-03-15", "1995-03-16", "1998-09-02", "1998-09-03"),
	}}
}
