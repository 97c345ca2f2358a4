package reactor

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// lagging is a host whose snapshots come from a replica, which moves only when somebody insists.
type lagging struct {
	Host
	replica *instance
}

func (l lagging) Confirm(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	return l.replica.WaitFor(ctx, p, id)
}

func (l lagging) Index(ctx context.Context, read func(context.Context, *reaction.Index) error) error {
	x, err := reaction.OpenIndex(ctx, sqltable.Standard(l.replica.db), sqldialect.SQLite, l.replica.Service)
	if err != nil {
		return err
	}
	return read(ctx, x)
}

func TestOlderSnapshotRepeatsNoTask(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	first := newInstance(t, log, nil, func(o *Options) { o.Lease = shortLease }).start()
	cause(t, log)
	awaitRecords(t, log, reaction.Done, 1)
	first.kill()

	replica := newInstance(t, log, nil, nil)
	next := newInstance(t, log, nil, func(o *Options) {
		o.Lease = shortLease
		o.Host = lagging{o.Host, replica}
	}).start()
	cause(t, log)
	awaitRecords(t, log, reaction.Done, 2)
	require.EqualValues(t, 1, next.calls.Load())
}
