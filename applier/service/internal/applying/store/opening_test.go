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

func TestASnapshotBeginsWhileTheLogIsAsked(t *testing.T) {
	const trip = 10 * time.Millisecond
	for name, c := range map[string]struct {
		mark, known waltz.ID
		logTakes    time.Duration
		want        []time.Duration // when each snapshot is accepted or discarded
	}{
		"current tables":    {end, end, trip, []time.Duration{trip}},
		"an unknown commit": {end - 1, end - 1, trip, []time.Duration{trip, 2 * trip}},
		"a known commit":    {end - 1, end, trip, []time.Duration{2 * trip}},
		"a slow log":        {end, end, time.Minute, []time.Duration{trip + earlyWait, time.Minute + trip}},
	} {
		synctest.Test(t, func(t *testing.T) {
			tables := &lagging{status: applier.PartitionStatus{HighWaterMark: c.mark, LogMark: c.known}}
			s := &Store{Applier: tables, Dialect: sqldialect.PostgreSQL, set: []waltz.Partition{0}}
			ends := func(context.Context) ([]waltz.ID, error) {
				time.Sleep(c.logTakes)
				return []waltz.ID{end}, nil
			}
			o := &opening[any]{reading: &reading{Reading: Reading{Ends: ends}, store: s}, announce: tables.announce}

			began := time.Now()
			var judged []time.Duration
			err := o.Open(t.Context(), func(checks *sqltable.Batch) error {
				defer func() { judged = append(judged, time.Since(began)) }()
				time.Sleep(trip)
				require.NoError(t, checks.Send(func([]*sqltable.Query) error { return nil }))
				return o.AcceptBatch(t.Context(), checks)
			})

			require.NoError(t, err, name)
			require.Equal(t, c.want, judged, name)
		})
	}
}
