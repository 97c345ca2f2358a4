package admin

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

func TestTheFirstChoiceIsStoredWhereOlderReleasesReadIt(t *testing.T) {
	m, ctx := local.NewMemory(), t.Context()
	require.NoError(t, metadata.Create(ctx, m, metadata.NewCluster("n", 3), []string{"s1"}))
	for _, s := range listed("a=1 b=2 c=3") {
		_, err := metadata.AnnounceServer(ctx, m, s)
		require.NoError(t, err)
	}
	c := &Cluster{Metadata: m}

	require.NoError(t, c.Prefer(ctx, AllPartitions, "c,a,b"))
	require.NoError(t, c.Prefer(ctx, 1, "b"))
	require.NoError(t, c.Prefer(ctx, 2, ""))
	for _, wrong := range []string{"a,x", "a,a", "a,", ",a"} {
		require.ErrorIs(t, c.Prefer(ctx, 0, wrong), ErrInvalid, wrong)
	}
	require.ErrorIs(t, c.Prefer(ctx, -1, "a"), ErrInvalid)

	stored, _, err := m.Get(ctx, metadata.AssignmentKey)
	require.NoError(t, err)
	require.Contains(t, string(stored), `[{"generation":0,"prefer":"c","fallback":"a,b"},{"generation":0,"prefer":"b"},{"generation":0}]`)
}

func TestChoicesLeaveRoomForAFailover(t *testing.T) {
	_, err := setChoices(make([]metadata.Owner, metadata.PartitionsMax), AllPartitions, strings.Repeat("a-long-name,", 15))
	require.ErrorIs(t, err, ErrRefused)
}
