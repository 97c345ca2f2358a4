package main

import (
	"archive/zip"
	"encoding/json"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/statustest"
)

// fixture has a log and tables that the ledger of 0.9.0 has written, and then been killed with transfers in transit.
const fixture = "testdata/0.9.0.zip"

// notes are what that ledger has said.
type notes struct {
	Calls         []call
	Balances      string // when it was killed
	FinalBalances string // once it had settled all transfers, on a copy
}

type call struct{ Route, Key, Body, Answer string }

func unpack(t *testing.T) (dir string, n notes) {
	archive, err := zip.OpenReader(fixture)
	require.NoError(t, err)
	defer archive.Close()
	dir = t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	for _, journal := range journals(t, dir) {
		require.NoError(t, os.Truncate(journal, 64<<20)) // the archive lacks the zeros at its end
	}
	require.NoError(t, json.Unmarshal(readFile(t, dir, "notes.json"), &n))
	return dir, n
}

func journals(t *testing.T, dir string) []string {
	files, err := filepath.Glob(filepath.Join(dir, "log", "storage", "journal", "*.*"))
	require.NoError(t, err)
	return files
}

func readFile(t *testing.T, path ...string) []byte {
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return text
}

func databaseName(t *testing.T, address string) string {
	u, err := url.Parse(address)
	require.NoError(t, err)
	return strings.TrimPrefix(u.Path, "/")
}

func TestUpgradeInPlace(t *testing.T) {
	onEachSystem(t, func(t *testing.T, system string) {
		dir, n := unpack(t)
		db := "sqlite://" + filepath.Join(dir, "view.db")
		if system != "sqlite" {
			db = newDatabase(t, system)
			require.NoError(t, serverOf(t, system).Load(databaseName(t, db), readFile(t, dir, system+".dump")))
		}

		var stderr output
		require.Equal(t, 1, run(t.Context(), []string{"balances", "--db", db}, io.Discard, &stderr))
		require.Contains(t, stderr.String(), "ledger migrate")
		succeed(t, "migrate", "--db", db)
		require.Equal(t, n.Balances, succeed(t, "balances", "--db", db))
		continueFixture(t, dir, db, n)
	})
}

func TestUpgradeByRebuild(t *testing.T) {
	onEachSystem(t, func(t *testing.T, system string) {
		dir, n := unpack(t)
		continueFixture(t, dir, newDatabase(t, system), n)
	})
}

func continueFixture(t *testing.T, dir, db string, n notes) {
	log := "file://" + filepath.Join(dir, "log")
	b := startBank(t, log, db)
	require.Greater(t, b.audit().Pending, 1)
	require.Equal(t, n.Balances, succeed(t, "balances", "--db", db))

	for _, c := range n.Calls {
		again := b.send(c.Route, c.Key, c.Body)
		require.Equal(t, []string{c.Answer, "true"}, []string{again.body, again.header.Get("Idempotency-Replayed")})
		other := b.send(c.Route, c.Key, strings.Replace(c.Body, `_minor":`, `_minor":1`, 1))
		require.Equal(t, map[bool]int{true: 409, false: 422}[c.Key == ""], other.status, other.body)
	}
	b.settle()
	require.Equal(t, n.FinalBalances, succeed(t, "balances", "--db", db))

	b.numbers.Store(1000)
	b.want(201, reversal(b.transfer(201, 1, b.open(0, `{}`), 7).get("transfer")), `{}`)
	b.audit()
	require.NotContains(t, statustest.Inspect(t, db), "bad:")
	b.stop()

	require.Contains(t, succeed(t, "import", "--log", log, "--db", db, "--allow-overdraft", "-o", "json", filepath.Join(dir, "trans.asc")), `"imported":0`)
	succeed(t, "check", "--log", log, "--db", db)
}
