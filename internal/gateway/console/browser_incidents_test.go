//go:build browser

package console

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/webdriver"
	"github.com/waltz-log/waltz/waltz"
)

// placeOrder appends an order to partition 0, with a key and the lock of its customer.
func placeOrder(t *testing.T, c *waltz.Client, id, quantity int64) {
	require.NoError(t, c.DeclareKinds(t.Context(), "ordered"))
	tx := waltz.Transaction{Key: fmt.Sprint("order-", id), Locks: []waltz.Lock{waltz.LockName("customer").ID(uint64(id % 2)).Append()}}
	require.NoError(t, ordered.Put(&tx, order{id, "tea", quantity}))
	_, err := c.Append(t.Context(), 0, tx)
	require.NoError(t, err)
}

func declareVoid(t *testing.T, log string, id waltz.ID) {
	sh(t, fmt.Sprintf("waltz log void --log %s --partition 0 --id %d --reason 'ordered twice' --keep-later --yes", log, id))
}

// writeShares writes a sink that an order of nothing stops. target may have references.
func writeShares(t *testing.T, name, target string) string {
	path := filepath.Join(t.TempDir(), name+".yaml")
	require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `sink: %s
source:
  log: ${env:WALTZ_LOG:-waltz://127.0.0.1:1}
  headers: [ordered]
  record: { ID: int64, Item: text, Quantity: int64 }
target: %s
views:
  - table: %[1]s
    key: { item: d.Item }
    add: { share: 60 / d.Quantity }
`, name, target), 0o600))
	return path
}

// launch runs a command that a page has shown, until it ends or the test does.
func launch(t *testing.T, command string) (ended <-chan struct{}) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec "+command)
	require.NoError(t, cmd.Start())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = cmd.Wait()
	}()
	t.Cleanup(func() { <-done })
	return done
}

func TestBrowserVoidsAndSearches(t *testing.T) {
	t.Parallel()
	dev := startDev(t, 2, "--http-listen", "127.0.0.1:0")
	c, b := dial(t, dev.Address), webdriver.Start(t, dev.URL)
	for id := range int64(4) {
		placeOrder(t, c, id, 1)
	}
	b.Open("/log?follow=1")
	b.See("tbody", "order-3")
	declareVoid(t, dev.Address, 3)
	b.See("tbody tr:first-child td.preview", "voidordered twice")

	b.Fill("key", "order-3 ")
	b.See(".progress", "1 match")
	b.Click("td.preview", "voidordered twice")
	b.See(".detail .advice", "Void: ordered twice")
	b.See(".detail .locks", "")
	b.Look("log-void")
	b.Click(".detail a", "transaction 4")
	b.See("tr.selected", "waltz.void")
	b.Click(".detail a", "Show transaction 3")
	b.See(".detail h2", "Transaction 3")
	b.Click(".detail .locks a", "")
	b.See(".progress", "2 matches")
	b.See("tbody .badge", "void")
	require.Equal(t, 1, webdriver.Eval[int](b, `document.querySelectorAll("tbody .badge").length`))

	b.Open("/log?partition=all")
	b.Fill("jump", "0:3")
	b.See(".detail .advice", "Void: ordered twice")

	// Only the record is newer, and it is hidden.
	b.Click(".pager a", "Newer")
	b.See(".pager a[aria-disabled]", "Newer")
	b.See("tbody tr:first-child", "order-3")
}

func TestBrowserRepairOfASink(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, otherFile := "sqlite://"+filepath.Join(dir, "reports.db"), filepath.Join(dir, "default.db")
	file := writeShares(t, "shares", "${env:REPORTS_DB:-sqlite://"+otherFile+"}")
	dev := startDev(t, 1)
	gateway := startWith(t, []string{"REPORTS_DB=" + db}, "gateway", "--log", dev.Address, "--http-listen", "127.0.0.1:0", "--sink", file)
	c, b := dial(t, dev.Address), webdriver.Start(t, gateway.URL)
	placeOrder(t, c, 0, 1)
	b.Open("/")
	ended := launch(t, b.Text(".advice code", "sink run"))
	b.See(".verdict h2", "All is well")

	placeOrder(t, c, 1, 0)
	<-ended
	b.See(".advice.bad", "(SINK_EVAL): rule shares")
	b.See(".advice.bad", "column share")
	rebuild := b.Text(".advice code", "sink rebuild")
	b.Look("overview-stopped")
	b.Click(".advice a", "Show transaction 0:1")
	b.See(".detail", "order-1")

	declareVoid(t, dev.Address, 1)
	b.Press("1")
	b.See(".advice.bad", "which is void now. Start it again.")

	require.NoError(t, sqldb.Exec(t.Context(), db, "UPDATE waltz_heartbeats SET beat_at = beat_at - 60000"))
	sh(t, rebuild)
	b.See(".advice.bad", "It is not running")
	b.Look("overview-ended")
	launch(t, b.Text(".advice code", "sink run"))
	b.See(".verdict h2", "All is well")
	require.NoFileExists(t, otherFile)
}

