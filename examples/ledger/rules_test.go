package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/examples/ledger/report"
)

// Each rule is tested through its route, on each database. The audit after each also compares all rows with the log.
func TestRules(t *testing.T) {
	onEachSystem(t, func(t *testing.T, system string) {
		b := startBank(t, "file://"+t.TempDir()+"?partitions=2", newDatabase(t, system))
		for name, test := range map[string]func(*testing.T, *bank){
			"accounts": testAccounts, "entries": testEntries, "holds": testHolds, "expiry": testExpiry, "reversals": testReversals,
			"partitions": testPartitions, "keys": testKeys, "statements": testStatements, "mistakes": testMistakes,
		} {
			t.Run(name, func(t *testing.T) {
				b.ahead.Store(0)
				test(t, b.in(t))
				b.in(t).audit()
			})
		}
	})
}

func closure(account int64) string { return fmt.Sprintf("POST /v1/accounts/%d/closure", account) }

func testAccounts(t *testing.T, b *bank) {
	plain, limited, unlimited := b.open(0, `{"deposit_minor":100}`), b.open(0, `{"overdraft_minor":50}`), b.open(0, `{"unlimited":true}`)
	b.transfer("insufficient-balance", plain, limited, 101)
	b.transfer(201, limited, plain, 50)
	b.transfer("insufficient-balance", limited, plain, 1)
	b.transfer(201, unlimited, plain, 1e12)
	require.Equal(t, "1000000000150 -50 -1000000000000", b.balances(plain, limited, unlimited))

	for currency, scale := range map[string]string{"JPY": "0", "EUR": "2", "KWD": "3"} {
		foreign := b.open(0, `{"currency":"`+currency+`"}`)
		require.Equal(t, scale, b.read("/v1/accounts/%d", foreign).get("scale"))
		b.transfer("currency-mismatch", plain, foreign, 1)
	}
	b.transfer("no-such-account", plain, b.unused(0), 1)
	b.transfer("no-such-account", b.unused(0), plain, 1)
	b.want(404, fmt.Sprint("GET /v1/accounts/", b.unused(0)), "")
	b.want("account-exists", fmt.Sprint("PUT /v1/accounts/", plain), `{"deposit_minor":100,"currency":"EUR"}`)

	b.want("account-not-empty", closure(limited), "")
	b.want("no-such-account", closure(b.unused(0)), "")
	b.transfer(201, plain, limited, 50)
	closed := b.want(201, closure(limited), "")
	require.Equal(t, closed.body, b.want(201, closure(limited), "").body)
	require.Equal(t, closed.get("booked_on"), b.read("/v1/accounts/%d", limited).get("closed_on"))
	b.transfer("account-closed", plain, limited, 1)
	b.transfer("account-closed", limited, plain, 1)
}

// legs returns an order for pairs of an account and an amount.
func legs(pairs ...int64) string {
	var all []string
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, fmt.Sprintf(`{"account":%d,"amount_minor":%d}`, pairs[i], pairs[i+1]))
	}
	return `{"legs":[` + strings.Join(all, ",") + `]}`
}

func testEntries(t *testing.T, b *bank) {
	euros, fees, dealerEuros := b.open(0, `{"currency":"EUR","deposit_minor":1000}`), b.open(0, `{"currency":"EUR"}`), b.open(0, `{"currency":"EUR"}`)
	yen, dealerYen := b.open(0, `{"currency":"JPY"}`), b.open(0, `{"currency":"JPY","deposit_minor":2000}`)

	b.want("unbalanced", "POST /v1/entries", "%s", legs(euros, -100, yen, 100))
	b.want("insufficient-balance", "POST /v1/entries", "%s", legs(euros, -100, dealerEuros, 100, dealerYen, -2001, yen, 2001))
	b.want("no-such-account", "POST /v1/entries", "%s", legs(euros, -100, b.unused(0), 100))
	b.want(400, "POST /v1/entries", "%s", legs(euros, -100, fees, 50, fees, 50))
	require.Contains(t, b.want(400, "POST /v1/entries", "%s", legs(euros, -100, b.unused(1), 100)).body, "make a transfer")
	require.Equal(t, "1000 0 0 2000 0", b.balances(euros, fees, dealerEuros, dealerYen, yen))

	done := b.want(201, "POST /v1/entries", "%s", legs(euros, -1000, fees, 10, dealerEuros, 990, dealerYen, -1600, yen, 1600))
	require.Equal(t, "0 10 990 400 1600", b.balances(euros, fees, dealerEuros, dealerYen, yen))
	require.Contains(t, b.want(200, "GET "+done.header.Get("Location"), "").body, `"currency":"JPY","side":"DR","amount_minor":1600`)
}

