package health

import (
	"cmp"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
)

func TestInstancesOnSQLite(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	checkInstances(t, db, sqlite.At(db))
}

func TestAVersionThatWasRolledBackCanBeDropped(t *testing.T) {
	var v View
	v.Name = "shop"
	v.Version = 2
	v.ofService(1, false, "--db DB")
	v.addStill("It lacks 1 transaction", 0)
	require.Equal(t, "waltz service drop shop --version 2 --db DB", v.Findings[0].Command)
}

func checkInstances(t *testing.T, db string, at service.Database) {
	w := newWorld(t, embedded.Options{}, Source{DB: db})
	s := w.openShop(service.Options{Database: at, Fence: 1}, new(atomic.Bool), time.Hour)
	s.order(t, 1)
	risks := fmt.Sprint(w.await(PartServices, OK, "1 instance").Risks)
	require.Contains(t, risks, "Only one instance")
	s.stop()
	w.await(PartServices, Bad, "No instance can decide")

	fenced := w.openShop(service.Options{Database: at}, new(atomic.Bool), time.Hour)
	w.await(PartServices, Bad, "\nwaltz service fence shop --to 0 --db")
	fenced.stop()

	require.NoError(t, sqldb.Exec(t.Context(), db, "DELETE FROM waltz_heartbeats"))
	w.await(PartServices, Absent, "No instance has reported")
}

func TestVerdictsOnInstances(t *testing.T) {
	t.Parallel()
	type state = heartbeat.State
	type beats = []heartbeat.Beat
	beat := func(age time.Duration, s state) heartbeat.Beat {
		s.Release = cmp.Or(s.Release, peer.Oldest)
		return heartbeat.Beat{Instance: "new", Age: age, State: s}
	}
	filling := beat(0, state{Starting: true, Waiting: "filling"})
	failing := beat(0, state{Failures: []retry.Failure{{Job: "fill"}}})
	stopped := beat(time.Hour, state{Stopped: true})
	crashed := beat(time.Hour, state{})
	const long = 2 * time.Hour
	for _, c := range []struct {
		name    string
		beats   beats
		writer  string
		written time.Duration
		logID   string
		level   Level
		text    string
	}{
		{"rolling deploy", beats{filling, beat(0, state{}), stopped}, "new", 0, "", OK, "filling"},
		{"stop", beats{stopped}, "new", long, "", Bad, "was stopped"},
		{"only a fill", beats{filling, stopped}, "new", 0, "", Bad, "filling"},
		{"crash", beats{crashed}, "new", time.Hour, "", Bad, "crashed"},
		{"revoked grant", beats{crashed}, "new", 0, "", Warn, "privileges"},
		{"another log", beats{beat(0, state{Log: "a"})}, "new", 0, "b", Bad, "another log"},
		{"fenced beside admitted", beats{beat(0, state{Waiting: "fenced", Admit: []string{"--to"}}), filling}, "new", 0, "", Bad, "filling"},
		{"burst", beats{beat(0, state{BehindMS: 5000})}, "new", 0, "", OK, "/readyz"},
		{"overload", beats{beat(0, state{BehindMS: 60_000})}, "new", 0, "", Warn, "/readyz"},
		{"retries", beats{failing, failing}, "new", 0, "", Warn, "can't fill"},
		{"old release", beats{beat(0, state{}), beat(0, state{Release: "v0.8.0"})}, "new", 0, "", Bad, "upgrade it to v0.9.0 first"},
	} {
		f := fleet{name: "shop", logID: c.logID}
		f.Beats = c.beats
		f.Writes = []viewstate.Write{{Instance: c.writer, Age: c.written}}
		p := servicesPart([]sourceResult{{inspection: result[*Inspection]{value: &Inspection{fleets: []fleet{f}}}}}, nil)
		require.Equal(t, c.level, p.Level, c.name)
		require.Len(t, p.Findings, 1, c.name)
		require.Contains(t, p.Findings[0].Text, c.text, c.name)
	}
}
