package serve_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/waltz"
)

// marks is a view whose partitions apply the log.
type marks []waltz.ID

func (m marks) Status() (all []applier.PartitionStatus) {
	for p, mark := range m {
		all = append(all, applier.PartitionStatus{Partition: waltz.Partition(p), State: applier.StateApplying, HighWaterMark: mark})
	}
	return all
}

// A view is being rebuilt if it lacks transactions that the log had when the service started,
// or that the view has already shown.
func TestNotReadyWhileTheViewIsRebuilt(t *testing.T) {
	var r serve.Readiness
	check := func(view marks, ends ...waltz.ID) error {
		r.View = view
		return r.CheckView(ends)
	}

	require.NoError(t, check(marks{waltz.None, waltz.None}), "the log has not answered yet")
	require.EqualError(t, check(marks{3, waltz.None}, 9, waltz.None), "partition 0 of the view is being rebuilt: it shows 4 of 10 transactions")
	require.NoError(t, check(marks{9, waltz.None}, 500, 500), "others write on")
	require.NoError(t, check(marks{100, 7}, 500, 500))
	require.Error(t, check(marks{99, 7}), "the database stepped back")
	require.NoError(t, check(marks{100, 7}))
}

// Nobody would append the missing transactions, because an instance that is not ready gets no requests.
func TestReadyAgainAfterTheLogHasLostItsTail(t *testing.T) {
	r := serve.Readiness{View: marks{3}}

	require.Error(t, r.CheckView([]waltz.ID{9}))
	require.NoError(t, r.CheckView([]waltz.ID{3}))
}

// waiting is a view that has caught up, and then met a kind that it does not know.
type waiting struct{}

func (waiting) Status() []applier.PartitionStatus {
	return []applier.PartitionStatus{{State: applier.StateWaiting, Fault: applier.Fault{Text: "it waits for the kind fee"}}}
}

func TestNotReadyWhileTheViewWaitsOrTheInstanceDrains(t *testing.T) {
	r := serve.Readiness{View: waiting{}}
	require.EqualError(t, r.CheckView(nil), "it waits for the kind fee")
	require.EqualError(t, r.CheckView([]waltz.ID{9}), "it waits for the kind fee", "it is behind, but not being rebuilt")

	r.Drain()
	require.EqualError(t, r.Check(t.Context()), "this instance is shutting down")
}
