package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGatewayNamesTheHeadersOfAProgram(t *testing.T) {
	t.Parallel()
	const transactions = "/v1/partitions/0/transactions"
	web := webCaller{T: t, client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	dev, _ := serveHere(t, "dev", "--dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0")
	written := `[{"header":10},{"header":11},{"kind":"booked"}]`
	require.Regexp(t, "^200 ", web.ask("POST", dev["url"], transactions, written))
	named, _ := serveHere(t, "gateway", "--log", dev["address"].(string), "--http-listen", "127.0.0.1:0",
		"--http-kinds", "posted=10,closed=12")
	url := named["url"]

	all := web.ask("GET", url, transactions, "")
	require.Contains(t, all, `"header":10,"kind":"posted"`)
	require.Contains(t, all, `"header":11,"data_bytes"`)
	require.Contains(t, all, `"kind":"booked"`)
	require.Regexp(t, `"booked".*{"kind":"closed","header":12},{"kind":"posted","header":10}`,
		web.ask("GET", url, "/v1/kinds", ""))

	// A name stands for its header in a filter and in an append, and the log does not learn it.
	posted := web.ask("GET", url, transactions+"?kind=posted", "")
	require.Contains(t, posted, `"header":10,"kind":"posted"`)
	require.NotContains(t, posted, `"header":11`)
	require.Regexp(t, "^200 ", web.ask("POST", url, transactions, `{"kind":"closed"}`))
	require.Contains(t, web.ask("GET", dev["url"], transactions, ""), `"header":12,"data_bytes"`)
	require.NotContains(t, web.ask("GET", dev["url"], "/v1/kinds", ""), "closed")
}

func TestGatewayRefusesWrongNamesOfHeaders(t *testing.T) {
	t.Parallel()
	for pairs, want := range map[string]string{
		"posted":            "want NAME=HEADER",
		"10=posted":         "want NAME=HEADER",
		"7=10":              "looks like a number",
		"posted=1073741824": "computes from names",
		"a=10,a=11":         "this name is given twice",
		"a=10,b=10":         "this header is given twice",
	} {
		code, printed := runFor(t, "gateway", "--log", "file://"+t.TempDir(), "--http-listen", "127.0.0.1:0", "--http-kinds", pairs)
		require.Equal(t, 2, code, printed)
		require.Contains(t, printed, want)
	}
}
