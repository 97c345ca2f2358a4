package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/safeurl/safeurltest"
)

// databaseLog runs commands on a log in PostgreSQL, whose address has a secret.
type databaseLog struct {
	*testing.T
	address string
	words   *strings.Replacer
}

func newDatabaseLog(t *testing.T) databaseLog {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	dir := t.TempDir()
	address := servers.PostgreSQL(t).NewDatabase(t) + "&sslpassword=Tr0ubzebra"
	rows := filepath.Join(dir, "rows.jsonl")
	require.NoError(t, os.WriteFile(rows, []byte(`{"a":1}`), 0o600))
	return databaseLog{t, address, strings.NewReplacer("$PG", address, "$DIR", dir, "$SINK", writeSink(t, dir, "", ""), "$ROWS", rows)}
}

// says runs a command line, and returns all that it has printed.
func (l databaseLog) says(code int, want, line string) string {
	l.Helper()
	stdout, stderr, got := runHere(strings.Fields(l.words.Replace(line)))
	printed := stdout + stderr
	require.Equal(l, code, got, "%s: %s", line, printed)
	require.Contains(l, printed, want, line)
	require.Empty(l, safeurltest.Found(printed), line)
	return printed
}

func TestEveryCommandTakesALogInPostgreSQLOrSaysWhyNot(t *testing.T) {
	l := newDatabaseLog(t)
	// These only read the log, or add to what it has. The values are their other arguments.
	needALog := map[string]string{
		"log at": "2020-01-01T00:00:00Z", "log export": "-", "log hwm": "", "log kinds": "", "log read": "", "log tail": "",
		"log import": "$ROWS", "log append": "x", "status": "", "backup run": "--to $DIR/backup",
		"sink init": "--db $PG", "sink run": "$SINK --db $PG", "sink rebuild": "$SINK --db $PG", "sink dry-run": "$SINK --db $PG",
		"bench read": "", "log seal": "", "log unseal": "", "log promote": "", "resume": "", "cluster retention": "",
	}
	instances := map[string]bool{"gateway": true, "log capture": true, "sink run": true}
	writers := map[string]bool{"gateway": true, "log capture": true}
	l.says(0, "", "migrate up --db $PG")
	eachCommand(newRoot(), func(cmd *command) {
		name := strings.TrimPrefix(cmd.path, "waltz ")
		args, needs := needALog[name]
		if needs {
			l.says(1, "there is no log", name+" --log $PG "+args)
		}
		if !strings.HasPrefix(name, "bench") {
			require.Equal(t, writers[name], cmd.createsLog, name)
			require.Equal(t, instances[name], cmd.served != nil, name)
		}
		refused := []string{"server", "zk", "metadata", "storage", "dir"}
		if cmd.has("zk") && !needs {
			refused = append(refused, "log")
		}
		for _, flag := range refused {
			if cmd.has(flag) {
				arguments := strings.Repeat(" on", strings.Count(cmd.Use, " "))
				printed := l.says(2, "a log in PostgreSQL has no", name+arguments+" --"+flag+" $PG")
				require.Equal(t, 1, strings.Count(printed, "\n"), printed)
			}
		}
	})
	l.says(1, "there is no log", "log import --log $PG --create --dry-run $ROWS")
	l.says(1, "there is no log", "log append --log $PG --create --cluster other x")
	require.NoError(t, sqldb.Exec(t.Context(), l.address, "CREATE SCHEMA waltz_log"), "no command has created it")
}

func TestStrictStatusPassesWithASynchronousStandbyAndTLSFromVariables(t *testing.T) {
	testrun.Long(t)
	pair := dbtest.PostgreSQLPair(t)
	address := pair.URL(pair.CreateDatabase(t))
	pair.ReplicateSynchronously(t)
	dir := t.TempDir()
	commandSays(t, 0, "", "certs", "--dir", dir, "--host", "127.0.0.1")
	t.Setenv("WALTZ_TLS_CA", dir+"/ca.pem")
	t.Setenv("WALTZ_TLS_CERT", dir+"/server.pem")
	t.Setenv("WALTZ_TLS_KEY", dir+"/server.key")
	commandSays(t, 0, "", "log", "append", "--create", "--log", address, `{"a":1}`)
	file := writeSink(t, dir, address+"&listen=127.0.0.1:0", address)
	serveWithPages(t, "sink", "run", file)
	commandSoonSays(t, 0, "with a synchronous standby; 1 server", "status", "--strict", "--sink", file)
}