func (b *bank) hold(outcome any, from, to, amount int64, lasting time.Duration) (routes string) {
	b.t.Helper()
	a := b.want(outcome, "POST /v1/holds", `{"from":%d,"to":%d,"amount_minor":%d,"expires_at":%q}`, from, to, amount, b.Now().Add(lasting).Format(time.RFC3339))
	return fmt.Sprintf("POST /v1/accounts/%d/holds/%s/", from, a.get("hold", "id"))
}

func testHolds(t *testing.T, b *bank) {
	payer, shop := b.open(0, `{"deposit_minor":100}`), b.open(0, `{}`)
	first, second := b.hold(201, payer, shop, 60, time.Hour), b.hold(201, payer, shop, 40, time.Hour)
	require.Equal(t, "100/0 0", b.balances(payer, shop))
	b.hold("insufficient-balance", payer, shop, 1, time.Hour)
	b.transfer("insufficient-balance", payer, shop, 1)

	b.want("above-hold", first+"capture", `{"amount_minor":61}`)
	b.want(201, first+"capture", `{"amount_minor":45}`)
	require.Equal(t, "55/15 45", b.balances(payer, shop))
	b.want("no-such-hold", first+"capture", `{"amount_minor":1}`)
	b.want("no-such-hold", first+"release", "")

	b.want(201, second+"release", "")
	b.want("no-such-hold", second+"capture", `{"amount_minor":1}`)
	require.Equal(t, "55 45", b.balances(payer, shop))
	b.hold("no-such-account", payer, b.unused(0), 1, time.Hour)
}

func testExpiry(t *testing.T, b *bank) {
	payer, shop, credit := b.open(0, `{"deposit_minor":100}`), b.open(0, `{}`), b.open(0, `{"overdraft_minor":10}`)
	b.hold("bad-expiry", payer, shop, 1, -time.Second)
	b.hold("bad-expiry", payer, shop, 1, 367*24*time.Hour)
	hold := b.hold(201, payer, shop, 100, time.Hour)
	b.hold(201, credit, shop, 10, time.Hour)
	b.want("account-not-empty", closure(credit), "")

	b.ahead.Store(int64(2 * time.Hour))
	require.Equal(t, "100", b.balances(payer))
	b.want("no-such-hold", hold+"capture", `{"amount_minor":1}`)
	b.want(201, closure(credit), "")
	b.transfer(201, payer, shop, 70)

	// An instance whose clock is behind still can't overdraw the account.
	b.ahead.Store(0)
	b.want("insufficient-balance", hold+"capture", `{"amount_minor":31}`)
}

func reversal(entry string) string { return "POST /v1/entries/" + entry + "/reversal" }

func testReversals(t *testing.T, b *bank) {
	payer, payee, fees := b.open(0, `{"deposit_minor":100}`), b.open(0, `{}`), b.open(0, `{}`)
	entry := b.want(201, "POST /v1/entries", "%s", legs(payer, -52, payee, 50, fees, 2)).get("entry")
	onward := b.transfer(201, payee, payer, 1).get("transfer")
	b.want("insufficient-balance", reversal(entry), `{}`)

	b.want(201, reversal(onward), `{}`)
	reversed := b.want(201, reversal(entry), `{"booked_on":"2026-02-03"}`).get("entry")
	require.Equal(t, "100 0 0", b.balances(payer, payee, fees))
	require.Equal(t, "2026-02-03", b.read("/v1/entries/%s", entry).get("reversed_on"))
	b.want("already-reversed", reversal(entry), `{}`)
	b.want("irreversible", reversal(reversed), `{}`)
	b.want("irreversible", reversal("0:99999"), `{}`)
}

