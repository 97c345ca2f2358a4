package retention

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

func TestTrimmingWaitsForEachServer(t *testing.T) {
	// Server "own" has a folder of its own at the archive's address.
	own := NewSettings(nil, "key", objectstore.Open)
	set := own.newSetting(metadata.Retention{Archive: t.TempDir()}, nil)
	own.current.Store(set)
	var asked Question
	r := readers{ask: func(ctx context.Context, s metadata.Server, q Question) (string, error) {
		if s.Name == "a" {
			asked = q
		}
		if s.Name == "own" {
			return own.Answer(ctx, q)
		}
		return "", map[string]error{"silent": context.DeadlineExceeded}[s.Name]
	}}
	trim := func(running ...string) error {
		r.store = local.NewMemory()
		defer r.store.Close()
		for _, name := range running {
			_, err := metadata.AnnounceServer(t.Context(), r.store, metadata.Server{Name: name, Address: "127.0.0.1:1"})
			require.NoError(t, err)
		}
		err := r.poll(t.Context(), set, Question{ID: 7}, true)
		before := r.trouble(set)
		r.probe(t.Context(), set, nil)
		after := r.trouble(set)
		require.Equal(t, before, after, "a probe agrees with the trim")
		return err
	}
	require.NoError(t, trim("a", "b"))
	require.Negative(t, asked.ID, "the probes of a sound cluster list no packs")
	require.Equal(t, ArchiveBehind, reasonOf(trim("a", "silent")))
	require.ErrorContains(t, trim("a", "own"), "there is no backup")
	require.NoError(t, set.store.Create(t.Context(), archive.HeadName, []byte("head")))
	require.ErrorContains(t, trim("a", "b", "own"), "older copy")
	require.ErrorContains(t, trim("a"), "server own", "stopping it does not help")
	require.NoError(t, trim("a", "b"))
}
