package sinks

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/crosscheck"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// These tests are not parallel to others, because a snapshot waits for all writers of the server.

const auditedTables = `
CREATE SCHEMA sales;
CREATE TABLE sales."Account" (id int PRIMARY KEY, branch int, balance numeric(12,2), weight float8);
INSERT INTO sales."Account" SELECT i, i % 3, 10.50, 1.0 / i FROM generate_series(1, 200) AS i;
CREATE TABLE kinds (id uuid PRIMARY KEY, yes bool, born date, seen timestamptz, noted timestamp, bytes bytea, code char(5), doc jsonb,
	single real, amount numeric, list int[], note text);
INSERT INTO kinds VALUES (gen_random_uuid(), true, '1999-12-31', '2026-03-01 10:00:00.5+05:30', '2026-03-01', '\x00ff', 'ab', '{"a": 1.50}',
	0.1, 1.230, '{1,NULL}', repeat('ä', 300));
INSERT INTO kinds (id, note) VALUES (gen_random_uuid(), '');
DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET timezone = ''Asia/Kolkata''', current_database()); END $$`

const auditedViews = `
  - { view: branches, materialized: true, sql: 'SELECT branch, sum(balance) AS total, avg(id) AS mean, sum(weight) AS weight FROM sales."Account" GROUP BY 1' }
  - { view: tied, materialized: true, sql: 'SELECT id, branch FROM sales."Account" ORDER BY branch DESC LIMIT 5' }
  - { view: numbered, sql: 'SELECT id, row_number() OVER (ORDER BY branch) AS n FROM sales."Account" WHERE id = 1' }
  - { view: overall, sql: SELECT sum(total) AS total FROM branches }
  - { view: every_kind, sql: SELECT * FROM kinds }
  - { view: stored_kinds, materialized: true, sql: "SELECT id, yes, born, seen, noted, code, single, amount FROM kinds" }
  - { view: past, materialized: true, sql: SELECT id FROM kinds WHERE seen < CURRENT_TIMESTAMP }
verify:
  - { name: balanced, sql: SELECT total FROM overall WHERE abs(total - 2100) > 0.001 }
`

// audited is a source, and a sink that captures it.
type audited struct {
	*testing.T
	source, target *workbench
	sink           *Sink
}

func newAudited(t *testing.T, db, views string) *audited {
	a := &audited{T: t, source: newWorkbench(t, servers.PostgreSQL(t).NewDatabase(t)), target: newWorkbench(t, db)}
	a.source.exec(strings.Split(auditedTables, ";\n")...)
	name := "audit" + a.source.column("SELECT oid FROM pg_database WHERE datname = current_database()")[0] // slots belong to the server
	a.sink = a.target.sink(fmt.Sprintf("\nsink: %s\nsource: { postgres: %q }\nderived:%s", name, a.source.address, views))
	return a
}

// start runs the sink until readers see it.
func (a *audited) start() (stop func()) {
	return a.startOn(applier.FromClient(waltztest.New(a.T, 1).Client()))
}

