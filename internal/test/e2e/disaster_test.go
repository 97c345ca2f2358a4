package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// A cluster with TLS and roles is destroyed in the middle of the bank's import, with every disk and
// ZooKeeper. Its backup is restored, and the import is repeated. The old view and a new one must be exact.
func TestDisaster(t *testing.T) {
	testrun.Long(t)
	program, ledger, dir := command(t, "./cmd/waltz"), command(t, "./examples/ledger"), t.TempDir()
	certs, backup := filepath.Join(dir, "certs"), filepath.Join(dir, "backup")
	must := func(path string, args ...string) (result struct {
		Transactions int
		Imported     int
		AlreadyDone  int `json:"already_done"`
	},
	) {
		t.Helper()
		stdout, stderr, code := output(t, path, append(args, "--output", "json")...)
		require.Zero(t, code, "%s\n%s", stdout, stderr)
		require.NoError(t, json.Unmarshal([]byte(stdout), &result))
		return result
	}
	must(program, "certs", "--dir", certs)
	o := localcluster.Options{Partitions: 4, Certs: certs}
	old := planServers(t, o).up()
	logged := func(s *severalServers) int {
		return int(marks(t, s.url()+"?"+localcluster.TLSQuery(certs, "reader"))) + o.Partitions
	}
	follow := start(t, "backup", nil, program, "backup", "run", "--follow", "--to", backup, "--log", old.url()+"?"+localcluster.TLSQuery(certs, "reader"))

	trans, expected := someBankRows(t, ledger, testrun.Size("1500", "1500", "20000"))
	total, pace := rowsOf(t, trans)
	oldView, newView := "sqlite://"+filepath.Join(dir, "old.db"), "sqlite://"+filepath.Join(dir, "new.db")
	importing := func(s *severalServers, db string) []string {
		return []string{"import", "--log", s.Address, "--db", db, "--allow-overdraft", trans}
	}
	run := start(t, "import", nil, ledger, append(importing(old, oldView), pace)...)
	eventually(t, "a third is imported", func() bool { return logged(old) >= total/3 })
	run.kill()
	acknowledged := logged(old)
	eventually(t, "the backup has caught up", func() bool {
		stdout, _, _ := output(t, program, "backup", "verify", "--from", backup, "--output", "json")
		var has struct{ Transactions int }
		return json.Unmarshal([]byte(stdout), &has) == nil && has.Transactions >= acknowledged
	})

	statusOf := func(s *severalServers) *statustest.Status {
		return statustest.New(t, &commands, "--log", s.url()+"?"+localcluster.TLSQuery(certs, "admin"), "--backup", backup)
	}
	statusOf(old).TurnsGreen()

	for _, p := range old.All() {
		_, err := p.Kill(t.Context())
		require.NoError(t, err)
	}
	follow.kill()
	require.NoError(t, os.RemoveAll(filepath.Dir(old.Servers[0].Log())))
	saved := must(program, "backup", "verify", "--from", backup).Transactions

	restored := planServers(t, o)
	restored.Create = slices.Concat([]string{"restore", "--from", backup, "--until", "end", "--zk", restored.ZooKeeper.Address}, localcluster.TLSFlags(certs, "admin"))
	for _, p := range restored.Storages {
		restored.Create = append(restored.Create, "--storage", p.Name+"="+p.Address)
	}
	require.Equal(t, saved, logged(restored.up()))

	again := must(ledger, importing(restored, oldView)...)
	require.Equal(t, saved, again.AlreadyDone)
	require.Equal(t, total-saved, again.Imported)
	requireBalances(t, restored.Address, oldView, expected)
	require.Zero(t, must(ledger, importing(restored, newView)...).Imported)
	requireBalances(t, restored.Address, newView, expected)

	_, stderr, code := output(t, program, "backup", "run", "--to", backup, "--log", restored.Address)
	require.Equal(t, 1, code, "a backup never mixes two histories: %s", stderr)
	statusOf(restored).Turns(runbook.BackupBehind, "is of another log")
	_, stderr, code = output(t, program, slices.Concat([]string{"cluster", "storage", "drain", "storage-1", "--server", restored.Servers[0].Address}, localcluster.TLSFlags(certs, "app"))...)
	require.Equal(t, 1, code)
	require.Contains(t, strings.ToLower(stderr), "admin", "an application is no administrator")
}
