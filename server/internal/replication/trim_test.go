package replication_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/server/internal/replication"
)

func (s *storage) Trim(_ context.Context, m session.Trim) (err error) {
	s.set(func() {
		if s.trims++; s.down != nil || s.noTrim {
			err = errBroke
			return
		}
		if _, err = s.state.CheckTrim(&m); err != nil {
			return
		}
		s.state.ApplyTrim(m.Start, m.Map)
		s.setting = string(m.Setting)
		for txn.ID(len(s.log)) < m.Start {
			s.log = append(s.log, nil)
		}
		clear(s.log[:m.Start])
	})
	return err
}

func (s *storage) Suffix(context.Context, txn.Partition, int64) (txn.ID, error) { return 0, nil }

func (s *storage) Sum(ctx context.Context, p txn.Partition, first, last txn.ID) ([16]byte, error) {
	var all []byte
	for id := first; id <= last; id++ {
		f, err := s.Read(ctx, p, id, id, 1)
		if err != nil {
			return [16]byte{}, err
		}
		all = append(all, f...)
	}
	return xxh3.Hash128(all).Bytes(), nil
}

// begin waits until the storages begin at start.
func (c *cluster) begin(start txn.ID, names ...string) {
	c.t.Helper()
	for _, name := range names {
		s := c.storages[name]
		require.Eventually(c.t, func() (is bool) {
			s.set(func() { is = s.state.Start == start })
			return is
		}, patience, time.Millisecond, name)
	}
}

func TestTrimKeepsTheLastCommittedRecord(t *testing.T) {
	c := newCluster(t, 3)
	s := c.open()
	c.append(s, 0, 9)
	c.waitCommitted(9)
	require.NoError(t, s.Trim(t.Context(), 100))
	require.Equal(t, txn.ID(9), c.m().Start)
	require.Equal(t, s.ID(), c.m().StartStamp)
	c.begin(9, "s1", "s2", "s3")
	_, err := s.Read(t.Context(), 8, 9, 1<<20)
	require.Equal(t, &session.TrimmedError{Start: 9}, err)

	require.NoError(t, s.Close(t.Context()))
	s = c.open()
	require.Equal(t, txn.ID(9), s.Start())
	require.Equal(t, txn.Timestamp(1009), s.HighTime())
}

func TestReplicaBelowTheStartCopiesOnlyTheLocalPart(t *testing.T) {
	for name, harm := range map[string][2]func(*storage){
		"wiped": {func(s *storage) { s.set(func() { s.down = errBroke }) }, func(s *storage) { s.wipe(500); s.restart() }},
		"slow":  {func(s *storage) { s.set(func() { s.held = true }) }, (*storage).release},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3)
			c.config.LinkMax = 1 << 10
			c.config.Retention = func() ([]byte, int64) { return []byte("setting"), 0 }
			s := c.open()
			c.count(s)
			s3 := c.storages["s3"]
			harm[0](s3)
			for id := range txn.ID(200) {
				c.append(s, id, id)
				c.waitCommitted(id)
			}
			require.NoError(t, s.Trim(t.Context(), 150))
			c.begin(150, "s1", "s2")
			harm[1](s3)
			c.begin(150, "s3")
			c.equal(199, "s1", "s2", "s3")
			c.count(s)
			s3.set(func() { require.Equal(t, "setting", s3.setting) })
		})
	}
}

func TestReplicaThatCannotTrimStillCounts(t *testing.T) {
	c := newCluster(t, 1)
	s1 := c.storages["s1"]
	s1.noTrim = true
	s := c.open()
	c.append(s, 0, 9)
	c.waitCommitted(9)
	require.NoError(t, s.Trim(t.Context(), 5))
	require.Eventually(t, func() (tried bool) {
		s1.set(func() { tried = s1.trims > 0 })
		return tried
	}, patience, time.Millisecond)
	c.append(s, 10, 10)
	c.waitCommitted(10)
}

func TestReplacedOwnerCannotTrim(t *testing.T) {
	c := newCluster(t, 3)
	old := c.open()
	c.append(old, 0, 9)
	c.waitCommitted(9)
	c.open()
	require.Error(t, old.Trim(t.Context(), 5))
	require.Zero(t, c.m().Start)
	for _, s := range c.storages {
		s.set(func() { require.Zero(t, s.trims) })
	}
}

func TestChecksumsNeedAMajority(t *testing.T) {
	c := newCluster(t, 3)
	s := c.open()
	c.append(s, 0, 9)
	c.equal(9, "s1", "s2", "s3")
	c.waitCommitted(9)
	require.Eventually(t, func() bool { return replica(s, "s1").Last+replica(s, "s2").Last+replica(s, "s3").Last == 27 }, patience, time.Millisecond)
	sum := xxh3.Hash128(frame(s, 0, 4)).Bytes()
	require.ErrorIs(t, s.Checksums(t.Context(), 0, 5, sum), replication.ErrOtherSum)
	damage := func(s *storage) { s.set(func() { s.damaged = [2]txn.ID{2, 2} }) }
	damage(c.storages["s1"])
	require.NoError(t, s.Checksums(t.Context(), 0, 4, sum))
	damage(c.storages["s2"])
	require.ErrorIs(t, s.Checksums(t.Context(), 0, 4, sum), replication.ErrSumDamaged)
	require.NotErrorIs(t, s.Checksums(t.Context(), 0, 5, sum), replication.ErrSumDamaged, "the third one differs")
}

// A replica that has missed a Trim may have no room for its copy without it.
func TestFullReplicaIsTrimmedBeforeItsCopy(t *testing.T) {
	c := newCluster(t, 3)
	s := c.open()
	c.append(s, 0, 9)
	c.equal(9, "s1", "s2", "s3")
	s3 := c.storages["s3"]
	s3.set(func() { s3.down = errBroke })
	c.append(s, 10, 19)
	c.waitCommitted(19)
	require.NoError(t, s.Trim(t.Context(), 5))
	require.NoError(t, s.Close(t.Context()))

	c.open()
	s3.set(func() { s3.fullBelow = 5 })
	s3.restart()
	c.begin(5, "s3")
	c.equal(19, "s1", "s2", "s3")
}
