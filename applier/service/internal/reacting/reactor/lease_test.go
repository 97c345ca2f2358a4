package reactor

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// distant is a host that needs a whole lease for each commit.
type distant struct{ Host }

func (d distant) Commit(ctx context.Context, p waltz.Partition, key string, r *reaction.Record) (waltz.ID, bool, error) {
	_ = retry.Sleep(ctx, shortLease)
	return d.Host.Commit(ctx, p, key, r)
}

func TestTasksRunAlthoughEveryClaimIsSlow(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1).Client()
	newInstance(t, log, nil, func(o *Options) {
		o.Lease = shortLease
		o.Host = distant{o.Host}
	}).start()
	cause(t, log)
	awaitRecords(t, log, reaction.Done, 1)
}

func TestStandbyGoesByTheLeaseOfTheOwner(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1).Client()
	dying := newInstance(t, log, nil, func(o *Options) { o.Lease = shortLease }).start()
	cause(t, log)
	awaitRecords(t, log, reaction.Done, 1)
	dying.kill()

	// The standby's own lease is an hour.
	newInstance(t, log, nil, nil).start()
	cause(t, log)
	awaitRecords(t, log, reaction.Done, 2)

	hasty := newInstance(t, log, nil, func(o *Options) { o.Lease = shortLease }).partitions[0].lanes[0]
	claims := records(t, log, reaction.Claimed)
	hasty.begin(*claims[len(claims)-1].Claim)
	now := time.Now()
	_, step := hasty.planStandby(&standing{now: now, quiet: time.Minute, due: true, first: &task{seen: now.Add(-time.Minute)}})
	require.Nil(t, step, "the owner has an hour")
}
