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
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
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
		"it falls behind":        {[2]waltz.ID{900, 900}, [2]waltz.ID{1, 1}, Warn, "comes no nearer"},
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
		"derived: [ { view: total, materialized: true, sql: SELECT count(*) AS n FROM sale WHERE seen < CURRENT_TIMESTAMP } ]\n"
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, text, db), 0o600))
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	sink, err := sinks.Load(file, sinks.Options{})
	require.NoError(t, err)
	exec := func(statement string) { require.NoError(t, sqldb.Exec(t.Context(), db, statement)) }
	repair := func() {
		view, err := sink.Open(t.Context(), w.client, applier.Options{})
		require.NoError(t, err)
		defer view.Close()
		defer background(t, func(ctx context.Context) { _ = view.Run(ctx) })()
		require.Eventually(t, func() bool { return len(partOf(w.now(), PartViews).Findings) == 0 }, patience, often)
	}
	repair()
	require.Contains(t, fmt.Sprint(w.now().Risks), "edition 1")

	exec(`UPDATE waltz_heartbeats SET state = '{"failures":[{"job":"fill","error":"disk full"}]}'`)
	w.await(PartViews, Warn, "disk full")
	exec("UPDATE waltz_heartbeats SET beat_at = beat_at - 60000")
	w.await(PartViews, Bad, "has not reported for")
	repair()

	exec("DROP VIEW total")
	w.await(PartViews, Bad, "Readers can't read total")
	repair()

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
	require.Equal(t, Note, level(heartbeat.State{}, time.Minute), "rolled back")
}

func checkCapturerHeartbeat(t *testing.T, address string) {
	source, err := pgsource.New(address, "shop")
	require.NoError(t, err)
	require.NoError(t, source.With(t.Context(), func(capturer *pgsource.Conn) error {
		const problem = `count(*) /* $2 */ 'é' `
		_, _, err := capturer.Beat(t.Context(), pgsource.Heartbeat{Release: "1", Problem: strings.Repeat(problem, 100)})
		require.NoError(t, err)
		return source.With(t.Context(), func(conn *pgsource.Conn) error {
			beats, err := conn.Heartbeats(t.Context())
			require.Len(t, beats, 1)
			require.Contains(t, beats[0].Problem, problem)
			return err
		})
	}))
}
