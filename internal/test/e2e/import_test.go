package e2e

import (
	"database/sql"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// bankRows returns a file to import and a file with the expected balances. They are
// generated, unless [testrun.BankDir] has real ones.
func bankRows(t *testing.T, ledger string) (trans, balances string) {
	t.Helper()
	return someBankRows(t, ledger, testrun.Size("1500", "20000", "20000"))
}

// someBankRows is bankRows with the number of rows that are generated.
func someBankRows(t *testing.T, ledger, rows string) (trans, balances string) {
	t.Helper()
	dir := testrun.BankDir(t)
	if dir == "" {
		dir = t.TempDir()
		_, stderr, code := output(t, ledger, "generate", "--rows", rows, "--seed", "1993", "--dir", dir)
		require.Zero(t, code, stderr)
	}
	expected, err := os.ReadFile(filepath.Join(dir, "expected-balances.csv"))
	require.NoError(t, err)
	_, lines, _ := strings.Cut(string(expected), "\n")
	return filepath.Join(dir, "trans.asc"), lines
}

// rowsOf returns the number of rows in a file, and a flag that makes their import slow enough for
// faults to come before its end.
func rowsOf(t *testing.T, trans string) (total int, pace string) {
	t.Helper()
	lines, err := os.ReadFile(trans)
	require.NoError(t, err)
	if total = strings.Count(string(lines), "\n") - 1; total < 10_000 {
		return total, "--concurrency=4"
	}
	return total, "--concurrency=128"
}

// testImportWithKills imports the bank's rows through one log. Meanwhile it kills the
// importing process, the database and the log in turn. In the end, all balances must be
// exactly right (I1, I4, I7).
func testImportWithKills(t *testing.T, server *dbtest.Server, open func(string) (*sql.DB, error)) {
	log := newServer(t, 3)
	address := server.NewDatabase(t)
	ledger := command(t, "./examples/ledger")
	trans, expected := bankRows(t, ledger)
	total, pace := rowsOf(t, trans)
	args := []string{"import", "--log", log.url(), "--db", address, "--allow-overdraft", "--output", "json", "--log-level", "error", pace, trans}
	db, err := open(address)
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	shown := func() (n int) {
		if db.QueryRowContext(t.Context(), "SELECT count(*) FROM entries").Scan(&n) != nil {
			return 0 // the table does not exist yet, or the database is down
		}
		return n
	}

	kills := testrun.Size(3, 3, 9) // at least one of each kind
	run := start(t, "import", nil, ledger, args...)
	for kill := range kills {
		at := min(total, max((kill+1)*total/(kills+2), shown()+1)) // so the process that was started last is at work
		eventually(t, strconv.Itoa(at)+" rows in the view", func() bool { return shown() >= at })
		switch kill % 3 {
		case 0:
			run.kill()
			run = start(t, "import", nil, ledger, args...)
		case 1:
			require.NoError(t, server.Kill())
			require.NoError(t, server.Start())
		case 2:
			log.kill()
			log.start()
		}
	}
	run.wait(t)
	stdout, stderr, code := output(t, ledger, "balances", "--db", address)
	require.Zero(t, code, stderr)
	header, rows, _ := strings.Cut(stdout, "\n")
	require.Equal(t, "account_id,transactions,balance_minor", header)
	require.Equal(t, strings.TrimSpace(expected), strings.TrimSpace(rows))

	stdout, stderr, code = output(t, ledger, "check", "--log", log.url(), "--db", address, "--output", "json")
	require.Zero(t, code, "%s\n%s", stdout, stderr)
	var r struct {
		Check        string `json:"check"`
		Transactions int    `json:"transactions"`
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &r))
	require.Equal(t, "ok", r.Check)
	require.Equal(t, total, r.Transactions)
}

func TestImportOnPostgreSQLWithKills(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	testImportWithKills(t, dbtest.PostgreSQL(t), postgres.OpenDB)
}

func TestImportOnMariaDBWithKills(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	testImportWithKills(t, dbtest.MariaDB(t), mysql.OpenDB)
}
