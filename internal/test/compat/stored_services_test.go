package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/stretchr/testify/require"
)

// A service with its own SQL has one booking.
func writeOwnSQL(f *fixture) {
	f.serveLog()
	seats := deploy(f.t, "seats", f.log, f.database("tables")).serve(f.runs)
	f.note("booked", position(f.t, seats.post(http.StatusOK, "/bookings", "order-1", `{"Seat":"A1"}`)))
	seats.post(http.StatusConflict, "/bookings", "order-2", `{"Seat":"A1"}`)
	seats.stop(f.t)
}

func openOwnSQL(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	seats := deploy(f.t, "seats", f.log, db).serve(f.runs)
	requireNoted(f, "booked", position(f.t, seats.post(http.StatusOK, "/bookings", "order-1", `{"Seat":"A1"}`)))
	seats.post(http.StatusConflict, "/bookings", "order-2", `{"Seat":"A1"}`)
	seats.post(http.StatusOK, "/bookings", "order-3", `{"Seat":"A2"}`)

	awaitRows(f.t, seats.daemon, db, "SELECT seat FROM bookings", "A1", "A2")
	requireRows(f.t, db, "SELECT service, statement FROM waltz_service_tables", "seats|CREATE TABLE bookings (seat VARCHAR(20))")
	requireRows(f.t, db, "SELECT service, kind FROM waltz_service_kinds", "seats|booked")
}

// stores lie in different partitions.
var stores = []string{"north", "center"}

// cups returns a row of the shop's table items.
func cups(pieces int) string {
	return fmt.Sprintf(`{"Name":"čaj cup","Pieces":%d,"Shelf":-3,"Fragile":true,"Weight":0.25,"Price":"12.50",
		"Added":"2026-03-01T10:00:00.123456Z","Expires":"2027-01-31T00:00:00Z",
		"Supplier":"0000000a-0000-4000-8000-00000000000a","Picture":"/wAB","Tags":["a","b"],"Remark":null}`, pieces)
}

func stocking(store string, number int) string {
	return fmt.Sprintf(`{"Key":{"Store":%q,"Number":%d},"Item":%s}`, store, number, cups(10))
}

func sale(pieces int) string {
	return fmt.Sprintf(`{"Key":{"Store":"north","Number":1},"Pieces":%d}`, pieces)
}

// A service has filled a declared table with a column of each type, and remembers the answer to a caller's request.
func writeTables(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	shop := deploy(f.t, "shop", f.log, db).serve(f.runs)
	for _, store := range stores {
		f.note(store, position(f.t, shop.post(http.StatusOK, "/items", "stock-"+store, stocking(store, 1))))
	}
	require.NotEqual(f.t, noted[place](f, stores[0]).Partition, noted[place](f, stores[1]).Partition)

	f.note("receipt", shop.post(http.StatusOK, "/sales?caller=ann", "sale-1", sale(3)))
	awaitRows(f.t, shop.daemon, db, "SELECT pieces FROM items", "10", "7")
	shop.stop(f.t)
}

