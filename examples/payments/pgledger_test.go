package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// These tests follow the scenarios in the folder examples of github.com/pgr0ss/pgledger, in cents.

func TestPgledgerBasicExample(t *testing.T) {
	c := newLedger(t)
	c.open("USD", true, "external", "receivables", "outbound")
	c.open("USD", false, "available")

	c.transfer(200, "external", "receivables", 5000)
	c.transfer(200, "receivables", "available", 5000)
	c.transfer(200, "available", "outbound", 2000)
	c.transfer(200, "outbound", "external", 2000)
	require.Equal(t, []int64{-3000, 0, 3000, 0}, c.balances("external", "receivables", "available", "outbound"))

	c.transfer(200, "external", "receivables", 1000)
	c.transfer(200, "receivables", "available", 800)
	c.transfer(409, "available", "outbound", 5000)
	require.Equal(t, []line{{"", 5000, 5000}, {"", -5000, 0}, {"", 1000, 1000}, {"", -800, 200}}, c.statement("receivables"))
}

func TestPgledgerMultiCurrency(t *testing.T) {
	c := newLedger(t)
	c.open("USD", true, "user.usd", "liquidity.usd")
	c.open("EUR", true, "user.eur", "liquidity.eur")

	c.transfer(400, "user.usd", "user.eur", 1000)
	for range 2 {
		c.post(200, "/entries", `{"Legs":[%s,%s]}`, legs("user.usd", "liquidity.usd", 1000), legs("liquidity.eur", "user.eur", 926))
	}

	require.Equal(t, []int64{-2000, 2000, -1852, 1852}, c.balances("user.usd", "liquidity.usd", "liquidity.eur", "user.eur"))
}

func TestPgledgerLockAccount(t *testing.T) {
	c := newLedger(t)
	c.open("USD", true, "a", "b")
	c.transfer(200, "a", "b", 1000)

	c.post(200, "/closures", `{"Account":"b"}`)

	c.transfer(409, "a", "b", 1000)
	c.transfer(200, "b", "a", 1000)
	c.transfer(409, "b", "a", 1000)
	require.Equal(t, []int64{0, 0}, c.balances("a", "b"))
}

func TestPgledgerIdempotency(t *testing.T) {
	c := newLedger(t)
	c.open("USD", true, "a", "b")
	send := func(want int, key, legs string) string {
		status, answer := c.call("POST", "/entries", key, `{"Legs":[`+legs+`]}`)
		require.Equal(t, want, status, "%s", answer)
		return string(answer)
	}
	single := legs("a", "b", 1000)
	batch := legs("a", "b", 100) + "," + legs("a", "b", 200)

	require.Equal(t, send(200, "k1", single), send(200, "k1", single))
	send(422, "k1", legs("a", "b", 9900))
	require.Equal(t, send(200, "k2", batch), send(200, "k2", batch))
	send(200, "", legs("a", "b", 1100))
	send(200, "k3", legs("a", "b", 1200))

	require.Equal(t, []int64{-3600, 3600}, c.balances("a", "b"))
	require.Len(t, c.statement("b"), 5)
}

func TestPgledgerReconciliation(t *testing.T) {
	c := newLedger(t)
	accounts := []string{"external", "receivables", "available", "outbound"}
	c.open("USD", true, accounts...)
	pay := func(payment, from, to string, amount int64) {
		c.post(200, "/entries", `{"Memo":%q,"Legs":[%s]}`, payment, legs(from, to, amount))
	}

	pay("short", "external", "receivables", 5000)
	pay("full", "external", "receivables", 5000)
	pay("full", "receivables", "available", 5000)
	pay("short", "receivables", "available", 4950)
	pay("short", "available", "outbound", 2000)
	pay("short", "outbound", "external", 2000)

	sums := map[string][]int64{"short": make([]int64, 4), "full": make([]int64, 4)}
	for i, name := range accounts {
		for _, l := range c.statement(name) {
			sums[l.Memo][i] += l.Amount
		}
	}
	require.Equal(t, map[string][]int64{"short": {-3000, 50, 2950, 0}, "full": {-5000, 0, 5000, 0}}, sums)
}
