package sim

import (
	"context"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// schedules returns how many schedules TestSchedules runs. If a bug is planted, that is how
// many it may survive.
func schedules() uint64 {
	if os.Getenv("WALTZ_MUTANT") != "" {
		return 500_000
	}
	return testrun.Size[uint64](400, 3_000, 1_000_000)
}

// TestSchedules checks P1 to P7, P10 and I1 to I6 in many schedules. If a seed fails, the test
// prints its shortest form. To see the whole schedule, use go run ./scripts/sim -from
// SEED -v.
func TestSchedules(t *testing.T) {
	failed, done := Search(context.Background(), 0, schedules(), runtime.GOMAXPROCS(0), nil)
	if failed != nil {
		require.NoError(t, failed.Err, failed.Transcript())
	}
	require.GreaterOrEqual(t, done.Messages, done.Schedules*messagesMin)
	require.GreaterOrEqual(t, done.Faults, done.Schedules*faultsMin)
	require.Less(t, done.Closed, done.Schedules/20, "most schedules make progress in the end")
	require.Greater(t, done.Learners.Joined, done.Schedules/2, "newcomers become members")
	require.Greater(t, done.Learners.Behind, done.Schedules/5, "some while they are behind")
	require.Greater(t, done.Learners.Disturbed, done.Schedules/10, "newcomers crash, or lose their disks")
	require.Greater(t, done.Learners.Abandoned, done.Schedules/20, "changes are given up")
	require.Greater(t, done.Forced, done.Schedules/50, "majorities are given up")
	require.Greater(t, done.Flows.Behind, done.Schedules, "replicas fall behind")
	require.Greater(t, done.Flows.Read, done.Schedules/4, "what they lack is read from others")
	require.Greater(t, done.Flows.Refused, done.Schedules, "storages have no room for a while")
	require.Greater(t, done.Flows.Silent, done.Schedules/10, "replicas don't answer")
	require.Greater(t, done.Flows.Stalled, done.Schedules/50, "full disks keep majorities from taking appends")
	require.Greater(t, done.Trims.Dropped, done.Schedules/2, "replicas are trimmed")
	require.Greater(t, done.Trims.Skipped, done.Schedules/5, "some continue at the start")
	require.Greater(t, done.Trims.Behind, done.Schedules/100, "also in the session that they have installed")
	require.Greater(t, done.Owners.Assigned, done.Schedules, "partitions are assigned")
	require.Greater(t, done.Owners.Rivals, done.Schedules/5, "two servers act as the controller")
	require.Greater(t, done.Owners.HandedOver, done.Schedules/10, "partitions are handed over")
	require.Greater(t, done.Owners.Taken, done.Schedules/50, "last owners don't answer")
	require.Greater(t, done.Owners.Orphaned, done.Schedules/200, "controllers die halfway")
	require.Greater(t, done.Chains.Committed, done.Schedules/2, "attempts rest on others")
	require.Greater(t, done.Chains.InFlight, done.Schedules/5, "also on those in flight")
	require.Greater(t, done.Chains.TooEarly, done.Schedules/5, "they overtake them")
	require.Greater(t, done.Chains.Doomed, done.Schedules/5, "they are refused with them")
	require.Greater(t, done.Chains.Outdated, done.Schedules/5, "servers don't know chains")
}

// A seed determines the whole schedule. It runs in the same way every time, from the seed
// or from its list of actions.
func TestSeedsReplay(t *testing.T) {
	for seed := range uint64(50) {
		first, again := Run(seed), Run(seed)
		require.Equal(t, first.Hash, again.Hash, "seed %d", seed)
		listed, lines := replay(first.setup, first.actions, true)
		require.Equal(t, first.Hash, listed.Hash, "seed %d from its actions, in words", seed)
		require.Equal(t, first.Messages, listed.Messages)
		require.NotEmpty(t, lines)
		require.GreaterOrEqual(t, first.Messages, messagesMin, "seed %d", seed)
		require.GreaterOrEqual(t, first.Faults, faultsMin, "seed %d", seed)
	}
}

// Every action has a meaning in every state, so every part of a schedule is a schedule.
func TestAnySublistIsASchedule(t *testing.T) {
	for seed := range uint64(50) {
		r := Run(seed)
		for _, part := range [][]action{nil, r.actions[:len(r.actions)/2], r.actions[len(r.actions)/2:]} {
			some, _ := replay(r.setup, part, false)
			require.NoError(t, some.Err, "seed %d", seed)
		}
	}
}
