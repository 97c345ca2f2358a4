//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// A service with its own SQL continues in its tables, and executes no statement of Options.Tables
// again.
func TestOwnSQL(t *testing.T) {
	eachDatabase(t, checkOwnSQL, func(t *testing.T, old, now *release, newDB func() string) {
		log, db := embeddedLog(t), newDB()
		requireMetadata := func() {
			t.Helper()
			statements := selectRows(t, db, "SELECT service, statement FROM waltz_service_tables")
			require.Equal(t, []string{"seats|CREATE TABLE bookings (seat VARCHAR(20))"}, statements)
			kinds := selectRows(t, db, "SELECT service, kind FROM waltz_service_kinds")
			require.Equal(t, []string{"seats|booked"}, kinds)
		}
		seats := startService(t, old.application(t, "seats"), log, db)
		first := seats.post(http.StatusOK, "/bookings", "order-1", `{"Seat":"A1"}`)
		refusal := seats.post(http.StatusConflict, "/bookings", "order-2", `{"Seat":"A1"}`)
		require.Contains(t, refusal, "taken")
		seats.stop(t)
		requireMetadata()

		seats = startService(t, now.application(t, "seats"), log, db)
		again := seats.post(http.StatusOK, "/bookings", "order-1", `{"Seat":"A1"}`)
		require.Equal(t, position(t, first), position(t, again), "the idempotency key is known")
		seats.post(http.StatusConflict, "/bookings", "order-2", `{"Seat":"A1"}`)
		second := seats.post(http.StatusOK, "/bookings", "order-3", `{"Seat":"A2"}`)
		require.Equal(t, place{Partition: 0, ID: 1}, position(t, second))
		for _, seat := range []string{"A1", "A2"} {
			require.JSONEq(t, "1", seats.get("/seats/"+seat), "each booking was applied once")
		}
		seats.stop(t)
		requireMetadata()
	})
}

// cups returns a row of the shop's table items.
func cups(pieces int) string {
	return fmt.Sprintf(`{"Name":"čaj cup","Pieces":%d,"Shelf":-3,"Fragile":true,"Weight":0.25,"Price":"12.50",
		"Added":"2026-03-01T10:00:00.123456Z","Expires":"2027-01-31T00:00:00Z",
		"Supplier":"0000000a-0000-4000-8000-00000000000a","Picture":"/wAB","Tags":["a","b"],"Remark":null}`, pieces)
}

func stocking(store string, number int) string {
	return fmt.Sprintf(`{"Key":{"Store":%q,"Number":%d},"Item":%s}`, store, number, cups(10))
}

func sale(store string, pieces int) string {
	return fmt.Sprintf(`{"Key":{"Store":%q,"Number":1},"Pieces":%d}`, store, pieces)
}

// The checkout continues in the tables of service.NewTable that a release has filled.
func TestServiceTables(t *testing.T) {
	eachDatabase(t, checkServiceTables, func(t *testing.T, old, now *release, newDB func() string) {
		dir, db := t.TempDir(), newDB()
		stores := []string{"north", "center"}
		server, log := startLog(t, old, dir)
		shop := startService(t, old.application(t, "shop"), log, db)
		stocked := map[string]place{}
		used := map[int]bool{}
		for _, store := range stores {
			stocked[store] = position(t, shop.post(http.StatusOK, "/items", "stock-"+store, stocking(store, 1)))
			used[stocked[store].Partition] = true
		}
		require.Len(t, used, partitions, "the stores must spread over all partitions")
		receipt := shop.post(http.StatusOK, "/sales?caller=ann", "sale-1", sale("north", 3))
		shop.post(http.StatusOK, "/visits", "", `{"Customer":17}`)
		awaitRows(t, shop.daemon, db, "SELECT id FROM customers", "17")
		shop.stop(t)
		server.stop(t)

		_, log = startLog(t, now, dir)
		requireChangesRefused(t, now, log, db)
		shop = startService(t, now.application(t, "shop"), log, db)
		require.JSONEq(t, cups(7), shop.get("/items/north/1"))
		require.JSONEq(t, cups(10), shop.get("/items/center/1"))

		// An idempotency key keeps its answer, its request and its caller.
		require.JSONEq(t, receipt, shop.post(http.StatusOK, "/sales?caller=ann", "sale-1", sale("north", 3)))
		shop.post(http.StatusUnprocessableEntity, "/sales?caller=ann", "sale-1", sale("north", 4))
		require.Contains(t, shop.post(http.StatusOK, "/sales?caller=bob", "sale-1", sale("north", 3)), `"Left":4`)
		shop.post(http.StatusConflict, "/sales", "", sale("north", 5))

		// Each store stays in its partition.
		for _, store := range stores {
			again := shop.post(http.StatusOK, "/items", "stock-"+store, stocking(store, 1))
			require.Equal(t, stocked[store], position(t, again))
			shop.post(http.StatusConflict, "/items", "", stocking(store, 1))
			added := shop.post(http.StatusOK, "/items", "", stocking(store, 2))
			require.Equal(t, stocked[store].Partition, position(t, added).Partition)
		}
		want := []string{"center|1|10", "center|2|10", "north|1|4", "north|2|10"}
		awaitRows(t, shop.daemon, db, "SELECT store, number, pieces FROM items", want...)
		shop.stop(t)

		// SQL readers see no difference between the rows of the two releases.
		const columns = "name, shelf, fragile, weight, price, added, expires, supplier, picture, tags, note"
		require.Len(t, selectRows(t, db, "SELECT DISTINCT "+columns+" FROM items"), 1)

		// A rebuild accepts the release's transactions, so they have the locks that the checkout expects.
		rebuilt := newDB()
		shop = startService(t, now.application(t, "shop"), log, rebuilt)
		awaitRows(t, shop.daemon, rebuilt, "SELECT * FROM items", selectRows(t, db, "SELECT * FROM items")...)
		awaitRows(t, shop.daemon, rebuilt, "SELECT id FROM customers", "17")
	})
}

// requireChangesRefused checks that the deploy metadata of the shop still guards its tables.
func requireChangesRefused(t *testing.T, r *release, log, db string) {
	t.Helper()
	require.Equal(t, []string{"shop"}, selectRows(t, db, "SELECT service FROM waltz_service_records"))
	for change, subject := range map[string]string{"column": "customers", "kind": "visited"} {
		_, err := try(patient(t), r.application(t, "shop"), "-change", change, log, db, dbtest.FreeAddress(t))
		require.ErrorContains(t, err, "exit status 1")
		require.ErrorContains(t, err, subject)
	}
}