func openTables(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	_, err := deploy(f.t, "shop", f.log, db).with("FORGETS_SALES=1").try(f.runs, "--listen", "127.0.0.1:0")
	require.ErrorContains(f.t, err, "sold", "the deploy metadata guards the kinds")

	shop := deploy(f.t, "shop", f.log, db).serve(f.runs)
	require.JSONEq(f.t, cups(7), shop.get("/items/north"))

	// An idempotency key keeps its answer, its request and its caller.
	require.JSONEq(f.t, noted[string](f, "receipt"), shop.post(http.StatusOK, "/sales?caller=ann", "sale-1", sale(3)))
	shop.post(http.StatusUnprocessableEntity, "/sales?caller=ann", "sale-1", sale(4))
	require.Contains(f.t, shop.post(http.StatusOK, "/sales?caller=bob", "sale-1", sale(3)), `"Left":4`)

	// Each store stays in its partition.
	for _, store := range stores {
		requireNoted(f, store, position(f.t, shop.post(http.StatusOK, "/items", "stock-"+store, stocking(store, 1))))
		shop.post(http.StatusConflict, "/items", "", stocking(store, 1))
		added := position(f.t, shop.post(http.StatusOK, "/items", "", stocking(store, 2)))
		require.Equal(f.t, noted[place](f, store).Partition, added.Partition)
	}
	awaitRows(f.t, shop.daemon, db, "SELECT store, number, pieces FROM items", "center|1|10", "center|2|10", "north|1|4", "north|2|10")
	shop.stop(f.t)

	// Readers of SQL see no difference between the rows of the two releases.
	const columns = "name, shelf, fragile, weight, price, added, expires, supplier, picture, tags, note"
	require.Len(f.t, selectRows(f.t, db, "SELECT DISTINCT "+columns+" FROM items"), 1)

	// A rebuild accepts the writer's transactions, so they have the expected locks.
	rebuilt := newDatabase(f.t, f.system)
	shop = deploy(f.t, "shop", f.log, rebuilt).serve(f.runs)
	awaitRows(f.t, shop.daemon, rebuilt, "SELECT * FROM items", selectRows(f.t, db, "SELECT * FROM items")...)
}

func member(id int, email, team string) string {
	return fmt.Sprintf(`{"ID":%d,"Email":%q,"Team":%q}`, id, email, team)
}

const sizes = "SELECT team, members, latest FROM sizes"

// A service has two indexes and a report. It has corrected its apply function behind a fence.
func writeIndexes(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	members := deploy(f.t, "members", f.log, db)
	club := members.serve(f.runs)
	club.post(http.StatusOK, "/members", "", member(1, "Ann", "red"))
	club.post(http.StatusOK, "/members", "", member(2, "Bob", "blue"))
	club.stop(f.t)

	club = members.with("FENCE=1").serve(f.runs)
	club.post(http.StatusOK, "/members", "", member(3, "Cleo", "red"))
	awaitRows(f.t, club.daemon, db, sizes, "blue|1|2", "red|2|3")
	club.stop(f.t)
}

func openIndexes(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	club := deploy(f.t, "members", f.log, db).with("FENCE=1").serve(f.runs)
	require.Zero(f.t, club.said("filling an index"))
	require.JSONEq(f.t, "[1,3]", club.get("/teams/red"))
	club.post(http.StatusConflict, "/members", "", member(4, "cleo", "blue"))

	// A changed row leaves its old entries, and its group in the report.
	club.post(http.StatusOK, "/members", "", member(3, "Dan", "blue"))
	club.post(http.StatusOK, "/members", "", member(4, "Cleo", "blue"))
	requireRight := func(db string) {
		f.t.Helper()
		awaitRows(f.t, club.daemon, db, "SELECT id, email FROM members", "1|Ann", "2|Bob", "3|dan", "4|cleo")
		require.JSONEq(f.t, "[2,3,4]", club.get("/teams/blue"))
		requireRows(f.t, db, sizes, "blue|3|4", "red|1|1")
		requireRows(f.t, db, "SELECT count(*) FROM waltz_index_entries", "8")
	}
	requireRight(db)
	club.stop(f.t)

	// In a rebuild, the fence's records give each transaction its function.
	rebuilt := newDatabase(f.t, "sqlite")
	club = deploy(f.t, "members", f.log, rebuilt).with("FENCE=1").serve(f.runs)
	requireRight(rebuilt)
}

const keysForACentury = "KEYS_FOR=876000h"

// save saves a member with an idempotency key.
func (i *instance) save(key string) place {
	i.t.Helper()
	return position(i.t, i.post(http.StatusOK, "/members", key, member(1, key, "red")))
}

// awaitExpiry repeats a request until it is done again.
func (i *instance) awaitExpiry(key string, first place) {
	i.t.Helper()
	i.until(i.t, func(context.Context) error {
		if i.save(key) == first {
			return errors.New("the key " + key + " has not expired")
		}
		return nil
	})
}

