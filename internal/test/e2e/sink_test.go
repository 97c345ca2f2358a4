package e2e

import (
	"cmp"
	"database/sql"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// testSinkWithKills runs the daily report over the bank's rows. Meanwhile it kills the sink, the
// database and the log in turn. In the end, the report must be exactly right (I7).
func testSinkWithKills(t *testing.T, address string, server *dbtest.Server, open func(string) (*sql.DB, error)) {
	log, ledger, waltz := newServer(t, 2), command(t, "./examples/ledger"), command(t, "./cmd/waltz")
	trans, _ := bankRows(t, ledger)
	_, stderr, code := output(t, ledger, "import", "--log", log.url(), "--db", "sqlite://"+t.TempDir()+"/view.db", "--allow-overdraft", trans)
	require.Zero(t, code, stderr)
	expected, total := daily(t, trans)

	file := slowSink(t)
	args := []string{"sink", "run", file, "--log", log.url(), "--db", address, "--log-level", "error"}
	run := start(t, "sink", nil, waltz, args...)
	db, err := open(address)
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	shown := func() (n int) {
		if db.QueryRowContext(t.Context(), "SELECT coalesce(sum(transactions), 0) FROM daily").Scan(&n) != nil {
			return 0 // the table does not exist yet, or the database is down
		}
		return n
	}
	kills := testrun.Size(3, 6, 100)
	for kill := range kills {
		at := (kill + 1) * total / (kills + 2)
		eventually(t, strconv.Itoa(at)+" transactions in the report", func() bool { return shown() >= at })
		switch {
		case kill%3 == 1 && server != nil:
			require.NoError(t, server.Kill())
			require.NoError(t, server.Start())
		case kill%3 == 2:
			log.kill()
			log.start()
		default:
			run.kill()
			run = start(t, "sink", nil, waltz, args...)
		}
	}
	eventually(t, "the whole report", func() bool { return shown() >= total })
	run.kill()
	stdout, stderr, code := output(t, waltz, "sink", "export", file, "--db", address)
	require.Zero(t, code, stderr)
	require.Equal(t, expected, stdout)
	stdout, stderr, code = output(t, waltz, "sink", "verify", file, "--log", log.url(), "--db", address)
	require.Zero(t, code, "%s\n%s", stdout, stderr)
}

// slowSink returns the file of the daily report with small batches, so that the kills come before
// its end.
func slowSink(t *testing.T) string {
	t.Helper()
	reports, err := filepath.Abs("../../../examples/reports")
	require.NoError(t, err)
	text, err := os.ReadFile(filepath.Join(reports, "daily.yaml"))
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "daily.yaml")
	text = []byte(strings.Replace(string(text), "record: ..", "record: "+filepath.Dir(reports), 1) + "batch: { transactions: 5 }\n")
	require.NoError(t, os.WriteFile(file, text, 0o600))
	return file
}

// daily returns the report that rows of the bank must give, and their number.
func daily(t *testing.T, trans string) (report string, total int) {
	t.Helper()
	f, err := os.Open(trans)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	r := csv.NewReader(f)
	r.Comma = ';'
	rows, err := r.ReadAll()
	require.NoError(t, err)
	type sum struct{ transactions, amount int64 }
	sums := map[[2]string]sum{}
	for _, row := range rows[1:] { // trans_id;account_id;date;type;operation;amount
		key := [2]string{"19" + row[2][:2] + "-" + row[2][2:4] + "-" + row[2][4:], row[3]}
		crowns, haler, _ := strings.Cut(row[5], ".")
		amount, err := strconv.ParseInt(crowns+(haler + "00")[:2], 10, 64)
		require.NoError(t, err)
		sums[key] = sum{sums[key].transactions + 1, sums[key].amount + amount}
	}
	keys := make([][2]string, 0, len(sums))
	for k := range sums {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b [2]string) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) })
	out := "date,type,currency,transactions,amount_minor\n"
	for _, k := range keys {
		out += fmt.Sprintf("%s,%s,CZK,%d,%d\n", k[0], k[1], sums[k].transactions, sums[k].amount)
	}
	requireSame(t, out, filepath.Join(filepath.Dir(trans), "expected-daily.csv"))
	return out, len(rows) - 1
}

// requireSame compares a report with the one that the bank's rows come with, if there is one. It
// writes dates as 930101.
func requireSame(t *testing.T, report, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return // the rows were generated
	}
	require.NoError(t, err)
	_, want, _ := strings.Cut(string(text), "\n")
	_, got, _ := strings.Cut(strings.ReplaceAll(report, ",CZK,", ","), "\n")
	date := regexp.MustCompile(`(?m)^19(\d\d)-(\d\d)-(\d\d)`)
	require.Equal(t, strings.TrimSpace(want), strings.TrimSpace(date.ReplaceAllString(got, "$1$2$3")))
}

func TestSinkOnSQLiteWithKills(t *testing.T) {
	testrun.Long(t)
	testSinkWithKills(t, "sqlite://"+t.TempDir()+"/reports.db", nil, sqlite.OpenDB)
}

func TestSinkOnPostgreSQLWithKills(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	s := dbtest.PostgreSQL(t)
	testSinkWithKills(t, s.NewDatabase(t), s, postgres.OpenDB)
}

func TestSinkOnMariaDBWithKills(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	s := dbtest.MariaDB(t)
	testSinkWithKills(t, s.NewDatabase(t), s, mysql.OpenDB)
}
