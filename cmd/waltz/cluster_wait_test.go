package main

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// waiting is an operator that never finishes a rebalance.
type waiting struct {
	admin.Operator
	states []admin.PartitionState // what each call of Status returns; the last one is repeated
}

func (w *waiting) Rebalance(context.Context, admin.Rebalance) (admin.Plan, error) {
	return admin.Plan{UnderWay: 1}, nil
}

func (w *waiting) Status(context.Context, []txn.Partition) (admin.Status, error) {
	s := admin.Status{States: w.states[:1]}
	w.states = w.states[min(1, len(w.states)-1):]
	return s, nil
}

var moveToS2 = admin.Change{Partition: 3, From: []string{"s1"}, To: []string{"s1", "s2"}}

// A command that waits for a change fails if a replica stops the change for good.
func TestWaitingEnds(t *testing.T) { synctest.Test(t, waitingEnds) }

func waitingEnds(t *testing.T) {
	kept := admin.Replica{Storage: "s1", Role: admin.RoleMember}
	target := []string{"s1", "s2"}
	copied := admin.PartitionState{Partition: 3, Target: target, Replicas: []admin.Replica{kept, {Storage: "s2", Role: admin.RoleNewcomer, Problem: "is down"}}}
	unfit := admin.PartitionState{Partition: 3, Target: target, Replicas: []admin.Replica{kept, {Storage: "s2", Role: admin.RoleNewcomer, Unfit: true, Problem: "reset it"}}}
	arrived := admin.PartitionState{Partition: 3, Target: target, Replicas: []admin.Replica{kept, {Storage: "s2", Role: admin.RoleMember}}}
	const want = "partition 3 can't have a replica on storage s2: reset it"
	ctx := t.Context()
	require.EqualError(t, goOn(ctx, &waiting{states: []admin.PartitionState{unfit}}, admin.Rebalance{}, admin.Plan{}, "--server a:1"), want)
	require.EqualError(t, arrive(ctx, &waiting{states: []admin.PartitionState{copied, unfit}}, moveToS2, "--server a:1"), want)
	require.NoError(t, arrive(ctx, &waiting{states: []admin.PartitionState{copied, arrived}}, moveToS2, "--server a:1"))
	late, cancel := context.WithCancel(ctx)
	cancel()
	const waits = "waits for storage s2 (is down); to give that up: waltz cluster move --server a:1 --partition 3 --to s1"
	err := arrive(late, &waiting{states: []admin.PartitionState{copied}}, moveToS2, "--server a:1")
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, waits)
	soon, cancel := context.WithTimeout(ctx, rebalancePoll*(stuckPolls+2))
	defer cancel()
	err = goOn(soon, &waiting{states: []admin.PartitionState{copied}}, admin.Rebalance{}, admin.Plan{}, "--server a:1")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "1 partition changing")
	require.ErrorContains(t, err, "partition 3 "+waits)
}

// If time runs out during a call, the error still says that the change goes on.
func TestTimeRunsOutDuringACall(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer()
	adminrpc.Register(s, &waiting{})
	go func() { _ = s.Serve(l) }()
	defer s.Stop()
	err = operateServer(testrun.Overdue(t), l.Addr().String(), nil, "", func(ctx context.Context, o admin.Operator) error {
		return arrive(ctx, o, moveToS2, "--server a:1")
	})
	require.ErrorContains(t, err, "the change of partition 3 is not complete")
}

// hanging is an operator whose metadata stops answering. Like a server, it gives up a moment before its caller.
type hanging struct {
	admin.Operator
	answers []admin.PartitionState // of the first calls of Status
}

func (h *hanging) Rebalance(ctx context.Context, _ admin.Rebalance) (admin.Plan, error) {
	return admin.Plan{}, hang(ctx)
}

func (h *hanging) Status(ctx context.Context, _ []txn.Partition) (admin.Status, error) {
	if len(h.answers) == 0 {
		return admin.Status{}, hang(ctx)
	}
	s := admin.Status{States: h.answers[:1]}
	h.answers = h.answers[1:]
	return s, nil
}

func hang(ctx context.Context) error {
	ctx, cancel := admin.EndEarly(ctx)
	defer cancel()
	<-ctx.Done()
	return context.Cause(ctx)
}

func TestATimeoutDuringAReadOfTheMetadataSaysWhatComesNext(t *testing.T) {
	const giveUp = "to give that up: waltz cluster move --server a:1 --partition 3 --to s1"
	copying := []admin.PartitionState{{
		Partition: 3, Target: moveToS2.To, Leader: &admin.Leader{Server: "a", Open: true},
		Replicas: []admin.Replica{{Storage: "s1", Role: admin.RoleMember}, {Storage: "s2", Role: admin.RoleNewcomer}},
	}}
	move := func(ctx context.Context, o admin.Operator) error { return arrive(ctx, o, moveToS2, "--server a:1") }
	rebalance := func(ctx context.Context, o admin.Operator) error {
		return goOn(ctx, o, admin.Rebalance{}, admin.Plan{UnderWay: 2}, "--server a:1")
	}
	prefer := func(ctx context.Context, o admin.Operator) error {
		_, err := (&clusterPreferFlags{to: "b", wait: true}).await(ctx, o, nil)
		return err
	}

	for _, c := range []struct {
		wait    func(context.Context, admin.Operator) error
		answers []admin.PartitionState
		want    string
	}{
		{move, nil, giveUp},
		{move, copying, "waits for storage s2 (it lacks 0 transactions); " + giveUp},
		{rebalance, nil, "2 partitions changing and 0 changes left to do; to go on, run the command again"},
		{prefer, nil, "the preference is stored"},
		{prefer, copying, "partition 3 is still on server a; it moves by itself"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()

			err := c.wait(ctx, &hanging{answers: c.answers})

			assert.ErrorIs(t, err, context.DeadlineExceeded)
			assert.ErrorContains(t, err, c.want)
		})
	}
}
