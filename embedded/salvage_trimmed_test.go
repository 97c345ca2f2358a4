package embedded_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// Only the journal has the stamps below the local start.
func TestTheArchiveIsReadAfterTheJournalWasLost(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	o := embedded.Options{Dir: t.TempDir(), Retention: "1MiB", Archive: t.TempDir()}
	r := openRetained(t, o)
	r.add(1)
	first, err := r.Fetch(t.Context(), 0, []waltz.ID{0})
	require.NoError(t, err)
	r.close()
	r = openRetained(t, o) // in another session
	r.trim()
	r.close()

	require.NoError(t, os.RemoveAll(filepath.Join(o.Dir, "storage", "journal")))
	o.AcceptLoss = true
	r = openRetained(t, o)
	r.requireWhole()
	resume := func(o waltz.SubscribeOptions) error {
		feed, err := r.Subscribe(t.Context(), o)
		require.NoError(t, err)
		defer feed.Close()
		_, err = feed.Next(t.Context(), 0)
		return err
	}
	require.NoError(t, resume(waltz.SubscribeOptions{From: 1, Stamp: first[0].Stamp}))
	require.ErrorIs(t, resume(waltz.SubscribeOptions{From: 1, Stamp: first[0].Stamp + 1}), waltz.ErrDiverged)
}
