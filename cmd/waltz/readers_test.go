package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/waltz"
)

func TestReadersNeedOnlySelectAndWorkOnAStandby(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	name := pair.CreateDatabase(t)
	primary := pair.URL(name)
	sink := writeSink(t, t.TempDir(), "", "")
	at := func(address string) databaseLog {
		return databaseLog{t, address, strings.NewReplacer("$PG", address, "$SINK", sink, "$DIR", t.TempDir())}
	}
	at(primary).says(0, "", `log append --create --log $PG {"a":17}`)
	at(primary).says(0, "", "sink rebuild $SINK --log $PG --db $PG")
	require.NoError(t, sqldb.Exec(t.Context(), primary, "CREATE ROLE reader LOGIN"))
	reader := at(primary + "&user=reader")
	reader.says(1, "GRANT SELECT ON ALL", "log read --log $PG")
	require.NoError(t, sqldb.Exec(t.Context(), primary, "GRANT pg_read_all_data TO reader"))
	pair.CatchUp(t)
	standby := at(pair.Standby().URL(name) + "&user=reader")

	reader.says(1, "No instance is running", "status --log $PG")
	pair.Demote(t)
	reader.says(1, "read-only", "status --log $PG")
	standby.says(1, "on a standby", "status --log $PG --db $PG")
	for line, want := range map[string]string{
		"log read": `"a":17`, "log export -": `"a":17`, "log hwm": "0", "log at 2020-01-01T00:00:00Z": "0", "log kinds": "",
		"backup run --to $DIR -o json": `"transactions":1`, "cluster retention": "", "service list": "",
		"view check --db $PG": "fits", "sink verify $SINK --db $PG": "", "sink status $SINK --db $PG": "",
		"sink rebuild --dry-run $SINK --db $PG": "",
	} {
		require.NotContains(t, reader.says(0, want, line+" --log $PG"), "may be old", line)
		require.Contains(t, standby.says(0, want, line+" --log $PG"), "may be old", line)
	}
}

func TestAStatusWithoutPrivilegesHasAProblemUnlessItSkipsThatCheck(t *testing.T) {
	l := newDatabaseLog(t)
	sink := writeSink(t, t.TempDir(), "", "")
	l.says(0, "", `log append --create --log $PG {"a":17}`)
	l.says(0, "", "sink rebuild "+sink+" --log $PG --db $PG")
	require.NoError(t, sqldb.Exec(t.Context(), l.address, "CREATE ROLE half_blind LOGIN",
		"GRANT SELECT ON ALL TABLES IN SCHEMA public TO half_blind", "REVOKE SELECT ON waltz_heartbeats FROM half_blind"))
	status := "status --db " + l.address + "&user=half_blind"

	require.Contains(t, l.says(1, "2 problems", status), "--skip heartbeats")
	require.NotContains(t, l.says(1, "1 problem", status+" --skip heartbeats"), "Grant this user")
}

func TestTheStatusShowsWhatOnlyAnOwnerKnows(t *testing.T) {
	l := newDatabaseLog(t)
	l.says(0, "", "log append --create --log $PG x")
	late := server.Options{Now: func() time.Time { return time.Now().Add(-time.Hour) }}
	owner, err := waltz.Dial(t.Context(), l.address, waltz.Options{Schemes: []waltz.Scheme{pglog.NewScheme(pglog.Options{Server: late})}})
	require.NoError(t, err)
	defer owner.Close()

	_, err = owner.Append(t.Context(), 0, waltz.Transaction{})
	require.NoError(t, err)

	commandSoonSays(t, 1, "ahead of its server's clock", "status", "--log", l.address)
}
