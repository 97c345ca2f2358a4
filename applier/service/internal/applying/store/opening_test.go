package store

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// lagging is a database of one partition, which catches up as soon as somebody waits for it.
type lagging struct {
	Applier
	status applier.PartitionStatus
}

func (l *lagging) Status() []applier.PartitionStatus { return []applier.PartitionStatus{l.status} }

func (l *lagging) WaitFor(_ context.Context, _ waltz.Partition, id waltz.ID) error {
	l.status.HighWaterMark = id
	return nil
}

func (l *lagging) announce(context.Context) (lookup.Observer, error) {
	states := []txcontext.State{{Mark: l.status.HighWaterMark}}
	return func([]viewstate.State) ([]txcontext.State, error) { return states, nil }, nil
}

// trip is the time of a round trip to the database.
const trip = 10 * time.Millisecond

func storeAt(mark, known waltz.ID) *Store {
	tables := &lagging{status: applier.PartitionStatus{HighWaterMark: mark, LogMark: known}}
	return &Store{Applier: tables, Dialect: sqldialect.PostgreSQL, set: []waltz.Partition{0}}
}

// timeSnapshots returns when each snapshot of a reading is accepted or discarded.
func timeSnapshots(t *testing.T, s *Store, want Reading, logTakes time.Duration) (judged []time.Duration) {
	want.Ends = func(context.Context) ([]waltz.ID, error) {
		time.Sleep(logTakes)
		return []waltz.ID{end}, nil
	}
	o := &opening{reading: &reading{Reading: want, store: s}, announce: s.Applier.(*lagging).announce}

	began := time.Now()
	err := o.Open(t.Context(), func(checks *sqltable.Batch) error {
		defer func() { judged = append(judged, time.Since(began)) }()
		time.Sleep(trip)
		require.NoError(t, checks.Send(func([]*sqltable.Query) error { return nil }))
		return o.AcceptBatch(t.Context(), checks)
	})
	require.NoError(t, err)
	return judged
}

func TestASnapshotBeginsWhileTheLogIsAsked(t *testing.T) {
	for name, c := range map[string]struct {
		mark, known waltz.ID
		stale       bool
		logTakes    time.Duration
		want        []time.Duration
	}{
		"current tables":    {end, end, false, trip, []time.Duration{trip}},
		"an unknown commit": {end - 1, end - 1, false, trip, []time.Duration{trip, 2 * trip}},
		"a known commit":    {end - 1, end, false, trip, []time.Duration{2 * trip}},
		"a slow log":        {end, end, false, time.Minute, []time.Duration{trip + earlyWait, time.Minute + trip}},
		"a stale read":      {end, end, true, trip, []time.Duration{2 * trip}},
	} {
		synctest.Test(t, func(t *testing.T) {
			require.Equal(t, c.want, timeSnapshots(t, storeAt(c.mark, c.known), Reading{Stale: c.stale}, c.logTakes), name)
		})
	}
}

func TestASlowLogDoesNotCostEachReadASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storeAt(end, end)
		require.Len(t, timeSnapshots(t, s, Reading{}, time.Second), 2)
		require.Len(t, timeSnapshots(t, s, Reading{}, time.Second), 1)

		time.Sleep(earlyPause)
		require.Equal(t, []time.Duration{trip}, timeSnapshots(t, s, Reading{}, trip))
	})
}
