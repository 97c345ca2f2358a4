package health

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/ops/sinkstate"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// Each case has two partitions whose logs grow. A transaction is a second old for each one that follows it.
func TestProgress(t *testing.T) {
	for name, c := range map[string]struct {
		behind, speed [2]waltz.ID
		level         Level
		text          string
	}{
		"one partition is stuck": {[2]waltz.ID{1, 20}, [2]waltz.ID{2, 0}, Bad, "applies nothing in partition 1"},
		"it catches up":          {[2]waltz.ID{900, 900}, [2]waltz.ID{9, 9}, Note, "is catching up"},
		"partitions take turns":  {[2]waltz.ID{900, 900}, [2]waltz.ID{9, 0}, Note, "is catching up"},
		"it falls behind":        {[2]waltz.ID{900, 900}, [2]waltz.ID{1, 1}, Warn, "lag is not shrinking"},
	} {
		now := time.Now()
		in := &inspector{o: &Options{now: func() time.Time { return now }}, history: new(history)}
		var v *View
		for second := range waltz.ID(7) {
			v = &View{Role: Active, rows: make([]driver.Row, 2)}
			var ends []*waltz.ID
			for p := range waltz.Partition(2) {
				v.rows[p].Partition = p
				v.rows[p].HighWaterMark = second * c.speed[p]
				ends = append(ends, new(c.behind[p]+2*second))
			}
			v.measure(ends)
			in.judgeProgress(t.Context(), v, func(_ context.Context, all []Lagging) (longest time.Duration, _ error) {
				for _, l := range all {
					longest = max(longest, time.Duration(l.Behind)*time.Second)
				}
				return longest, nil
			})
			now = now.Add(time.Second)
		}
		require.Len(t, v.Findings, 1, name)
		require.Equal(t, c.level, v.Findings[0].Level, name)
		require.Contains(t, v.Findings[0].Text, c.text, name)
	}
}

func TestAnIdleSinkNeedsEvidence(t *testing.T) {
	t.Parallel()
	checkEvidence(t, "sqlite://"+filepath.Join(t.TempDir(), "sales.db"))
}

func checkEvidence(t *testing.T, db string) {
	file := filepath.Join(t.TempDir(), "sales.yaml")
	const text = "sink: sales\ntarget: %q\nsource: { record: { n: int64, seen: timestamp } }\nviews: [ { table: sale, key: { seen: d.seen }, count: times } ]\n" +
		"derived: [ { view: total, materialized: true, sql: SELECT count(*) AS n FROM sale WHERE seen < CURRENT_TIMESTAMP, accept: [SINK063] } ]\n"
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, text, db), 0o600))
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	sink, err := sinks.Load(file, sinks.Options{})
	require.NoError(t, err)
	exec := func(statement string) { require.NoError(t, sqldb.Exec(t.Context(), db, statement)) }
	started := func() bool { // the status ignores a process that has ended during its start
		var beats []heartbeat.Beat
		err := viewdb.With(db, func(db viewdb.DB) (err error) {
			beats, err = heartbeat.Read(t.Context(), sqltable.Standard(db.Pool), db.Dialect, heartbeat.Subject{Kind: heartbeat.Sink, Name: "sales", Version: 1})
			return err
		})
		return err == nil && len(beats) > 0 && beats[0].Alive() && !beats[0].Starting
	}
	repair := func() {
		defer background(t, func(ctx context.Context) { _ = sink.Run(ctx, applier.FromClient(w.client), applier.Options{}, nil) })()
		poll.Eventually(t, func() bool { return started() && len(partOf(w.now(), PartViews).Findings) == 0 }, patience, often)
	}
	_, err = sink.Build(t.Context(), w.client, sinks.BuildOptions{})
	require.NoError(t, err)
	if !strings.HasPrefix(db, "sqlite:") {
		exec(`SELECT 1 / count(*) FROM waltz_heartbeats WHERE state LIKE '%"filling":true%'`) // it fails without a row
	}
	repair()
	require.Contains(t, fmt.Sprint(w.now().Risks), "No process is known")

	exec(`UPDATE waltz_heartbeats SET state = '{"release":"v0.9.0","failures":[{"job":"fill","error":"disk full"}]}'`)
	w.await(PartViews, Warn, "disk full")
	exec("UPDATE waltz_heartbeats SET beat_at = beat_at - 60000")
	w.await(PartViews, Bad, "has not reported for")
	repair()

	exec("DROP VIEW total")
	w.await(PartViews, Bad, "Readers can't read total")
	repair()

	if strings.HasPrefix(db, "mysql:") {
		exec("CREATE OR REPLACE VIEW total AS SELECT 1 AS n")
		w.await(PartViews, Bad, "has left a stand-in")
		repair()
	}

	require.NoError(t, viewdb.With(db, func(db viewdb.DB) error {
		store := upkeep.Store{Dialect: db.Dialect, Prefix: viewstate.SinkPrefix(viewstate.View{Name: "sales", Version: 1})}
		plan, err := store.Load(t.Context(), sqltable.Standard(db.Pool))
		require.NoError(t, err)
		return store.SetClock(t.Context(), sqltable.Standard(db.Pool), plan.Clock(), time.Now().AddDate(0, 0, -3))
	}))
	w.await(PartViews, Warn, "is 3 days behind")
	repair()
}

