package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	code := servers.Run(m)
	built.Remove()
	os.Exit(code)
}

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:   "testdata/script",
		Setup: setUp,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": exits, "ledger": succeeds, "tamper": tamper, "failed": failed, "foreign": foreign, "void": void,
			"status": func(ts *testscript.TestScript, _ bool, args []string) {
				fmt.Fprint(ts.Stdout(), statustest.Inspect(t, "sqlite://"+args[0]))
			},
		},
	})
}

// exits implements "exits CODE ARG...". It runs ledger in this process, which must end with
// this exit code. So files must have absolute names.
func exits(ts *testscript.TestScript, _ bool, args []string) {
	code, err := strconv.Atoi(args[0])
	ts.Check(err)
	var stdout, stderr output
	got := exitCode(run(context.Background(), args[1:], &stdout, &stderr), &stderr)
	fmt.Fprint(ts.Stdout(), &stdout)
	fmt.Fprint(ts.Stderr(), &stderr)
	if got != code {
		ts.Fatalf("ledger %s exited with %d, want %d", strings.Join(args[1:], " "), got, code)
	}
}

// succeeds implements "ledger ARG...". It runs ledger, which must succeed.
func succeeds(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("ledger cannot be negated: use exits")
	}
	exits(ts, neg, append([]string{"0"}, args...))
}

// output collects what a command prints.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// tamper implements "tamper FILE SQL". It changes a view without its applier.
func tamper(ts *testscript.TestScript, _ bool, args []string) {
	db, err := sql.Open("sqlite", "file:"+args[0])
	ts.Check(err)
	defer db.Close()
	_, err = db.Exec(args[1])
	ts.Check(err)
}

// foreign implements "foreign LOG HEADER DATA [LOCK...]". It appends a transaction that is not the
// ledger's.
func foreign(ts *testscript.TestScript, _ bool, args []string) {
	client, err := waltz.Dial(context.Background(), args[0], waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	ts.Check(err)
	defer client.Close()
	header, err := strconv.Atoi(args[1])
	ts.Check(err)
	tx := waltz.Transaction{Header: waltz.Header(header), Data: []byte(args[2])}
	for _, name := range args[3:] {
		tx.Locks = append(tx.Locks, waltz.LockName(name).ID(1).Append())
	}
	_, err = client.Append(context.Background(), 0, tx)
	ts.Check(err)
}

// void implements "void LOG ID". It does what waltz log void does, in partition 0.
func void(ts *testscript.TestScript, _ bool, args []string) {
	ctx := context.Background()
	client, err := waltz.Dial(ctx, args[0], waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	ts.Check(err)
	defer client.Close()
	id, err := strconv.Atoi(args[1])
	ts.Check(err)

	planned, err := viewedit.PlanVoid(ctx, client, 0, waltz.ID(id), "test")
	ts.Check(err)
	ts.Check(planned[0].Append(ctx, client, "test"))
}

// failed implements "failed PATTERN". The last command must have printed one JSON object, of a
// check that failed for a reason that matches the pattern.
func failed(ts *testscript.TestScript, _ bool, args []string) {
	var o map[string]any
	d := json.NewDecoder(strings.NewReader(ts.ReadFile("stdout")))
	ts.Check(d.Decode(&o))
	if _, err := d.Token(); err != io.EOF {
		ts.Fatalf("more than one object")
	}
	reason := fmt.Sprint(o["reason"], o["differences"])
	if matches, err := regexp.MatchString(args[0], reason); o["check"] != "failed" || !matches || err != nil {
		ts.Fatalf("check printed %v, want it failed with a reason like %q", o, args[0])
	}
}

// ledgerOutput runs ledger, which must succeed, and returns its output.
func ledgerOutput(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr output
	require.NoError(t, run(t.Context(), args, &stdout, &stderr), "ledger %s: %s", strings.Join(args, " "), &stderr)
	return stdout.String()
}

// object parses the one JSON object that a command printed.
func object(t *testing.T, text string) (o map[string]any) {
	t.Helper()
	d := json.NewDecoder(strings.NewReader(text))
	require.NoError(t, d.Decode(&o), text)
	_, err := d.Token()
	require.ErrorIs(t, err, io.EOF, "more than one object: %s", text)
	return o
}

// bankFile returns a file to import, and the balances that it must give, as lines of
// account_id, transactions, balance. They are generated, unless [testrun.BankDir] has real ones.
func bankFile(t *testing.T) (trans, balances string) {
	t.Helper()
	dir := testrun.BankDir(t)
	if dir == "" {
		dir = generateBank(t, testrun.Size(800, 20_000, 20_000))
	}
	return readBank(t, dir)
}

// generateBank returns a folder with generated rows, and their balances.
func generateBank(t *testing.T, rows int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	ledgerOutput(t, "generate", "--rows", strconv.Itoa(rows), "--seed", "1993", "--dir", dir)
	return dir
}

// readBank is like [bankFile], for a given folder.
func readBank(t *testing.T, dir string) (trans, balances string) {
	t.Helper()
	expected, err := os.ReadFile(filepath.Join(dir, "expected-balances.csv"))
	require.NoError(t, err)
	_, lines, _ := strings.Cut(string(expected), "\n")
	return filepath.Join(dir, "trans.asc"), lines
}

// requireBalances compares the balances of a view with the expected ones, row by row.
func requireBalances(t *testing.T, want, db string) {
	t.Helper()
	got := ledgerOutput(t, "balances", "--db", db)
	header, rows, _ := strings.Cut(got, "\n")
	require.Equal(t, "account_id,transactions,balance_minor", header)
	require.Equal(t, strings.TrimSpace(want), strings.TrimSpace(rows))
}
