package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Setup: func(env *testscript.Env) error {
			env.Setenv("LOG", "file://"+env.WorkDir+"/log")
			env.Setenv("DB", "sqlite://"+env.WorkDir+"/view.db")
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits":  func(ts *testscript.TestScript, _ bool, args []string) { exits(ts, args[0], args[1:]) },
			"ledger": func(ts *testscript.TestScript, _ bool, args []string) { exits(ts, "0", args) },
			"sql": func(ts *testscript.TestScript, _ bool, args []string) {
				ts.Check(sqldb.Exec(t.Context(), args[0], args[1]))
			},
			"status": func(ts *testscript.TestScript, _ bool, args []string) {
				fmt.Fprint(ts.Stdout(), statustest.Inspect(t, args[0]))
			},
			"append": appendRaw, "void": void,
		},
	})
}

// exits runs ledger in this process, so files must have absolute names.
func exits(ts *testscript.TestScript, code string, args []string) {
	var stdout, stderr output
	got := run(context.Background(), args, &stdout, &stderr)
	fmt.Fprint(ts.Stdout(), &stdout)
	fmt.Fprint(ts.Stderr(), &stderr)
	if strconv.Itoa(got) != code {
		ts.Fatalf("the exit code is %d, want %s", got, code)
	}
}

func dial(ts *testscript.TestScript) *waltz.Client {
	client, err := waltz.Dial(context.Background(), ts.Getenv("LOG"), waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	ts.Check(err)
	return client
}

// appendRaw implements "append HEADER DATA [LOCK...]", in partition 0.
func appendRaw(ts *testscript.TestScript, _ bool, args []string) {
	client := dial(ts)
	defer client.Close()
	header, err := strconv.Atoi(args[0])
	ts.Check(err)
	tx := waltz.Transaction{Header: waltz.Header(header), Data: []byte(args[1])}
	for _, name := range args[2:] {
		tx.Locks = append(tx.Locks, waltz.LockName(name).ID(1).Append())
	}
	_, err = client.Append(context.Background(), 0, tx)
	ts.Check(err)
}

// void implements "void ID", as waltz log void does in partition 0.
func void(ts *testscript.TestScript, _ bool, args []string) {
	client := dial(ts)
	defer client.Close()
	id, err := strconv.Atoi(args[0])
	ts.Check(err)
	planned, err := viewedit.PlanVoid(context.Background(), client, 0, waltz.ID(id), "test")
	ts.Check(err)
	ts.Check(planned[0].Append(context.Background(), client, "test"))
}

// bankFiles returns a file to import, and the output of ledger balances that it must give.
func bankFiles(t *testing.T, dir string) (trans, balances string) {
	if dir == "" {
		dir = t.TempDir()
		succeed(t, "generate", "--rows", "800", "--seed", "1993", "--dir", dir)
	}
	return filepath.Join(dir, "trans.asc"), strings.Replace(string(readFile(t, dir, "expected-balances.csv")), "balance_haler", "balance_minor", 1)
}

func TestImportGivesTheExpectedBalances(t *testing.T) {
	onEachSystem(t, func(t *testing.T, system string) {
		trans, expected := bankFiles(t, testrun.BankDir(t))
		log, db := "file://"+t.TempDir(), newDatabase(t, system)
		args := []string{"import", "--log", log, "--db", db, "--partitions", "3", "--allow-overdraft", "-o", "json", trans}
		require.Contains(t, succeed(t, args...), `"already_done":0,`)
		require.Contains(t, succeed(t, args...), `"imported":0,`)
		require.Equal(t, expected, succeed(t, "balances", "--db", db))
		succeed(t, "check", "--log", log, "--db", db)
	})
}

func TestImportReadsFilesWithAByteOrderMark(t *testing.T) {
	t.Parallel()
	const text = "\ufeffAmount\ttype\tdate\taccount_id\ttrans_id\tnote\r\n12,5\tPRIJEM\t2026-01-05\t7\t1\tžluť\r\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(text)
	require.NoError(t, err)
	for _, content := range []string{text, wide} {
		file, db := filepath.Join(t.TempDir(), "bank.txt"), newDatabase(t, "sqlite")
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		succeed(t, "import", "--log", "file://"+t.TempDir(), "--db", db, file)
		require.Contains(t, succeed(t, "balances", "--db", db), "\n7,1,1250\n")
	}
}