func TestASinkWithoutAProcess(t *testing.T) {
	level := func(state heartbeat.State, written time.Duration) Level {
		var v View
		v.addEnded([]heartbeat.Beat{{Instance: "a", Age: time.Hour, State: state}}, []viewstate.Write{{Age: written}})
		return v.Findings[0].Level
	}
	require.Equal(t, Bad, level(heartbeat.State{}, time.Hour), "killed")
	require.Equal(t, Bad, level(heartbeat.State{Stopped: true, Error: "x"}, time.Hour), "failed")
	require.Equal(t, Note, level(heartbeat.State{Stopped: true}, time.Hour), "ended on purpose")
	require.Equal(t, Note, level(heartbeat.State{Starting: true, Filling: true}, time.Hour), "a build was killed")
	require.Equal(t, Note, level(heartbeat.State{}, time.Minute), "rolled back")
}

func TestANewCopyIsWellWhileItAdvances(t *testing.T) {
	now := time.Now()
	in := &inspector{o: &Options{now: func() time.Time { return now }}, history: new(history)}
	level := func(version, rows int) Level {
		now = now.Add(15 * time.Second)
		in.recopy = &sinkstate.Capture{NewVersion: version, Rows: int64(rows)}
		v := &View{Role: Active, selfJudged: true}
		in.judgeLag(t.Context(), v)
		return v.Findings[0].Level
	}
	require.Equal(t, []Level{Warn, Note, Note, Warn, Warn}, []Level{level(2, 1), level(2, 5), level(2, 5), level(2, 5), level(3, 9)})
}

func checkCapturerHeartbeat(t *testing.T, address string) {
	require.NoError(t, sqldb.Exec(t.Context(), address, "CREATE USER beater CONNECTION LIMIT 5 PASSWORD '"+dbtest.Password+"'"))
	source, err := pgsource.New(strings.Replace(address, "//"+dbtest.User, "//beater", 1), "shop")
	require.NoError(t, err)
	connect := func() *pgsource.Conn {
		conn, err := source.Connect(t.Context())
		require.NoError(t, err)
		t.Cleanup(func() { pgsource.HangUp(t.Context(), conn.PgConn()) })
		return conn
	}
	capturer, reader := connect(), connect()
	const problem = `count(*) /* $2 */ 'é' `
	for shift := range 40 { // the source cuts it off at each place
		_, _, err := capturer.Beat(t.Context(), pgsource.Heartbeat{Release: strings.Repeat("1", shift), Problem: strings.Repeat(problem, 100)})
		require.NoError(t, err)
		beats, err := reader.Heartbeats(t.Context())
		require.NoError(t, err)
		require.Len(t, beats, 1)
		require.Contains(t, beats[0].Problem, problem)
	}
	_, _, err = connect().Beat(t.Context(), pgsource.Heartbeat{})
	require.ErrorIs(t, err, pgsource.ErrCrowded)
}