func testPartitions(t *testing.T, b *bank) {
	const yen = `{"currency":"JPY"}`
	payer, payee, inEuros := b.open(0, `{"currency":"JPY","deposit_minor":100}`), b.open(1, yen), b.open(1, `{"currency":"EUR"}`)
	arrives := b.transfer(202, payer, payee, 10).get("transfer")
	mismatch := b.transfer(202, payer, inEuros, 20).get("transfer")
	unknown := b.transfer(202, payer, b.unused(1), 30).get("transfer")
	b.want(202, b.hold(201, payer, payee, 40, time.Hour)+"capture", `{"amount_minor":40}`)

	require.Equal(t, "0 0", b.balances(payer, payee))
	require.EqualValues(t, 100, b.audit().InTransitMinor["JPY"])
	require.Equal(t, "pending", b.read("/v1/transfers/%s", arrives).get("status"))
	b.want("account-not-empty", closure(payer), "")
	require.Contains(t, b.want("irreversible", reversal(arrives), `{}`).body, "make a transfer back")

	b.settle()
	require.Equal(t, "50 50 0", b.balances(payer, payee, inEuros))
	require.Zero(t, b.audit().InTransitMinor["JPY"])
	require.Equal(t, "credited", b.read("/v1/transfers/%s", arrives).get("status"))
	require.Contains(t, b.read("/v1/transfers/%s", mismatch).body, `"status":"returned","reason":"account has another currency"`)
	require.Contains(t, b.read("/v1/transfers/%s", unknown).body, `"status":"returned","reason":"there is no such account"`)

	b.transfer(202, payer, payee, 50)
	b.settle()
	b.want(201, closure(payer), "")
}

func testKeys(t *testing.T, b *bank) {
	payer, payee := b.open(0, `{"deposit_minor":100}`), b.open(0, `{}`)
	transfer := fmt.Sprintf(`{"from":%d,"to":%d,"amount_minor":10`, payer, payee)
	expiry := fmt.Sprintf(`,"expires_at":%q`, b.Now().Add(time.Hour).Format(time.RFC3339))
	captured, released := b.hold(201, payer, payee, 5, time.Hour), b.hold(201, payer, payee, 5, time.Hour)
	reversed := b.transfer(201, payer, payee, 1).get("transfer")

	// Each has a request, and another one that gets its key.
	requests := [][4]string{
		{"POST /v1/transfers", transfer + `}`, "POST /v1/transfers", transfer + `,"memo":"other"}`},
		{"POST /v1/holds", transfer + expiry + `}`, "POST /v1/holds", transfer + `0` + expiry + `}`},
		{"POST /v1/entries", legs(payer, -3, payee, 3), "POST /v1/entries", legs(payee, -3, payer, 3)},
		{reversal(reversed), `{}`, reversal("0:0"), `{}`},
		{captured + "capture", `{"amount_minor":5}`, captured + "capture", `{"amount_minor":4}`},
		{released + "release", ``, captured + "release", ``},
	}
	var first []answer
	for _, r := range requests {
		first = append(first, b.send(r[0], "same", r[1]))
	}
	b.ahead.Store(int64(48 * time.Hour))
	b.transfer(201, payer, payee, 82)

	for i, r := range requests {
		again := b.send(r[0], "same", r[1])
		require.Equal(t, []any{201, first[i].body, "true"}, []any{again.status, again.body, again.header.Get("Idempotency-Replayed")})
		require.Equal(t, 422, b.send(r[2], "same", r[3]).status, r[2])
		require.Equal(t, 400, b.send(r[0], "", r[1]).status, r[0])
	}
	require.Equal(t, "0 100", b.balances(payer, payee))
}