func TestBrowserFreezes(t *testing.T) {
	t.Parallel()
	dev := startDev(t, 2)
	gateway := startGateway(t, dev.Address)
	b := webdriver.Start(t, gateway.URL)
	b.Open("/")
	b.See(".verdict h2", "All is well")

	require.NoError(t, gateway.PauseAll(t.Context()))
	b.See(".failure", "The gateway has not answered yet. What you see is the last answer, from ")
	b.See(".verdict h2", "Not known")
	b.See(".stale .badge", "2 ok")
	b.Look("overview-frozen")
	require.NoError(t, gateway.ResumeAll())
	b.See(".verdict h2", "All is well")
	b.SeeNo(".stale")

	// The page notes it if it ever shows two verdicts at once.
	webdriver.Eval[any](b, `new MutationObserver(() => {
		window.contradicts ||= document.querySelector(".verdict.ok") && document.querySelector(".badge.bad");
	}).observe(document.body, {subtree: true, childList: true, attributes: true})`)
	require.NoError(t, dev.PauseAll(t.Context()))
	b.See(".verdict h2", "Not everything could be checked")
	b.See(".verdict h2", "Unavailable")
	b.See(".badge.bad", "2 unavailable")
	require.NoError(t, dev.ResumeAll())
	b.See(".verdict h2", "All is well")
	require.False(t, webdriver.Eval[bool](b, "!!window.contradicts"))
}

func TestBrowserReaderOfOnePartition(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	policy, token := filepath.Join(dir, "policy.yaml"), filepath.Join(dir, "token")
	sh(t, fmt.Sprintf("waltz certs --gateway --dir %s && waltz token --name clerk --read 2 --add-to %s --file %s", dir, policy, token))
	secret, err := os.ReadFile(token)
	require.NoError(t, err)
	dev := startDev(t, 3)
	fillLog(t, dial(t, dev.Address), 2, 5)
	gateway := startGateway(t, dev.Address, "--policy", policy, "--http-tls-cert", filepath.Join(dir, "gateway.pem"), "--http-tls-key", filepath.Join(dir, "gateway.key"))
	b := webdriver.Start(t, strings.Replace(gateway.URL, "://", "://clerk:"+strings.TrimSpace(string(secret))+"@", 1), "--ignore-certificate-errors")
	b.Expect = []string{"/console/verdict", "favicon.ico"}
	b.Open("/v1/log") // the browser keeps the credentials
	b.Base = gateway.URL
	b.Open("/log")

	b.See(".transactions h2", "Partition 2")
	b.See("tbody", `{"n":4}`)
	b.Fill("partition", "all")
	b.See(".progress", "5 matches")
	b.SeeNo(".failure")
}

// restore stops a log, and serves its backup.
func restore(t *testing.T, old *program, backup string) *program {
	old.Kill()
	dir := filepath.Join(t.TempDir(), "restored")
	sh(t, fmt.Sprintf("waltz restore --from %s --dir %s", backup, dir))
	return start(t, "dev", "--dir", dir, "--listen", strings.TrimPrefix(old.Address, "waltz://"))
}

func backUp(t *testing.T, log *program) (dir string) {
	dir = t.TempDir()
	sh(t, fmt.Sprintf("waltz backup run --log %s --to %s", log.Address, dir))
	return dir
}

func TestBrowserRestoreWithoutReactions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	viewDB, reports := "sqlite://"+filepath.Join(dir, "view.db"), "sqlite://"+filepath.Join(dir, "reports.db")
	first, second := writeShares(t, "first", reports), writeShares(t, "second", reports)
	old := startDev(t, 1)
	c := dial(t, old.Address)
	placeOrder(t, c, 0, 1)
	backup := backUp(t, old)
	placeOrder(t, c, 1, 1)
	view, err := sqlite.Open(t.Context(), c, viewDB, applier.Options{Name: "stock", Ignore: []string{"ordered"}})
	require.NoError(t, err)
	stop := parallel.Start(t.Context(), func(ctx context.Context) { _ = view.Run(ctx) })
	require.NoError(t, view.WaitFor(t.Context(), 0, 1))
	stop()
	require.NoError(t, view.Close())
	sh(t, "waltz sink rebuild "+first+" --log "+old.Address)
	placeOrder(t, c, 2, 0)
	<-launch(t, "waltz sink run "+second+" --log "+old.Address)

	log := restore(t, old, backup)
	b := webdriver.Start(t, startGateway(t, log.Address, "--db", viewDB, "--sink", first, "--sink", second).URL)
	b.Open("/")

	b.See(`[data-part="log"] .badge`, "broken")
	b.See(".advice.bad > p", "It was restored, so views are ahead of it")
	b.Until(`document.querySelectorAll(".verdict .advice").length === 1 && document.querySelectorAll(".consequences li").length === 3`)
	b.Look("overview-restored")
	sh(t, b.Text(".consequences code", "first.yaml"))
	sh(t, b.Text(".consequences code", "second.yaml"))
	b.Until(`document.querySelectorAll(".consequences li").length === 1`)
	b.See(".consequences", "Rebuild it in a new schema or database")
	b.See(".advice.bad", "It is not running")
}

func TestBrowserRestoreOfAService(t *testing.T) {
	t.Parallel()
	old := startDev(t, 1)
	s := openShop(t, service.Options{Log: old.Address, Database: sqlite.At("sqlite://" + filepath.Join(t.TempDir(), "old.db"))}, true)
	s.order(t, 0, "tea")
	backup := backUp(t, old)
	s.order(t, 1, "coffee")
	s.stop()

	log := restore(t, old, backup)
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	openShop(t, service.Options{Log: log.Address, Database: sqlite.At(db)}, true)
	b := webdriver.Start(t, startGateway(t, log.Address, "--db", db).URL)
	b.Open("/")

	b.See(".advices > .advice:first-child > p", "It was restored, so reactions are held")
	b.See(".consequences", "Its reactions are held")
	b.Look("overview-held")
	sh(t, b.Text(".advice code", "waltz resume")+" --yes")
	b.See(".verdict h2", "All is well")
}
