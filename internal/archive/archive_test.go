package archive

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// listing describes what Packs returns.
func listing(t *testing.T, a *Archive, from txn.ID) (all []string) {
	t.Helper()
	for k, err := range a.Packs(t.Context(), 1, from) {
		if d, ok := err.(*DamageError); ok { //nolint:errorlint // it is not wrapped
			all = append(all, fmt.Sprintf("bad %d-%d", d.First, d.Last))
			continue
		}
		require.NoError(t, err)
		all = append(all, fmt.Sprintf("%d-%d", k.First, k.Last))
	}
	return all
}

func TestCatalogWithGaps(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 50, 10)
	m := newMemory()
	a := New(m, "key")
	end, err := a.End(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, txn.None, end.Last)
	require.Empty(t, listing(t, a, 0))

	h.pack(t, a, 10, 20)
	packs := h.pack(t, a, 30, 40, 50)
	m.set(a.catalogDir(1)+".DS_Store", []byte("x"))
	require.Equal(t, []string{"bad 0-9", "10-19", "bad 20-29", "30-39", "40-49"}, listing(t, a, 0))
	require.Equal(t, []string{"bad 25-29", "30-39", "40-49"}, listing(t, a, 25))
	require.Equal(t, []string{"40-49"}, listing(t, a, 49))
	require.Empty(t, listing(t, a, 50))
	end, err = a.End(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, packs[1], end)
	require.Equal(t, xxh3.Hash128(h.frame(40, 49)).Bytes(), end.Sum)
	sum, err := a.Sum(t.Context(), end, 43, 47)
	require.NoError(t, err)
	require.Equal(t, xxh3.Hash128(h.frame(43, 47)).Bytes(), sum)

	h.pack(t, a, 20, 30)
	h.pack(t, a, 0, 10)
	h.requireReadable(t, readerOf(a), 0, 49)
}

func TestPackIsListedOnlyAfterItWasReadBack(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 10, 10)
	m := newMemory()
	a := New(m, "key")
	m.garble = func(data []byte) []byte {
		if bytes.HasPrefix(data, []byte(packHeader)) {
			data[100]++
		}
		return data
	}
	_, err := a.Add(t.Context(), h.builder(t, 0, 9))
	requireDamage(t, err, 0, 9)
	require.Empty(t, listing(t, a, 0))
	m.garble = nil
	h.pack(t, a, 0, 10)
	h.requireReadable(t, readerOf(a), 0, 9)
}

func TestWriterMayCrashAtAnyRequest(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 30, 10)
	for n, crashed := 1, true; crashed; n++ {
		m := newMemory()
		a := New(m, "key")
		h.pack(t, a, 0, 10)
		m.failFrom = m.requests + n
		_, err := a.Add(t.Context(), h.builder(t, 10, 19))
		if crashed = err != nil; crashed {
			require.ErrorIs(t, err, ErrUnreachable)
		}
		m.failFrom = 0
		end, err := a.End(t.Context(), 1)
		require.NoError(t, err)
		require.NoError(t, a.Verify(t.Context(), end))
		h.pack(t, a, end.Last+1, 30)
		h.requireReadable(t, readerOf(a), 0, 29)
	}
}

func TestWritersWithDifferentSizesLeaveOneSequence(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 200, 10)
	a := New(newMemory(), "key")
	var g errgroup.Group
	for _, size := range []txn.ID{3, 5, 7} {
		g.Go(func() error {
			for next := txn.ID(0); next < 200; {
				k, err := a.Add(t.Context(), h.builder(t, next, min(next+size, 199)))
				if err != nil {
					return err
				}
				next = k.Last + 1
			}
			return nil
		})
	}
	require.NoError(t, g.Wait())
	next := txn.ID(0)
	for k, err := range a.Packs(t.Context(), 1, 0) {
		require.NoError(t, err)
		require.Equal(t, next, k.First)
		next = k.Last + 1
	}
	h.requireReadable(t, readerOf(a), 0, 199)
}

func TestOtherHistoryIsRefused(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 10, 10)
	a := New(newMemory(), "key")
	h.extend(3, 10, 10).pack(t, a, 0, 20)
	other := h.extend(2, 20, 10)
	for _, ids := range [][2]txn.ID{{0, 15}, {0, 19}, {0, 25}, {20, 29}} {
		_, err := a.Add(t.Context(), other.builder(t, ids[0], ids[1]))
		require.ErrorIs(t, err, ErrOtherHistory, ids)
	}
}

func TestEveryChangedByteIsFoundAndRepaired(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 6, 4)
	m := newMemory()
	a := New(m, "key")
	k := h.pack(t, a, 0, 2, 4, 6)[1]
	for _, name := range []string{a.packName(k), a.entryName(1, 2)} {
		good := m.objects[name]
		for i := range good {
			flipped := bytes.Clone(good)
			flipped[i] ^= 1
			for _, bad := range [][]byte{flipped, good[:i]} {
				m.set(name, bad)
				if name == a.packName(k) {
					requireDamage(t, a.Verify(t.Context(), k), 2, 3)
				} else {
					require.Equal(t, []string{"0-1", "bad 2-3", "4-5"}, listing(t, a, 0))
				}
				h.pack(t, a, 2, 4)
				require.Equal(t, good, m.objects[name])
			}
		}
	}
}

