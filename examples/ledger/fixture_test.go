//go:build fixture

package main

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
)

// TestWriteTheFixture needs the ledger of 0.9.0. The kill must hit a pending and a refused transfer, so repeat it until it passes:
//
//	LEDGER_0_9_0=/path/to/ledger go test -tags fixture -run TestWriteTheFixture
func TestWriteTheFixture(t *testing.T) {
	program := os.Getenv("LEDGER_0_9_0")
	require.NotEmpty(t, program)
	dir, n := t.TempDir(), notes{}
	log, db := "file://"+dir+"/log", "sqlite://"+dir+"/view.db"
	earlier := func(args ...string) string {
		out, err := exec.Command(program, append(args, "--edition", "2")...).Output()
		require.NoError(t, err, "%s", args)
		return string(out)
	}
	earlier("generate", "--rows", "80", "--dir", dir)
	earlier("import", "--log", log, "--db", db, "--partitions", "2", "--allow-overdraft", dir+"/trans.asc")
	n.Calls = transferUntilKilled(t, program, log, db)

	// An import applies the log, and settles nothing.
	earlier("import", "--log", log, "--db", db, "--allow-overdraft", dir+"/trans.asc")
	n.Balances = earlier("balances", "--db", db)
	var statuses string
	for account := 11; account <= 16; account++ {
		statuses += earlier("statement", "--db", db, fmt.Sprint(account))
	}
	for _, status := range []string{"pending", "refused", "credited", "returned"} {
		require.Contains(t, statuses, status)
	}
	for _, system := range []string{"postgresql", "mariadb"} {
		address := newDatabase(t, system)
		earlier("import", "--log", log, "--db", address, "--allow-overdraft", dir+"/trans.asc")
		require.NoError(t, os.WriteFile(dir+"/"+system+".dump", serverOf(t, system).Dump(t, databaseName(t, address)), 0o600))
	}

	settled := t.TempDir()
	require.NoError(t, os.CopyFS(settled, os.DirFS(dir)))
	db = "sqlite://" + settled + "/view.db"
	_, kill := serveEarlier(t, program, "file://"+settled+"/log", db)
	poll.Eventually(t, func() bool {
		for account := 11; account <= 16; account++ {
			if lines := earlier("statement", "--db", db, fmt.Sprint(account)); strings.Contains(lines, "pending") || strings.Contains(lines, "refused") {
				return false
			}
		}
		return true
	}, patience, 100*time.Millisecond)
	kill()
	n.FinalBalances = earlier("balances", "--db", db)

	text, err := json.MarshalIndent(n, "", "  ")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/notes.json", text, 0o600))
	for _, journal := range journals(t, dir) {
		require.NoError(t, os.WriteFile(journal, bytes.TrimRight(readFile(t, journal), "\x00"), 0o600))
	}
	file, err := os.Create(fixture)
	require.NoError(t, err)
	defer file.Close()
	archive := zip.NewWriter(file)
	require.NoError(t, archive.AddFS(os.DirFS(dir)))
	require.NoError(t, archive.Close())
}

func serveEarlier(t *testing.T, program, log, db string) (address string, kill func()) {
	address = dbtest.FreeAddress(t)
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, program, "serve", "--edition", "2", "--log", log, "--db", db, "--listen", address)
	require.NoError(t, cmd.Start())
	poll.Eventually(t, func() bool { return ask(address, &call{Route: "GET /readyz"}) }, patience, 20*time.Millisecond)
	return address, func() {
		cancel()
		_ = cmd.Wait()
	}
}

// ask reports whether a call has succeeded, and stores its answer.
func ask(address string, c *call) bool {
	method, path, _ := strings.Cut(c.Route, " ")
	r, _ := http.NewRequest(method, "http://"+address+path, strings.NewReader(c.Body))
	r.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {c.Key}}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	c.Answer = string(body)
	return err == nil && response.StatusCode < 300
}

// transferUntilKilled opens the accounts 11 to 16, and transfers from them, also to accounts that don't exist.
func transferUntilKilled(t *testing.T, program, log, db string) (answered []call) {
	address, kill := serveEarlier(t, program, log, db)
	for account := 11; account <= 16; account++ {
		c := call{Route: fmt.Sprint("PUT /v1/accounts/", account), Body: fmt.Sprintf(`{"deposit_minor":%d}`, (account-11)*1000)}
		require.True(t, ask(address, &c), c.Answer)
		answered = append(answered, c)
	}

	var mu sync.Mutex
	var callers sync.WaitGroup
	for caller := range 4 {
		callers.Go(func() {
			for i := caller; i < 400; i += 4 {
				c := call{Route: "POST /v1/transfers", Key: fmt.Sprint("k", i), Body: fmt.Sprintf(`{"from":%d,"to":%d,"amount_minor":%d}`, 11+i%6, 11+i%13, 1+i%9)}
				if !ask(address, &c) {
					continue
				}
				mu.Lock()
				if answered = append(answered, c); len(answered) == 60 {
					kill()
				}
				mu.Unlock()
			}
		})
	}
	callers.Wait()
	return answered
}
