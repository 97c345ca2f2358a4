package cluster_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// lateStore is a metadata store that calls happen before the first change of a
// partition's state.
type lateStore struct {
	metadata.Store
	once   sync.Once
	happen func()
}

func (s *lateStore) Set(ctx context.Context, key string, value []byte, version metadata.Version) (metadata.Version, error) {
	if key == metadata.PartitionKey(0) {
		s.once.Do(s.happen)
	}
	return s.Store.Set(ctx, key, value, version)
}

// A session opens after a forced recovery has asked the storages. Then their answers are
// too old, and the recovery must ask them again.
func TestForcedRecoveryAsksAgain(t *testing.T) {
	c, m := start(t, cluster.Options{})
	o := c.Operate()
	for _, s := range c.Storages[1:] {
		s.Kill()
	}
	require.Eventually(t, func() bool { l, ok := c.Front().Leader(0); return ok && !l.Open }, patience, time.Millisecond)
	late := &lateStore{Store: c.Meta, happen: func() {
		for _, s := range c.Storages[1:] {
			s.Start()
		}
		c.Whole(patience)
		m.Progress(20, patience)
	}}
	blind := &admin.Cluster{Metadata: late, Storages: o.Storages}
	_, err := blind.ForceRecover(t.Context(), 0, admin.Recover{Accept: true})
	require.ErrorIs(t, err, admin.ErrRefused)
	require.ErrorContains(t, err, "a majority of the members of partition 0 answers")
	require.Empty(t, c.M(0).Recoveries)
	m.Judge(patience)
}

// The replica that is kept has promised the recovery's session before M names it. So nothing that
// an older session has sent can change it.
func TestKeptReplicaPromises(t *testing.T) {
	c, m := start(t, cluster.Options{})
	o := c.Operate()
	m.Halt()
	c.Whole(patience)
	c.Front().Stop(t.Context()) // so that no session opens afterwards
	for _, s := range c.Storages[1:] {
		s.Kill()
	}
	alone := &admin.Cluster{Metadata: c.Meta, Storages: o.Storages}
	report, err := alone.ForceRecover(t.Context(), 0, admin.Recover{Accept: true})
	require.NoError(t, err)
	require.Equal(t, c.M(0).Session, report.Recovery.Session)
	st, err := alone.Status(t.Context(), []txn.Partition{0})
	require.NoError(t, err)
	require.Equal(t, "s1", st.States[0].Replicas[0].Storage)
	require.Equal(t, report.Recovery.Session, st.States[0].Replicas[0].Promised)
	require.Less(t, st.States[0].Replicas[0].Installed, report.Recovery.Session)
}

// Storages that hang or can't be reached don't count as lost. A storage is lost if its
// machine says that it does not run.
func TestSilenceIsNoLoss(t *testing.T) {
	c, m := start(t, cluster.Options{})
	o := c.Operate()
	o.AskMax = 300 * time.Millisecond
	for _, s := range c.Storages[1:] {
		s.Hold()
	}
	require.Eventually(t, func() bool { l, ok := c.Front().Leader(0); return ok && !l.Open }, patience, time.Millisecond)
	for range 2 {
		_, err := o.ForceRecover(t.Context(), 0, admin.Recover{Accept: true})
		require.ErrorIs(t, err, admin.ErrRefused)
		require.ErrorContains(t, err, "storage s2 does not answer")
		require.ErrorContains(t, err, "--lost s3")
		for _, s := range c.Storages[1:] {
			s.Mend()
			s.Cut()
		}
	}
	for _, s := range c.Storages[1:] {
		s.Mend()
	}
	m.Progress(20, patience)
	m.Judge(patience)
}

// A storage that was given up comes back with everything that it had acknowledged. It
// must take no part and say why. After a reset it takes part again.
func TestGivenUpReplicaReturns(t *testing.T) {
	c, m := start(t, cluster.Options{})
	o := c.Operate()
	m.Halt()
	c.Whole(patience)
	client := c.Dial()
	add := func(data string) {
		_, err := client.Append(t.Context(), 0, waltz.Transaction{Data: []byte(data)})
		require.NoError(t, err)
	}
	high, err := client.HighWaterMark(t.Context(), 0)
	require.NoError(t, err)
	c.Equal(0, high, patience)
	c.Storages[0].Kill() // it misses the next transactions
	for range 5 {
		add("gone") // each append also tells the storages that the one before is committed
	}
	for _, s := range c.Storages[1:] {
		s.Kill()
	}
	c.Storages[0].Start()
	require.Eventually(t, func() bool { l, ok := c.Front().Leader(0); return ok && !l.Open }, patience, time.Millisecond)
	report, err := o.ForceRecover(t.Context(), 0, admin.Recover{Accept: true})
	require.NoError(t, err)
	require.Equal(t, "s1", report.Recovery.Kept)
	require.Equal(t, high, report.Recovery.Last)
	require.NoError(t, c.Front().Ready(t.Context()))
	client = c.Dial() // the old client has seen transactions that are gone
	add("new")

	for _, s := range c.Storages[1:] {
		s.Start()
	}
	_, _, err = o.Move(t.Context(), 0, []string{"s1", "s2", "s3"})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		st, err := o.Status(t.Context(), nil)
		require.NoError(t, err)
		for _, r := range st.States[0].Replicas[1:] {
			if !r.Unfit {
				return false
			}
			require.Equal(t, admin.RoleNewcomer, r.Role)
			require.Contains(t, r.Problem, "given up by a forced recovery")
			require.Contains(t, r.Problem, "; reset it: waltz storage reset --storage "+r.Storage+":1 --partition 0")
		}
		return len(st.States[0].Replicas) == 3
	}, patience, 5*time.Millisecond)
	add("the one that was kept serves")
	for i, s := range c.Storages[1:] {
		_, err := s.Host().Storage().Reset(t.Context(), storage.Reset{Keep: i == 0})
		require.NoError(t, err)
	}
	settled(t, c, 0, "s1", "s2", "s3")
	high, err = client.HighWaterMark(t.Context(), 0)
	require.NoError(t, err)
	c.Equal(0, high, patience)
}
