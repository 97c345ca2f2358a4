package embedded_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/backup"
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

func TestALogAndItsBackupsContinuePastAHole(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	ctx := t.Context()
	o := embedded.Options{Dir: t.TempDir(), Retention: "1MiB", Archive: t.TempDir()}
	r := openRetained(t, o)
	r.trim()
	var verified int64
	r.until("the first packs to be the only copy", func() bool {
		pruned, _ := backup.Prune(ctx, backup.Folder(o.Archive), backup.PruneOptions{})
		verified += pruned.Verified
		return verified > 2
	})
	r.until("some packs to be trimmed", func() bool { return r.bounds().LocalStart > 20 })
	sound := backup.Folder(t.TempDir())
	_, err := backup.Run(ctx, r.Client, sound, backup.Options{})
	require.NoError(t, err)
	r.close()

	packs, _ := filepath.Glob(o.Archive + "/packs/*/0/data/*/*")
	require.NoError(t, os.Remove(packs[1]))
	o.AcceptArchiveLoss = 10
	o.AllowHoles = true
	r = openRetained(t, o)
	holes := r.log.Retention().Holes
	require.Len(t, holes, 1)

	feed, err := r.Subscribe(ctx, waltz.SubscribeOptions{Headers: []waltz.Header{7}})
	reached := waltz.None
	for err == nil {
		var b waltz.Batch
		b, err = feed.Next(ctx, 0)
		reached = max(reached, b.HighWaterMark)
	}
	require.Equal(t, holes[0].First-1, reached)
	require.ErrorIs(t, err, waltz.ErrTrimmed)
	require.ErrorContains(t, err, holes.String())
	after, err := r.Fetch(ctx, 0, []waltz.ID{holes[0].Last + 2})
	require.NoError(t, err)
	id, err := r.At(ctx, 0, after[0].Time)
	require.NoError(t, err)
	require.Equal(t, after[0].ID, id)
	r.trim()

	requireBackup := func(s backup.Store, want waltz.Holes) {
		_, err := backup.Run(ctx, r.Client, s, backup.Options{Packs: true, Check: true})
		require.NoError(t, err)
		found, err := backup.Verify(ctx, s, nil)
		require.NoError(t, err)
		require.Empty(t, found.Damage)
		require.Equal(t, want, found.Intact.Holes)
	}
	requireBackup(sound, nil)
	requireBackup(backup.Folder(t.TempDir()), holes)
	r.close()
	found, err := backup.Verify(ctx, backup.Folder(o.Archive), nil)
	require.NoError(t, err)
	require.Empty(t, found.Damage)
}
