package replication_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

func (s *storage) ReadWithoutData(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (out record.Frame, err error) {
	f, err := s.Read(ctx, p, first, last, bytesMax)
	for r := range f.Trusted() {
		out = record.AppendWithoutData(out, &r)
	}
	s.set(func() {
		if s.garbled && len(out) > 0 {
			out[len(out)/2]++
		}
	})
	return out, err
}

// Records without data come from any replica. If one of them sends something else than the
// session's records, another is asked.
func TestReadWithoutData(t *testing.T) {
	c := newCluster(t, 3)
	s := c.open()
	c.append(s, 0, 99)
	c.waitCommitted(99)
	c.equal(99, "s1", "s2", "s3")
	require.Eventually(t, func() bool { return replica(s, "s2").Last == 99 }, patience, time.Millisecond, "s2 has answered")
	whole, err := s.Read(t.Context(), 10, 99, 1<<20)
	require.NoError(t, err)
	var want record.Frame
	for r := range whole.Trusted() {
		want = record.AppendWithoutData(want, &r)
	}
	for _, name := range []string{"s1", "s3"} {
		c.storages[name].set(func() { c.storages[name].garbled = true })
	}
	for range 10 {
		f, err := s.ReadWithoutData(t.Context(), 10, 1000, 1<<20)
		require.NoError(t, err)
		require.Equal(t, want, f)
	}
	_, err = s.ReadWithoutData(t.Context(), 100, 100, 1<<20)
	require.ErrorContains(t, err, "committed are 0 to 99")
	c.storages["s2"].set(func() { c.storages["s2"].garbled = true })
	_, err = s.ReadWithoutData(t.Context(), 10, 99, 1<<20)
	require.True(t, record.IsCorrupt(err))
}
