package sinks

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const anyDifference = "bad: A verification has found differences"

// recordedSink is a sink with a table of 100 rows, and a materialized view.
type recordedSink struct {
	*workbench
	*Sink
	t      *testing.T
	client *waltz.Client
	db     string
}

func newRecordedSink(t *testing.T, db string) recordedSink {
	r := recordedSink{workbench: newWorkbench(t, db), t: t, client: waltztest.New(t, 1).Client(), db: db}
	for id := range 100 {
		appendData(t, r.client, 0, fmt.Sprintf(`{"id":%d}`, id))
	}
	r.Sink = r.sink(`
sink: many
source: { record: { id: int64 } }
views:
  - { table: many, key: { id: d.id }, count: n }
derived:
  - { view: total, materialized: true, sql: "SELECT sum(n) AS n FROM many" }
`)
	r.build(BuildOptions{})
	return r
}

func (r recordedSink) build(o BuildOptions) {
	_, err := r.Build(r.t.Context(), r.client, o)
	require.NoError(r.t, err)
}

// statusAfter verifies the sink, and returns its status.
func (r recordedSink) statusAfter(o VerifyOptions) string {
	_, err := r.VerifyWith(r.t.Context(), r.client, o)
	require.NoError(r.t, err)
	return r.status()
}

func (r recordedSink) status() string { return statustest.Inspect(r.t, r.db) }

func TestARecordedDifferenceNeedsAPassOfAllRows(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		r := newRecordedSink(t, db)
		r.exec("UPDATE many__v1 SET n = 9 WHERE id = 7")
		require.NotContains(t, r.statusAfter(VerifyOptions{NoRecord: true}), anyDifference)
		require.Contains(t, r.statusAfter(VerifyOptions{}), anyDifference+` in ["table many" "view total"]`)

		r.exec("UPDATE many__v1 SET n = 1 WHERE id = 7")

		require.Contains(t, r.statusAfter(VerifyOptions{Sample: 5}), anyDifference+` in ["table many"]`)
		require.NotContains(t, r.statusAfter(VerifyOptions{}), anyDifference)
	})
}

func TestARebuildEndsTheDifferencesThatItRepairs(t *testing.T) {
	r := newRecordedSink(t, "sqlite://"+t.TempDir()+"/view.db")
	damage := func() {
		r.exec("UPDATE many__v1 SET n = 9 WHERE id = 7")
		require.Contains(t, r.statusAfter(VerifyOptions{}), `"view total"`)
	}

	damage()
	r.build(BuildOptions{Refill: true})
	require.Contains(t, r.status(), anyDifference+` in ["table many"]`)

	require.NoError(t, r.DropAll(t.Context()))
	r.build(BuildOptions{})
	require.NotContains(t, r.status(), anyDifference)

	damage()
	r.build(BuildOptions{Force: true})
	require.NotContains(t, r.status(), anyDifference)
	require.Empty(t, r.column("SELECT id FROM waltz_heartbeats WHERE kind = 'verification'"))
}

func TestVerifyLiftsTheTimeoutOfItsUser(t *testing.T) {
	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, db string) {
		w, client := newWorkbench(t, db), waltztest.New(t, 1).Client()
		timed := "current_setting('statement_timeout') <> '0'"
		if strings.HasPrefix(db, "postgres") {
			w.exec("ALTER DATABASE " + w.column("SELECT current_database()")[0] + " SET statement_timeout = '1min'")
		} else {
			timed = "@@max_statement_time <> 0"
			u, err := url.Parse(db)
			require.NoError(t, err)
			user := "timed_" + u.Path[1:]
			u.User = url.UserPassword(user, "p")
			w.exec("CREATE USER "+user+" IDENTIFIED BY 'p' WITH MAX_STATEMENT_TIME 60", "GRANT ALL ON * TO "+user)
			w = newWorkbench(t, u.String())
		}
		s := w.sink(`
sink: many
source: { record: { id: int64 } }
views: [{ table: many, key: { id: d.id }, count: n }]
verify: [{ name: untimed, sql: "SELECT id FROM many WHERE ` + timed + `" }]
`)
		appendData(t, client, 0, `{"id":1}`)
		catchUp(t, s, client)

		require.Empty(t, findings(t, s, client, replayBytesMax))
	})
}

func TestARewriteDuringAVerificationRecordsNoDifference(t *testing.T) {
	t.Parallel()
	r := newRecordedSink(t, servers.PostgreSQL(t).NewDatabase(t))
	rewrite := sync.OnceFunc(func() {
		require.NoError(t, sqldb.Exec(t.Context(), r.db, "SET lock_timeout = '1min'; ALTER TABLE many__v1 ADD extra uuid DEFAULT gen_random_uuid()"))
	})

	_, err := r.VerifyWith(t.Context(), r.client, VerifyOptions{Progress: func(string) { rewrite() }})

	require.ErrorContains(t, err, "a migration has run meanwhile")
	require.NotContains(t, statustest.Inspect(t, r.db), anyDifference)
}
