package reactor

import (
	"context"
	"testing"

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