func TestLostEntryIsRelistedFromItsPack(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 30, 10)
	m := newMemory()
	a := New(m, "key")
	k := h.pack(t, a, 0, 10, 20, 30)[1]
	require.NoError(t, m.Delete(t.Context(), a.entryName(1, 10)))
	require.Equal(t, []string{"0-9", "bad 10-19", "20-29"}, listing(t, a, 0))
	h.requireReadable(t, readerOf(a), 15, 29)
	got, err := a.Relist(t.Context(), 1, 10)
	require.NoError(t, err)
	require.Equal(t, k, got)
	require.Equal(t, []string{"0-9", "10-19", "20-29"}, listing(t, a, 0))
	_, err = a.Relist(t.Context(), 1, 11)
	require.True(t, IsDamage(err))
}

func TestNewerEntryIsNotReplaced(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 10, 10)
	m := newMemory()
	a := New(m, "key")
	newer := []byte(entryMagic + "\x02\x00\x00\x00")
	sum := xxh3.Hash128(newer).Bytes()
	m.set(a.entryName(1, 0), append(newer, sum[:]...))
	_, err := a.Add(t.Context(), h.builder(t, 0, 9))
	require.ErrorIs(t, err, ErrNewerFormat)
	_, err = readerOf(a).Read(t.Context(), 1, 0, 0, 1)
	require.ErrorIs(t, err, ErrNewerFormat)
}

func TestLargeCatalogIsSearchedWithFewRequests(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	m := newMemory()
	a := New(m, "key")
	firsts := []txn.ID{5e9}
	for i := range testrun.Size(5_000, 100_000, 100_000) {
		m.names = append(m.names, a.entryName(1, firsts[i]))
		firsts = append(firsts, firsts[i]+1+txn.ID(random.IntN(1+i%3*300_000)))
	}
	firsts = firsts[:len(m.names)]
	ids := []txn.ID{0, 5e9 - 1, 5e9, firsts[pageNames-1] + 1, firsts[pageNames] + 1, 1<<63 - 1}
	for range 30 {
		ids = append(ids, firsts[random.IntN(len(firsts))]+txn.ID(random.IntN(3)-1))
	}
	for _, id := range ids {
		want := txn.None
		if i, found := slices.BinarySearch(firsts, id); found {
			want = id
		} else if i > 0 {
			want = firsts[i-1]
		}
		m.requests = 0
		got, err := a.floor(t.Context(), 1, id)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Less(t, m.requests, 25)
	}
}

// The files in testdata/v1 never change: every later release must read them.
func TestFormat1(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 12, 10)
	m := newMemory()
	h.pack(t, New(m, "key"), 0, 6, 12)
	for name, data := range m.objects {
		frozen, err := os.ReadFile(filepath.Join("testdata/v1", name))
		require.NoError(t, err)
		require.Equal(t, frozen, data)
	}
	h.requireReadable(t, readerOf(New(objectstore.Folder("testdata/v1"), "key")), 0, 11)
}

// FuzzDecode gives the decoders bytes with right checksums. They must not panic.
func FuzzDecode(f *testing.F) {
	e, data := history{}.extend(1, 3, 10).builder(f, 0, 2).finish()
	encoded := e.encode()
	f.Add(encoded[:len(encoded)-sumSize], data)
	f.Fuzz(func(t *testing.T, body, pack []byte) {
		describePack(pack)
		sum := xxh3.Hash128(body).Bytes()
		e, err := decodeEntry(slices.Concat(body, sum[:]))
		if err != nil {
			return
		}
		require.Equal(t, body, e.encode()[:len(body)])
		if size := int(e.blocks*blockEntrySize) + packFooterSize; size <= len(pack) {
			tail := pack[len(pack)-size:]
			e.indexSum = xxh3.Hash(tail[:size-packFooterSize])
			_, _ = decodeIndex(e.Pack, tail)
		}
	})
}

func TestReach(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 60, 10)
	m := newMemory()
	a := New(m, "key")
	packs := h.pack(t, a, 5, 10, 20, 30, 40, 50, 60)
	unlisted, data := h.builder(t, 10, 35).finish()
	m.set(a.packName(unlisted.Pack), data)
	require.NoError(t, m.Delete(t.Context(), a.packName(packs[2])))
	require.NoError(t, m.Delete(t.Context(), a.entryName(1, 40)))
	m.objects[a.packName(packs[5])][100]++
	for from, want := range map[txn.ID][2]txn.ID{
		0: {0, 0}, 5: {20, 20}, 12: {20, 20}, 25: {25, 25}, 30: {40, 40}, 45: {45, 45}, 50: {60, 50}, 70: {70, 70},
	} {
		byNames, err := a.Reach(t.Context(), 1, from)
		require.NoError(t, err)
		verified, err := a.VerifiedReach(t.Context(), 1, from)
		require.NoError(t, err)
		require.Equal(t, want, [2]txn.ID{byNames, verified}, from)
	}
}
