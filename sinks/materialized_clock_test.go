package sinks

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
)

const holdsFile = `sink: box-office
target: sqlite:///nowhere.db
clock: 1s
source: { record: { id: int64, until: timestamp } }
views:
  - { table: holds, key: { id: d.id }, set: { until: d.until } }
derived:
  - view: held
    materialized: true
    sql: SELECT count(*) AS holds FROM holds WHERE %s
  - view: held_at
    sql: SELECT holds, c.now FROM held, box_office_clock AS c
tests:
  - name: the present time is that of the last transaction
    given:
      - { time: "2001-01-01T10:00:00Z", data: { id: 1, until: "2001-01-01T10:05:00Z" } }
      - { time: "2001-01-01T10:06:00Z", data: { id: 2, until: "2001-01-01T10:11:00Z" } }
    expect: { held: [{ holds: 1 }] }
`

func holdsOn(r report) *Sink {
	condition := "until > CURRENT_TIMESTAMP"
	if r.on("sqlite") {
		condition = "unixepoch(until) > unixepoch('now')"
	}
	sink, err := Parse("holds.yaml", fmt.Appendf(nil, holdsFile, condition), Options{DB: r.db})
	require.NoError(r, err)
	return sink
}

// A row leaves a view although the log is idle, and readers see the time at which it is right.
func TestTheClockAdvancesOnAnIdleLog(t *testing.T) {
	onAnyReport(t, func(r report) {
		sink := holdsOn(r)
		log := memlog.New("holds", 1)
		v, err := sink.OpenLog(r.Context(), log, applier.Options{})
		require.NoError(r, err)
		ended := make(chan error, 1)
		go func() { ended <- v.Run(r.Context()) }()
		r.Cleanup(func() {
			require.NoError(r, <-ended)
			require.NoError(r, v.Close())
		})
		soon := time.Now().Add(time.Second)
		last := log.Append(0, jsonTransaction(stockRow{"id": 1, "until": soon}), jsonTransaction(stockRow{"id": 2, "until": soon.Add(time.Hour)}))
		require.NoError(r, v.WaitFor(r.Context(), 0, last))
		stockLog{report: r}.soon("1", "SELECT holds FROM held_at")
		versions, err := sink.Versions(r.Context())
		require.NoError(r, err)
		require.WithinRange(r, versions[0].Clock, soon.Truncate(time.Second), time.Now())
	})
}

func TestTheClockOfTests(t *testing.T) {
	results, err := holdsOn(report{T: t, db: "sqlite:///nowhere.db"}).Test(t.Context(), TestOptions{})
	require.NoError(t, err)
	require.Empty(t, results[0].Failure)
}
