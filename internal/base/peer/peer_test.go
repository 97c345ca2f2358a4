package peer_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/peer"
)

func TestOnlyRecentReleasesPass(t *testing.T) {
	for _, release := range []string{"v0.9.0", "v0.9.1", "v0.10.0-dev", "v0.10.0", "v1.0.0"} {
		require.NoError(t, peer.Check(release), release)
	}
	for _, release := range []string{"", "(devel)", "v0.0.0-20260101000000-0123456789ab", "v0.8.0", "v0.8.12", "v0.9.0-dev"} {
		require.ErrorIs(t, peer.Check(release), peer.ErrTooOld, release)
	}
}