func testStatements(t *testing.T, b *bank) {
	payer, payee := b.open(0, `{"unlimited":true}`), b.open(0, `{}`)
	book := func(day string, amount int, memo string) {
		text, _ := json.Marshal(memo)
		b.want(201, "POST /v1/transfers", `{"from":%d,"to":%d,"amount_minor":%d,"booked_on":%q,"memo":%s}`, payer, payee, amount, day, text)
	}
	memos := []string{`Žluťoučký 🐎 'x' "y" \ ? $1`, "مرحبا\n家賃  ", strings.Repeat("🐎", 500), "=1+1"}
	book("2026-03-01", 1000, memos[3])
	book("2026-01-01", 1, memos[0])
	book("2026-02-01", 10, memos[1])
	book("2026-02-01", 100, memos[2])

	var lines []string
	for query := "limit=2"; query != ""; {
		var page struct {
			Lines      []report.Line
			NextCursor string `json:"next_cursor"`
		}
		require.NoError(t, json.Unmarshal([]byte(b.read("/v1/accounts/%d/statement?%s", payee, query).body), &page))
		for _, l := range page.Lines {
			require.Equal(t, memos[len(lines)], l.Memo)
			lines = append(lines, fmt.Sprint(l.BookedOn, " ", l.AmountMinor, " ", l.BalanceMinor))
		}
		if query = ""; page.NextCursor != "" {
			query = "limit=2&cursor=" + page.NextCursor
			b.want(400, fmt.Sprintf("GET /v1/accounts/%d/statement?%s", payer, query), "")
			book("2025-12-31", 5000, "backdated between the pages")
			book("2026-02-15", 20000, "and into the next one")
		}
	}
	require.Equal(t, []string{"2026-01-01 1 1", "2026-02-01 10 11", "2026-02-01 100 111", "2026-03-01 1000 1111"}, lines)

	for day, balance := range map[string]string{"2025-12-30": "0", "2026-01-31": "5001", "2026-02-01": "5111", "2026-03-01": "26111"} {
		require.Equal(t, balance, b.read("/v1/accounts/%d?on=%s", payee, day).get("balance_minor"), day)
	}
}

func testMistakes(t *testing.T, b *bank) {
	payer, payee := b.open(0, `{"unlimited":true}`), b.open(0, `{}`)
	for _, members := range []string{
		`"amount_minor":0`, `"amount_minor":-1`, `"amount_minor":1000000000001`, `"amount_minor":1.5`, `"amount_minor":"1"`, `"Amount_minor":1`,
		`"amount_minor":1,"amount_minor":2`, `"amount_minor":1,"allow_overdraft":true`, `"amount_minor":1,"booked_on":"2026-02-30"`,
		`"amount_minor":1,"type":"é"`, `"amount_minor":1,"memo":"\u0000"`, `"amount_minor":1,"memo":"\ud800"`, "\"amount_minor\":1,\"memo\":\"\xff\"",
		`"amount_minor":1,"memo":"` + strings.Repeat("x", 501) + `"`, `"amount_minor":1}{`,
	} {
		b.want(400, "POST /v1/transfers", `{"from":%d,"to":%d,%s}`, payer, payee, members)
	}
	b.transfer(400, payer, payer, 1)
	b.transfer(400, -1, payer, 1)
	b.want(400, "POST /v1/entries", "%s", legs(payer, -1<<63, payee, -1<<63))
	b.want(400, "POST /v1/entries", `{"legs":[]}`)
	b.want(413, "POST /v1/transfers", "%s", strings.Repeat(" ", 20_000))
	for _, opening := range []string{`{"currency":"XXX"}`, `{"deposit_minor":-1}`, `{"unlimited":true,"overdraft_minor":1}`} {
		b.want(400, fmt.Sprint("PUT /v1/accounts/", b.unused(0)), "%s", opening)
	}
	for _, path := range []string{"accounts/0", "accounts/1?at=2026-01-01", "accounts/1?on=", "accounts/1/statement?limit=0", "entries/2:0", "entries/0:-1"} {
		b.want(400, "GET /v1/"+path, "")
	}
	require.Equal(t, "0 0", b.balances(payer, payee))
	b.want(200, "GET /readyz", "")
}