func (a *audited) startOn(log applier.Log) (stop func()) {
	ctx, cancel := context.WithCancel(a.Context())
	var running sync.WaitGroup
	running.Go(func() {
		err := a.sink.Run(ctx, log, applier.Options{Logger: slog.New(slog.NewTextHandler(a.Output(), nil))}, nil)
		assert.True(a, ctx.Err() != nil, "the sink has ended: %v", err)
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	a.Cleanup(stop)
	poll.EventuallyWithT(a, func(t *assert.CollectT) {
		status, _, err := a.sink.StoredCaptureStatus(ctx)
		assert.NoError(t, err)
		assert.Equal(t, CaptureFollowing, status.State, status)
	}, 2*time.Minute, 20*time.Millisecond)
	return stop
}

// verify returns the results by their names. The rows that differ don't fit into memory.
func (a *audited) verify(progress func(string)) map[string]Verified {
	a.Helper()
	if progress == nil {
		progress = func(string) {}
	}
	all, err := a.sink.source.verify(a.Context(), nil, VerifyOptions{Progress: progress}, 2000)
	require.NoError(a, err)
	require.Empty(a, a.source.column("SELECT slot_name FROM pg_replication_slots WHERE temporary AND database = current_database() AND slot_name LIKE '%verify%'"))
	results := map[string]Verified{}
	for _, r := range all {
		results[strings.ReplaceAll(r.Check, a.sink.Name()+"__", "")] = r
	}
	return results
}

func (a *audited) wantRight(results map[string]Verified) {
	a.Helper()
	for _, r := range results {
		assert.Empty(a, r.Wrong, r.Check)
		assert.Empty(a, r.NotChecked, r.Check)
	}
}

// stored returns the target's tables for the first mirror whose name has a word, and for a view's result.
func (a *audited) stored(word, view string) (mirror, result string) {
	shown, err := a.sink.source.shown(a.Context())
	require.NoError(a, err)
	l := shown.layout(a.target.dialect, 1)
	for _, v := range shown.rules.Views {
		if strings.Contains(v.Table, word) {
			mirror = l.Table(v)
		}
	}
	plan, _ := l.Plan()
	return mirror, plan.Result(view)
}

func TestVerifyComparesWithASourceThatIsWritten(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		a := newAudited(t, db, auditedViews)
		a.start()
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		transfer := func(i int) error {
			_, err := a.source.pool.ExecContext(t.Context(), fmt.Sprintf(`UPDATE sales."Account"
				SET balance = balance + CASE id WHEN %d THEN 0.07 ELSE -0.07 END, weight = weight * 1.01 WHERE id IN (%[1]d, %d)`, 1+i%100, 101+i%97))
			return err
		}
		writer.Go(func() {
			for i, tick := 0, time.Tick(5*time.Millisecond); ctx.Err() == nil; i++ {
				assert.NoError(t, transfer(i))
				<-tick
			}
		})
		for range testrun.Size(2, 2, 30) {
			// Each step of the verification is preceded by a commit, even if the writer is slow.
			results := a.verify(func(string) { assert.NoError(t, transfer(0)) })
			a.wantRight(results)
			require.Len(t, results, 11)
			require.Equal(t, 3, results["view branches"].Rows)
			require.Equal(t, 2, results["table kinds"].Rows)
		}
		stop()
		writer.Wait()
		a.wantRight(a.verify(nil))

		mirror, result := a.stored("kinds", "branches")
		a.target.exec("UPDATE "+mirror+" SET note = 'by hand' WHERE note = ''", "DELETE FROM "+result)
		results := a.verify(nil)
		require.Regexp(t, `^row \(id=\S+\) has note="by hand" instead of ""$`, strings.Join(results["table kinds"].Wrong, "\n"))
		require.Len(t, results["view every_kind"].Wrong, 2)
		require.Contains(t, strings.Join(results["view every_kind"].Wrong, "\n"), "note by hand is not in the")
		require.Len(t, results["view branches"].Wrong, 3)
		require.Len(t, results["view overall"].Wrong, 2, "no rounding gives null")
		require.Empty(t, results["view tied"].Wrong)

		_, err := a.sink.VerifyWith(t.Context(), nil, VerifyOptions{})
		require.NoError(t, err)
		require.Regexp(t, `bad: A verification has found differences in .*_kinds" "view branches"`, statustest.Inspect(t, db))
		_, err = a.sink.Rebuild(t.Context(), nil, applier.Options{})
		require.NoError(t, err)
		require.NotContains(t, statustest.Inspect(t, db), "A verification")
	})
}

func TestVerifyCannotJudgeRandomValues(t *testing.T) {
	testrun.Long(t)
	a := newAudited(t, servers.PostgreSQL(t).NewDatabase(t), "\n  - { view: drawn, sql: SELECT random() AS r FROM kinds }")
	a.start()
	require.Contains(t, a.verify(nil)["view drawn"].NotChecked, "another result each time")
}

func TestVerifyTellsWhatTheSourceCanJudge(t *testing.T) {
	testrun.Long(t)
	a := newAudited(t, "sqlite://"+t.TempDir()+"/view.db", `
  - { view: own, materialized: true, sql: 'SELECT id * 2000000000 AS n FROM sales."Account"' } # too large for the source's integer
  - { view: other_meaning, sql: "SELECT count(*) AS n FROM kinds WHERE note = 'none'" }
  - { view: total, materialized: true, sql: 'SELECT sum(balance) AS total FROM sales."Account"' }
`)
	a.start()
	a.target.exec("DROP VIEW other_meaning", "CREATE VIEW other_meaning AS SELECT 1 AS n") // as after a wrong translation
	results := a.verify(nil)
	require.Contains(t, results["view own"].NotChecked, "the source can't run its SELECT")
	require.Contains(t, results["view own"].Note, "what SQLite computes")
	require.ElementsMatch(t, []string{"row n 0 is missing", "row n 1 is not in the result of the SELECT"}, results["view other_meaning"].Wrong)
	require.Contains(t, results["view other_meaning"].Note, "the mirrors are right")

	// A truncate empties the table for older snapshots, too.
	var once sync.Once
	results = a.verify(func(line string) {
		if strings.HasSuffix(line, "reading the source") {
			once.Do(func() { a.source.exec(`TRUNCATE sales."Account"`) })
		}
	})
	require.Empty(t, results["view total"].Wrong)
	require.Empty(t, results["view total"].NotChecked)

	// A migration does not wait for the snapshot.
	index := sync.OnceFunc(func() { a.source.exec(`REINDEX TABLE CONCURRENTLY sales."Account"`) })
	results = a.verify(func(line string) {
		if strings.HasSuffix(line, "reading the source") {
			index()
		}
	})
	require.Empty(t, results["view total"].NotChecked)
}

