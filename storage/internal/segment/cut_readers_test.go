package segment

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
)

// watchedFS calls a function after each truncation of a file.
type watchedFS struct {
	vfs.FS
	truncated func()
}

type watchedFile struct {
	vfs.File
	truncated func()
}

func (w watchedFS) Open(name string) (vfs.File, error) {
	f, err := w.FS.Open(name)
	return watchedFile{f, w.truncated}, err
}

func (w watchedFile) Truncate(size int64) error {
	defer w.truncated()
	return w.File.Truncate(size)
}

// twoSegments returns a log whose segments have about 200 records each.
func twoSegments(t *testing.T) *bundle {
	t.Helper()
	b := newBundle(t, vfs.NewMem(), 220_000)
	require.NoError(t, b.l.Cut(txn.None))
	for id := range txn.ID(380) {
		require.NoError(t, b.l.Append(frame(id, 1, 1000)))
	}
	require.NoError(t, b.l.Flush())
	require.Len(t, b.l.Extents(), 2)
	return b
}

func TestSuffixDuringACut(t *testing.T) {
	const end = 50
	b := twoSegments(t)
	var starts []txn.ID
	b.l.c.FS = watchedFS{b.fs, func() { starts = append(starts, b.l.Suffix(0, end, 10_000)) }}

	require.NoError(t, b.l.Cut(end))

	require.Len(t, starts, 2, "the segment and its index are truncated")
	require.InDelta(t, end-10, int(starts[0]), 8)
	require.InDelta(t, end-10, int(starts[1]), 8)
	require.Empty(t, b.odd)
}

func TestSeekWithAnExtentFromBeforeACut(t *testing.T) {
	for name, segment := range map[string]int{"shortened": 0, "removed": 1} {
		t.Run(name, func(t *testing.T) {
			b := twoSegments(t)
			old := b.l.Extents()[segment]
			upTo40 := func(x entry) bool { return x.id <= 40 }
			want, _ := b.l.seek(old, upTo40)

			require.NoError(t, b.l.Cut(50))

			got, _ := b.l.seek(old, upTo40)
			require.Equal(t, want, got)
			require.Empty(t, b.odd, "a truncation is no damage")
		})
	}
}

func TestSeekDuringTwoCuts(t *testing.T) {
	b := twoSegments(t)
	old := b.l.Extents()[0]
	require.NoError(t, b.l.Cut(100))

	// The second cut comes during the second lookup, whose probes are below those of the first.
	var once sync.Once
	got, _ := b.l.seek(old, func(x entry) bool {
		if x.id < 60 {
			once.Do(func() { require.NoError(t, b.l.Cut(20)) })
		}
		return true
	})

	require.InDelta(t, 18, int(got.id), 2)
	require.Empty(t, b.odd, "a truncation is no damage")
}

func TestScrubOfAnExtentFromBeforeACut(t *testing.T) {
	b := twoSegments(t)
	old := b.l.Extents()[0]
	x := b.l.openScrub(old)
	defer x.close()
	last, err := x.x.entry(old.entries - 1)
	require.NoError(t, err)

	require.NoError(t, b.l.Cut(50))
	x.check(old.entries-1, last)

	require.Empty(t, b.odd, "a truncation is no damage")
}
