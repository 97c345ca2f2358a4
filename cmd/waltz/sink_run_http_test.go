package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func TestSinkRunServesOnlyItsReports(t *testing.T) {
	t.Parallel()
	d := trial(t.TempDir())
	logs := map[string]*dbtest.Proxy{"a": logBehindProxy(t), "b": logBehindProxy(t), "late": logBehindProxy(t)}
	logs["late"].Refuse()
	token := d.token(t, "page", "--reports", "all", "--append", "0", "--read", "0")
	address := dbtest.FreeAddress(t)
	args := []string{"sink", "run", "--http-listen", address, "--policy", d.file("policy.yaml"), "--behind-proxy"}
	for name, log := range logs {
		const form = "sink: %s\nsource: { log: %q, record: { n: text } }\ntarget: sqlite://%[1]s.db\nviews: [{ table: t, key: { n: d.n } }]\n"
		require.NoError(t, os.WriteFile(d.file(name+".yaml"), fmt.Appendf(nil, form, name, log.URL()), 0o600))
		args = append(args, d.file(name+".yaml"))
	}
	ctx, stop := context.WithCancel(t.Context())
	var process sync.WaitGroup
	var output lines
	var ended error
	process.Go(func() { ended = run(ctx, args, strings.NewReader(""), &output, &output) })
	defer process.Wait()
	defer stop()
	require.Eventually(t, func() bool { return strings.Count(output.String(), "sink begins") == 2 }, time.Minute, 10*time.Millisecond)

	url := "http://" + address
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	page := webCaller{t, client, strings.TrimSpace(token)}
	for _, name := range []string{"a", "b"} {
		_, said, code := runHere([]string{"log", "append", "--log", logs[name].URL(), "--partition", "0", `{"n":"` + name + `"}`})
		require.Zero(t, code, said)
		require.Contains(t, page.ask("GET", url, "/v1/reports/"+name+"/t?after=0:0&for=decision", ""), `"rows":[{"n":"`+name+`"}]`)
	}
	require.Contains(t, page.ask("GET", url, "/v1/reports/late/t", ""), "waiting for its log")
	require.Contains(t, webCaller{t, client, ""}.ask("GET", url, "/v1/reports/a/t", ""), "401")
	require.Contains(t, page.ask("POST", url, "/v1/partitions/0/transactions", `{"data":1}`), "404")
	for _, path := range []string{"/", "/v1/log", "/v1/partitions/0/transactions", "/v1/reports/other/t"} {
		require.Contains(t, page.ask("GET", url, path, ""), "404", path)
	}

	feed := bufio.NewReader(page.open("GET", url, "/v1/reports/a/t/feed", "").Body)
	first, err := feed.ReadString('}')
	require.NoError(t, err)
	require.Contains(t, first, "event: changed\n")
	stop()
	_, err = io.ReadAll(feed)
	require.NoError(t, err)
	process.Wait()
	require.NoError(t, ended)
}

func TestSinkRunIgnoresTheVariablesOfAGateway(t *testing.T) {
	t.Setenv("WALTZ_HTTP_LISTEN", "127.0.0.1:0")
	t.Setenv("WALTZ_POLICY", t.TempDir())
	t.Setenv("WALTZ_REPORT", "other/*")
	printed, said, code := runHere([]string{"sink", "run", "a.yaml", "--db", "sqlite://a.db", "--print-config"})
	require.Zero(t, code, said)
	require.Contains(t, printed, "#http-listen:\n")
}
