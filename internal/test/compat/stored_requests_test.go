package compat

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// serveLedger starts the ledger on the fixture's log. The accounts 1, 2 and 4 lie in partition 0, and 3 and 5 in the other.
func (f *fixture) serveLedger(db string) *instance {
	f.t.Helper()
	return startInstance(f.t, f.runs.ledger(f.t), ledgerArgs(f.runs, "serve", f.log, db, "--request-max", "1m")...)
}

// exchange is a request to the ledger, with its answer.
type exchange struct {
	Method, Path, Key, Body string
	Status                  int
	Answer                  string
}

// booked is the part of the ledger's answer that later requests name.
type booked struct {
	Entry string
	Hold  struct{ ID string }
}

const (
	balances  = "SELECT account_id, sum(amount_minor) FROM postings WHERE account_id > 0 GROUP BY account_id"
	threeLegs = `{"legs":[{"account":1,"amount_minor":-30},{"account":2,"amount_minor":20},{"account":4,"amount_minor":10}]}`
)

// The ledger has answered each of its requests, and has an entry of each kind. One hold is left to expire.
func writeRequests(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	ledger := f.serveLedger(db)

	var all []exchange
	send := func(status int, method, path, key, body string) booked {
		f.t.Helper()
		answer := ledger.send(status, method, path, key, body)
		all = append(all, exchange{method, path, key, body, status, answer})
		return decode[booked](f.t, answer)
	}
	post := func(path, key, body string) booked { return send(http.StatusCreated, "POST", path, key, body) }

	for i, terms := range []string{`{"deposit_minor":1000}`, `{"overdraft_minor":50}`, `{}`, `{}`, `{"currency":"EUR"}`} {
		send(http.StatusCreated, "PUT", fmt.Sprint("/v1/accounts/", i+1), "", terms)
	}
	post("/v1/entries/"+post("/v1/entries", "legs", threeLegs).Entry+"/reversal", "undo", "{}")
	post("/v1/accounts/4/closure", "", "{}")
	post("/v1/transfers", "near", `{"from":1,"to":2,"amount_minor":100}`)

	reservation := fmt.Sprintf(`{"from":1,"to":2,"amount_minor":40,"expires_at":%q}`, time.Now().Add(2*time.Minute).Format(time.RFC3339))
	hold := func(key string) string { return post("/v1/holds", key, reservation).Hold.ID }
	post("/v1/accounts/1/holds/"+hold("captured")+"/capture", "capture", `{"amount_minor":25}`)
	post("/v1/accounts/1/holds/"+hold("released")+"/release", "release", "{}")
	f.note("hold", hold("open"))

	send(http.StatusAccepted, "POST", "/v1/transfers", "far", `{"from":1,"to":3,"amount_minor":200}`)
	send(http.StatusAccepted, "POST", "/v1/transfers", "returned", `{"from":1,"to":5,"amount_minor":7}`)
	awaitRows(f.t, ledger.daemon, db, "SELECT step FROM crossings", "3", "4")
	awaitRows(f.t, ledger.daemon, db, "SELECT count(DISTINCT kind) FROM entries", "12")
	ledger.stop(f.t)
	f.note("exchanges", all)
}

func openRequests(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	ledger := f.serveLedger(db)
	requireRows(f.t, db, "SELECT count(*) FROM waltz_migrations WHERE version_id = 6", "1")
	requireRows(f.t, db, "SELECT version_table FROM waltz_programs", "ledger_schema_version")
	require.Contains(f.t, selectRows(f.t, db, "SELECT holds FROM debits WHERE account_id = 1")[0], noted[string](f, "hold"))

	for _, e := range noted[[]exchange](f, "exchanges") {
		require.JSONEq(f.t, e.Answer, ledger.send(e.Status, e.Method, e.Path, e.Key, e.Body))
	}

	// The ledger itself compares no legs, so only the fingerprint tells this request from the first one.
	ledger.post(http.StatusUnprocessableEntity, "/v1/entries", "legs", strings.NewReplacer("-30", "-31", "20", "21").Replace(threeLegs))

	// The rules continue on the stored rows. Account 2 has 125, and an overdraft of 50.
	for reason, body := range map[string]string{
		"insufficient-balance": `{"from":2,"to":1,"amount_minor":176}`,
		"account-closed":       `{"from":2,"to":4,"amount_minor":1}`,
		"currency-mismatch":    `{"from":3,"to":5,"amount_minor":1}`,
	} {
		require.Contains(f.t, ledger.post(http.StatusConflict, "/v1/transfers", reason, body), reason)
	}
	require.Contains(f.t, ledger.post(http.StatusConflict, "/v1/entries/0:3/reversal", "again", "{}"), "already-reversed")
	ledger.post(http.StatusCreated, "/v1/transfers", "overdrawn", `{"from":2,"to":1,"amount_minor":175}`)
	awaitRows(f.t, ledger.daemon, db, balances, "1|850", "2|-50", "3|200", "4|0")
	ledger.stop(f.t)

	_, err := f.tryLedger("check", db)
	require.NoError(f.t, err)
}

const (
	unlockedEntry = `{"kind":"ENTRY","booked_on":"2026-01-01","postings":[
		{"account":1,"currency":"CZK","side":"DR","amount_minor":1},{"account":2,"currency":"CZK","side":"CR","amount_minor":1}]}`
	missingLock = "has changed a row of the table debits without its lock"
)

// Another program has twice appended an entry without locks. An operator has ended the ledger's first alarm.
func writeAlarms(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	raise := func() {
		ledger := f.serveLedger(db)
		ledger.send(http.StatusCreated, "PUT", "/v1/accounts/1", "", `{"deposit_minor":100}`)
		ledger.send(http.StatusCreated, "PUT", "/v1/accounts/2", "", "{}")
		f.append("10", unlockedEntry)
		ledger.says(f.t, missingLock, 1)
		ledger.stop(f.t)
	}

	raise()
	f.waltz("view", "accept", "ledger", "--reason", "the first was checked", "--db", db)
	raise()
}

func openAlarms(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	f.serveLedger(db).stop(f.t)

	status, err := f.tryWaltz("status", "--log", f.log, "--db", db)
	require.Error(f.t, err)
	require.Contains(f.t, status, missingLock)
	require.Contains(f.t, status, "the first was checked")

	f.waltz("view", "accept", "ledger", "--reason", "the second was checked", "--db", db)
	status = f.waltz("status", "--log", f.log, "--db", db)
	require.NotContains(f.t, status, missingLock)
}