// One idempotency key of a service has expired, and one has not.
func writeExpiringKeys(f *fixture) {
	f.serveLog()
	members := deploy(f.t, "members", f.log, f.database("tables"))
	club := members.with("KEYS_FOR=1s").serve(f.runs)
	club.save("expired")
	club.awaitExpiry("later", club.save("later"))
	club.stop(f.t)

	club = members.with(keysForACentury).serve(f.runs)
	f.note("live", club.save("live"))
	club.stop(f.t)
}

func openExpiringKeys(f *fixture) {
	f.serveLog()
	members := deploy(f.t, "members", f.log, f.database("tables"))
	live := noted[place](f, "live")
	club := members.with(keysForACentury).serve(f.runs)
	require.Equal(f.t, live, club.save("live"))
	again := club.save("expired")
	require.Greater(f.t, again.ID, live.ID)
	club.stop(f.t)

	// An instance with an empty database learns the horizon from the log.
	club = members.with(keysForACentury, "WALTZ_DB="+newDatabase(f.t, "sqlite")).serve(f.runs)
	require.Equal(f.t, live, club.save("live"))
	require.Equal(f.t, again, club.save("expired"))
	club.stop(f.t)

	members.with("KEYS_FOR=1s").serve(f.runs).awaitExpiry("live", live)
}

// Version 2 of a service has moved the table of version 1 aside, and has taken its name for SQL readers.
func writeAside(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	deployed := newWallet(f, "wallet", db)
	wallet := deployed.serve(f.runs)
	wallet.post(http.StatusOK, "/deposits", "", oneCent)
	awaitRows(f.t, wallet.daemon, db, balance, "1")
	wallet.stop(f.t)

	wallet = deployed.with("VERSION=2").serve(f.runs)
	wallet.post(http.StatusOK, "/deposits", "", oneCent)
	awaitRows(f.t, wallet.daemon, db, "SELECT schemaname FROM pg_views WHERE viewname = 'accounts'", "public")
	awaitRows(f.t, wallet.daemon, db, balance, "2")
	wallet.stop(f.t)
}

func openAside(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	deployed := newWallet(f, "wallet", db)
	wallet := deployed.with("VERSION=2").serve(f.runs)
	wallet.post(http.StatusOK, "/deposits", "", oneCent)
	awaitRows(f.t, wallet.daemon, db, balance, "3")
	requireRows(f.t, db, "SELECT balance FROM waltz_aside_accounts", "1")
	wallet.stop(f.t)

	// Version 1 moves its table back, and continues in it.
	wallet = deployed.serve(f.runs)
	wallet.post(http.StatusOK, "/deposits", "", oneCent)
	awaitRows(f.t, wallet.daemon, db, balance, "4")
	requireRows(f.t, db, "SELECT balance FROM public_v2.accounts", "3")
}

// A verification has found a wrong row in a service's table.
func writeWrongTable(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	deployed := newWallet(f, "wallet", db)
	wallet := deployed.serve(f.runs)
	wallet.post(http.StatusOK, "/deposits", "", oneCent)
	awaitRows(f.t, wallet.daemon, db, balance, "1")
	wallet.stop(f.t)

	execute(f.t, db, "UPDATE accounts SET balance = 5")
	_, err := deployed.try(f.runs, "verify")
	require.Error(f.t, err)
}

func openWrongTable(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	deployed := newWallet(f, "wallet", db)
	wallet := deployed.serve(f.runs)
	require.Contains(f.t, wallet.post(http.StatusServiceUnavailable, "/doublings", "", "{}"), "repaired the service's tables")
	wallet.stop(f.t)

	execute(f.t, db, "UPDATE accounts SET balance = 1")
	deployed.run(f.runs, "verify")
	wallet = deployed.serve(f.runs)
	wallet.post(http.StatusOK, "/doublings", "", "{}")
	awaitRows(f.t, wallet.daemon, db, balance, "2")
}
