package embedded_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// requireFrom checks that the log has exactly the transactions from first on.
func (r *retained) requireFrom(first waltz.ID) {
	r.t.Helper()
	ctx := r.t.Context()
	b := r.bounds()
	require.Equal(r.t, first, b.First)
	_, err := r.Fetch(ctx, 0, []waltz.ID{first - 1})
	require.ErrorIs(r.t, err, waltz.ErrTrimmed)
	_, err = r.At(ctx, 0, time.Unix(1, 0))
	require.ErrorIs(r.t, err, waltz.ErrTrimmed)
	next := first
	for c, err := range r.Read(ctx, 0, first, b.HighWaterMark) {
		require.NoError(r.t, err)
		require.True(r.t, string(dataOf(next)) == string(c.Data), "transaction %d", next)
		if next == first+2 {
			id, err := r.At(ctx, 0, c.Time)
			require.NoError(r.t, err)
			require.Equal(r.t, next, id)
		}
		next++
	}
	require.Equal(r.t, b.HighWaterMark+1, next)
}

func TestALogContinuesAfterItsArchiveIsLost(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := t.TempDir()
	at := func(archive string) embedded.Options {
		return embedded.Options{Dir: filepath.Join(dir, "log"), Retention: "1MiB", Archive: filepath.Join(dir, archive)}
	}
	r := openRetained(t, at("first"))
	r.trim()
	r.until("some packs to be trimmed", func() bool { return r.bounds().LocalStart > 20 })
	r.close()

	packs, err := filepath.Glob(filepath.Join(dir, "first/packs/*/0/data/*/*"))
	require.NoError(t, err)
	require.NoError(t, os.Remove(packs[1]))
	o := at("second")
	o.AcceptArchiveLoss = 1
	_, err = embedded.Open(t.Context(), o)
	require.ErrorContains(t, err, "nothing was changed")
	o.AcceptArchiveLoss = 20
	r = openRetained(t, o)
	first := r.log.Retention().First[0]
	r.requireFrom(first)
	r.trim()
	r.says("the earlier archives can be dropped")
	r.close()

	o = at("second")
	o.DropEarlierArchives = true
	r = openRetained(t, o)
	require.NoError(t, os.RemoveAll(at("first").Archive))
	r.requireFrom(first)
	r.close()

	require.NoError(t, os.RemoveAll(o.Archive))
	o = at("third")
	o.AcceptArchiveLoss = 1000
	r = openRetained(t, o)
	first = r.log.Retention().First[0]
	r.trim()
	r.requireFrom(first)
}