func TestCommandsAndTheVerdictOnALogInPostgreSQL(t *testing.T) {
	l := newDatabaseLog(t)
	l.says(0, "", "log import --create --log $PG&partitions=2 --partition 1 $ROWS")
	l.says(1, "No instance is running", "status --log $PG")

	ready, _ := serveHere(t, "gateway", "--log", l.address, "--http-listen", "127.0.0.1:0")
	printed := l.says(1, "no synchronous standby; 1 server: ", "status --strict --log $PG")
	require.Regexp(t, `log +ok +2 partitions in PostgreSQL .* owns 2`, printed)
	require.NotRegexp(t, "ZooKeeper|replicas|folder|cluster|policy", printed)
	pageShows(t, fmt.Sprint(ready["metrics"]), 200, `waltz_status_level{level="ok",part="log"} 1`, "waltz_server_")
	pageShows(t, fmt.Sprint(ready["url"], "/console/overview"), 200, `"sight":"postgres"`, `"partitions":2`)

	l.says(0, "${env:WALTZ_LOG}", "sink init --log $PG --db $PG")
	l.says(0, "", "sink rebuild $SINK --log $PG --db $PG")
	l.says(0, "fits", "view check --log $PG --db $PG")
	l.says(1, "waltz_log holds a log", "sink drop $SINK --all --db $PG&search_path=public,waltz_log")
	l.says(1, "waltz_log holds a log", "migrate up --db $PG&search_path=waltz_log")

	var grants grantsResult
	require.NoError(t, json.Unmarshal([]byte(l.says(0, "", "migrate grants --db $PG --user log_user -o json")), &grants))
	require.NoError(t, sqldb.Exec(t.Context(), l.address, "CREATE ROLE log_user LOGIN PASSWORD 'p'"))
	for _, statement := range grants.Statements {
		require.NoError(t, sqldb.Exec(t.Context(), l.address, statement))
	}
	l.says(0, "all is well", "status --log $PG&user=log_user&password=p")
	l.says(0, "", "log append --log $PG&user=log_user&password=p x")

	l.says(0, "", "log seal --log $PG")
	l.says(1, "the log is sealed", "status --log $PG")
}

func TestASinkAndAGatewayWorkWithARoleThatMayOnlyRead(t *testing.T) {
	l := newDatabaseLog(t)
	l.says(0, "", `log append --create --log $PG {"a":1}`)
	require.NoError(t, sqldb.Exec(t.Context(), l.address, "CREATE ROLE only_reads LOGIN PASSWORD 'p' IN ROLE pg_read_all_data"))
	reader := l.address + "&user=only_reads&password=p"
	file := writeSink(t, t.TempDir(), reader, sqliteFile(t))

	l.says(0, "", "sink rebuild "+file)
	serveWithPages(t, "sink", "run", file)
	l.says(0, "", `log append --log $PG {"a":4711}`)
	commandSoonSays(t, 0, "4711", "sink", "export", file, "--table", "t")

	ready, _ := serveHere(t, "gateway", "--log", reader, "--http-listen", "127.0.0.1:0")
	transactions := fmt.Sprint(ready["url"], "/v1/partitions/0/transactions")
	pageShows(t, transactions, http.StatusOK, "4711")
	pageShows(t, healthPage(ready), http.StatusOK)

	answer, err := http.Post(transactions, "application/json", strings.NewReader(`{"data":{"a":2}}`)) //nolint:noctx // the gateway answers at once
	require.NoError(t, err)
	defer answer.Body.Close()
	require.Equal(t, http.StatusForbidden, answer.StatusCode)
	l.says(1, "GRANT SELECT, INSERT", "log append x --log "+reader)

	// A role that lacks only some privileges was meant to write.
	require.NoError(t, sqldb.Exec(t.Context(), l.address, "GRANT INSERT ON ALL TABLES IN SCHEMA waltz_log TO only_reads"))
	l.says(1, "GRANT SELECT, INSERT", "sink rebuild "+file)
}
