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
