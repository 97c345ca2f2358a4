package archive

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

func TestReaderOverThreeHistories(t *testing.T) {
	t.Parallel()
	oldest := history{}.extend(1, 100, 8<<10)
	middle := oldest[:71].extend(2, 100, 8<<10)
	h := middle[:131].extend(3, 69, 8<<10)
	a := []*Archive{New(newMemory(), "oldest"), New(newMemory(), "middle"), New(newMemory(), "now")}
	oldest.pack(t, a[0], 0, 40, 100)
	middle.pack(t, a[1], 71, 72, 171)
	h.pack(t, a[2], 131, 200)
	r := NewReader(ReaderOptions{
		Current: a[2], Earlier: []Source{{a[0], []txn.ID{0, 70}}, {a[1], []txn.ID{0, 130}}}, CacheBytes: 1 << 20,
	})
	h.requireReadable(t, r, 0, 199)
	random := rand.New(rand.NewPCG(1, 0))
	for range 100 {
		first := txn.ID(random.IntN(200))
		last := min(first+txn.ID(random.IntN(20)), 199)
		got, err := readAll(t.Context(), r, first, last, random.IntN(100<<10))
		require.NoError(t, err)
		require.True(t, bytes.Equal(h.frame(first, last), got), "%d to %d", first, last)
		require.LessOrEqual(t, r.cache.bytes, r.cache.bytesMax)

		stamps, err := r.Stamps(t.Context(), 1, first)
		require.NoError(t, err)
		require.Equal(t, session.Map{}.ExtendFrame(h.frame(0, first)), stamps)

		limit := txn.ID(random.IntN(200))
		id, err := r.At(t.Context(), 1, txn.Timestamp(10*first)-txn.Timestamp(random.IntN(2)), limit)
		require.NoError(t, err)
		require.Equal(t, min(first, limit+1), id)
	}
}

func TestDamageCostsOnlyItsRange(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 30, 10)
	for _, lost := range []string{"pack", "pack and entry"} {
		m := newMemory()
		a := New(m, "key")
		k := h.pack(t, a, 0, 10, 20, 30)[1]
		require.NoError(t, m.Delete(t.Context(), a.packName(k)))
		if lost != "pack" {
			require.NoError(t, m.Delete(t.Context(), a.entryName(1, 10)))
		}
		r := readerOf(a)
		h.requireReadable(t, r, 0, 9)
		h.requireReadable(t, r, 20, 29)
		_, err := r.Read(t.Context(), 1, 15, 29, 1<<20)
		requireDamage(t, err, 10, 19)
		for _, want := range []txn.ID{0, 5, 25, 30} {
			id, err := r.At(t.Context(), 1, txn.Timestamp(10*want), 29)
			require.NoError(t, err)
			require.Equal(t, want, id)
		}
		_, err = r.At(t.Context(), 1, 150, 29)
		requireDamage(t, err, 10, 19)

		h.pack(t, a, 10, 20)
		h.requireReadable(t, r, 0, 29)
	}
}

func TestDamagedBlockIsReadFromAnotherCopy(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 60, 8<<10)
	m := newMemory()
	a := New(m, "key")
	k := h.pack(t, a, 0, 60)[0]
	m.objects[a.packName(k)][k.Bytes/2]++
	got, err := readAll(t.Context(), readerOf(a), 0, 59, 1<<20)
	requireDamage(t, err, 0, 59)
	require.NotEmpty(t, got)
	require.True(t, bytes.HasPrefix(h.frame(0, 59), got))

	copied := newMemory()
	h.pack(t, New(copied, "key"), 0, 60)
	o := ReaderOptions{Current: a, Earlier: []Source{{Archive: New(copied, "key")}}}
	h.requireReadable(t, NewReader(o), 0, 59)
	copied.failFrom = 1
	_, err = readAll(t.Context(), NewReader(o), 0, 59, 1<<20)
	require.ErrorIs(t, err, ErrUnreachable)
	require.False(t, IsDamage(err))
}

func TestEmptyFolderIsUnreachable(t *testing.T) {
	t.Parallel()
	k := history{}.extend(1, 3, 10).pack(t, New(newMemory(), "key"), 0, 3)[0]
	empty := New(objectstore.Folder(t.TempDir()), "key")
	_, err := readerOf(empty).Read(t.Context(), 1, 0, 2, 1<<20)
	require.ErrorIs(t, err, ErrUnreachable)
	require.ErrorIs(t, empty.Verify(t.Context(), k), ErrUnreachable)
}

func TestSequentialReadFetchesLargeRanges(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 200, 40<<10)
	m := newMemory()
	a := New(m, "key")
	h.pack(t, a, 0, 200)
	m.requests = 0
	h.requireReadable(t, readerOf(a), 0, 199)
	require.Less(t, m.requests, 9)
}

func TestSessionMapNeedsFewEntries(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 2000, 1)
	m := newMemory()
	a := New(m, "key")
	for first := txn.ID(0); first < 2000; first += 40 {
		h.pack(t, a, first, first+40)
	}
	m.requests = 0
	stamps, err := readerOf(a).Stamps(t.Context(), 1, 1999)
	require.NoError(t, err)
	require.Greater(t, len(stamps), stampsCarried)
	require.Equal(t, session.Map{}.ExtendFrame(h.frame(0, 1999)), stamps)
	require.Less(t, m.requests, 9)
}

func BenchmarkReadFolder(b *testing.B) {
	h := history{}.extend(1, 1, 1)
	h = h.extend(2, 200_000, 400)
	a := New(objectstore.Folder(b.TempDir()), "key")
	k := h.pack(b, a, 0, txn.ID(len(h)))[0]
	b.SetBytes(k.Bytes)
	for b.Loop() {
		r := readerOf(a)
		for next := k.First; next <= k.Last; {
			f, err := r.Read(b.Context(), 1, next, k.Last, 256<<10)
			require.NoError(b, err)
			end, _ := f.End()
			next = end.ID + 1
		}
	}
}