func TestVerifySaysWhyItHasNoSnapshot(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	a := newAudited(t, "sqlite://"+t.TempDir()+"/view.db", "\n  - { view: notes, sql: SELECT note FROM kinds }")
	fails := func(s *Sink, want string, patience time.Duration, progress func(string)) {
		t.Helper()
		_, err := s.source.(*captureSource).compare(t.Context(), crosscheck.Options{Patience: patience, Progress: progress})
		require.ErrorContains(t, err, want)
	}
	quiet := func(string) {}
	fails(a.sink, "the first copy is not complete", 0, quiet)
	stop := a.start()

	file := "\nsink: %s\nsource: { postgres: %q }\nderived: [{ view: notes, sql: %s }]"
	fails(a.target.sink(fmt.Sprintf(file, a.sink.Name(), a.source.address, "SELECT note FROM kinds LIMIT 1")), "other views than the file", 0, quiet)
	other := servers.PostgreSQL(t).NewDatabase(t)
	fails(a.target.sink(fmt.Sprintf(file, a.sink.Name(), other, "SELECT note FROM kinds")), "give the address of its source", 0, quiet)

	for _, moment := range []string{"", "taking a snapshot of the source"} {
		open, err := a.source.pool.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		var pid int
		require.NoError(t, open.QueryRow("SELECT pg_backend_pid()").Scan(&pid))
		write := func(line string) {
			if line == moment {
				_, err := open.Exec("DELETE FROM kinds")
				assert.NoError(t, err)
			}
		}
		write("")
		fails(a.sink, fmt.Sprintf("stays open on the source (process %d", pid), 300*time.Millisecond, write)
		require.NoError(t, open.Rollback())
	}

	a.source.exec(`SELECT pg_create_physical_replication_slot('taken_' || i) FROM
		generate_series(1, current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots)) AS i`)
	_, err := a.sink.Verify(t.Context(), nil, 0)
	a.source.exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE starts_with(slot_name, 'taken_')")
	require.ErrorContains(t, err, "no free replication slot")

	a.wantRight(a.verify(nil)) // no failure has left the sink held
	stop()
	fails(a.sink, "start waltz sink run", 0, quiet)
}

func TestVerifyIsNotMisledByDateStyle(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	a := newAudited(t, servers.PostgreSQL(t).NewDatabase(t), `
  - { view: parsed, sql: "SELECT ('1.2.' || 2000 + id)::date AS day FROM sales.\"Account\"" }
  - { view: printed, sql: "SELECT born::text AS day, bytes::text AS bytes, (seen - noted::date::timestamp AT TIME ZONE 'UTC')::text AS span FROM kinds" }
  - { view: stored, materialized: true, sql: "SELECT id, born, seen, noted, bytes FROM kinds" }
  - { view: past, materialized: true, sql: SELECT id FROM kinds WHERE seen < CURRENT_TIMESTAMP }
`)
	for _, setting := range []string{"datestyle = German", "intervalstyle = iso_8601", "bytea_output = escape"} {
		alter := "DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET " + setting + "', current_database()); END $$"
		a.source.exec(alter)
		a.target.exec(alter)
	}
	a.start()
	a.wantRight(a.verify(nil))
}

func TestVerifyNoticesANewTimeZoneOfTheSource(t *testing.T) {
	t.Parallel()
	for query, wrong := range map[string]bool{
		"SELECT seen::date AS day, count(*) AS n FROM kinds GROUP BY 1":                      true,
		"SELECT (seen AT TIME ZONE 'UTC')::date AS day, count(*) AS n FROM kinds GROUP BY 1": false,
	} {
		a := newAudited(t, servers.PostgreSQL(t).NewDatabase(t), fmt.Sprintf("\n  - { view: daily, materialized: true, sql: %q }", query))
		const setZone = "DO $$ BEGIN EXECUTE format('ALTER DATABASE %%I SET timezone = ''%s''', current_database()); END $$"
		a.source.exec(fmt.Sprintf(setZone, "UTC"))
		stop := a.start()
		a.source.exec(fmt.Sprintf(setZone, "Europe/Berlin"))

		zone := a.verify(nil)["source time zone"]
		stop()

		require.Contains(t, zone.Note, "from UTC to Europe/Berlin")
		require.Equal(t, wrong, len(zone.Wrong) > 0, zone)
		require.Empty(t, zone.NotChecked)
	}
}
