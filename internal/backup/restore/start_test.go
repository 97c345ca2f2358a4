package restore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

func packedHistory(t *testing.T, stamp txn.SessionID, sizes ...int) history {
	return newHistoryOf(t, backup.Manifest{ClusterKey: "old", Packs: true}, stamp, sizes...)
}

// pack adds one pack between each two neighboring bounds.
func (h history) pack(t *testing.T, p txn.Partition, bounds ...txn.ID) {
	for i, end := range bounds[1:] {
		var b archive.Builder
		require.NoError(t, b.Add(slices.Concat(h.records[p][bounds[i]:end]...)))
		_, err := archive.New(h.store, h.ClusterKey).Add(t.Context(), &b)
		require.NoError(t, err)
	}
}

func (h history) archive(cuts []txn.ID) Archive {
	return Archive{EarlierArchive: metadata.EarlierArchive{Address: h.store.String(), ClusterKey: h.ClusterKey, Cuts: cuts}, Packs: archive.New(h.store, h.ClusterKey)}
}

// adopted returns h for a restore that adopts its packs, after those of earlier backups.
func (h history) adopted(earlier ...Archive) history {
	h.adopt = &Adoption{Archives: append(earlier, h.archive(h.Last()))}
	return h
}

// packFile returns the file of the n-th pack of partition 0.
func (h history) packFile(t *testing.T, n int) string {
	files, err := filepath.Glob(h.store.String() + "/packs/*/0/data/*/*")
	require.NoError(t, err)
	return files[n]
}

func TestAdoptionCopiesOnlyTheTail(t *testing.T) {
	t.Parallel()
	h := packedHistory(t, 5, 12, 0, 3, 6)
	h.pack(t, 0, 0, 5, 10)
	h.pack(t, 3, 0, 6)
	for until, want := range map[txn.Timestamp]struct{ starts, cuts []txn.ID }{
		0: {[]txn.ID{9, 0, 0, 5}, []txn.ID{11, -1, 2, 5}},
		4: {[]txn.ID{3, 0, 0, 3}, []txn.ID{3, -1, 2, 3}},
	} {
		pl := newPlace(t)
		r, err := pl.restore(h.adopted(), until, never)
		require.NoError(t, err)
		pl.has(h, want.cuts...)
		require.Equal(t, want.starts, r.Starts)
		adopted := h.archive([]txn.ID{want.starts[0] - 1, -1, -1, want.starts[3] - 1}).EarlierArchive
		require.Equal(t, metadata.Retention{Earlier: []metadata.EarlierArchive{adopted}, Revision: 1}, r.Retention)
		names, err := pl.List(t.Context(), metadata.StoragesKey)
		require.NoError(t, err)
		require.Len(t, names, 4, "the format is raised")
	}
}

func TestAdoptionEndsAtTheFirstLostPack(t *testing.T) {
	t.Parallel()
	h := packedHistory(t, 5, 20)
	h.pack(t, 0, 0, 4, 8, 12, 16)
	require.NoError(t, os.Remove(h.packFile(t, 2)))
	require.NoError(t, os.Truncate(h.packFile(t, 1), 50))
	for verify, start := range map[bool]txn.ID{false: 7, true: 3} {
		h := h.adopted()
		h.adopt.Verify = verify
		pl := newPlace(t)
		r, err := pl.restore(h, 0, never)
		require.NoError(t, err)
		require.Equal(t, []txn.ID{start}, r.Starts)
		pl.has(h, 19)
	}
}

// The earlier backup has transactions 0 to 9 of the log, and then others. Its second pack has both.
func TestAdoptionOverAnEarlierBackup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		earlier, own []txn.ID // bounds of packs
		cuts         []txn.ID // of the adopted archives
	}{
		"a cut inside a pack": {[]txn.ID{0, 6, 14}, []txn.ID{10, 16}, []txn.ID{9, 14}},
		"a gap between them":  {[]txn.ID{0, 6}, []txn.ID{10, 16}, []txn.ID{4}},
		"a filled gap":        {[]txn.ID{0, 6}, []txn.ID{6, 10, 16}, []txn.ID{5, 14}},
		"a whole copy":        {[]txn.ID{0, 6}, []txn.ID{0, 10, 16}, []txn.ID{14}},
	} {
		t.Run(name, func(t *testing.T) {
			earlier := newHistoryOf(t, backup.Manifest{ClusterKey: "older", Packs: true}, 5, 14)
			earlier.pack(t, 0, c.earlier...)
			needed := earlier.archive([]txn.ID{9})
			h := newHistoryOf(t, backup.Manifest{
				ClusterKey: "old", Packs: true, Earlier: &needed.EarlierArchive, Begin: []backup.End{{Last: 9, Stamp: 7, Time: 10}},
			}, 5, 20)
			h.pack(t, 0, c.own...)
			require.NoError(t, h.OpenEarlier(t.Context(), func(string) (backup.Store, error) { return earlier.store, nil }))
			pl := newPlace(t)
			r, err := pl.restore(h.adopted(needed), 0, never)
			require.NoError(t, err)
			pl.has(h, 19)
			var cuts []txn.ID
			for _, e := range r.Retention.Earlier {
				cuts = append(cuts, e.Cuts[0])
			}
			require.Equal(t, c.cuts, cuts)
			require.Equal(t, []txn.ID{slices.Max(cuts) + 1}, r.Starts)
		})
	}
}

// The first attempt is killed after one change, then after two, and so on. The second one either
// completes, or says that it can't use the start of the first.
func TestAdoptionKilledAfterEachChange(t *testing.T) {
	t.Parallel()
	h := packedHistory(t, 5, 10)
	h.pack(t, 0, 0, 6)
	other := packedHistory(t, 50, 10)
	other.pack(t, 0, 0, 6)
	for name, c := range map[string]struct {
		first, second history
		until         txn.Timestamp
		cut           txn.ID
		mayRefuse     bool
	}{
		"same":                       {h.adopted(), h.adopted(), 0, 9, false},
		"earlier, at the start":      {h.adopted(), h.adopted(), 6, 5, false},
		"earlier, below the start":   {h.adopted(), h.adopted(), 3, 2, true},
		"adopts after a copy":        {h, h.adopted(), 0, 9, false},
		"adopts another history":     {h, other.adopted(), 0, 9, false},
		"copies after an adoption":   {h.adopted(), h, 0, 9, true},
		"adopts after other history": {h.adopted(), other.adopted(), 0, 9, true},
	} {
		t.Run(name, func(t *testing.T) {
			refused := false
			for changes := int64(1); ; changes++ {
				pl := newPlace(t)
				_, err := pl.restore(c.first, 0, changes)
				require.ErrorIs(t, err, errKilled)
				a := &attempt{Options: Options{Backup: h.Reader, Metadata: pl}}
				require.NoError(t, a.look(t.Context()))
				if a.claim.Complete {
					break
				}
				r, err := pl.restore(c.second, c.until, never)
				if errors.Is(err, ErrOccupied) {
					refused = true
					_, err = pl.restore(c.first, 0, never)
					require.NoError(t, err)
					pl.has(c.first, 9)
					continue
				}
				require.NoError(t, err, "after %d changes", changes)
				pl.has(c.second, c.cut)
				require.Equal(t, r.Starts[0] > 0, len(r.Retention.Earlier) == 1)
			}
			require.Equal(t, c.mayRefuse, refused)
		})
	}
}

func TestLogThatDiscardsBeginsWithItsBackup(t *testing.T) {
	t.Parallel()
	retention := metadata.Retention{Discard: true, Bytes: 1 << 30}
	h := newHistoryOf(t, backup.Manifest{
		ClusterKey: "old", Packs: true, Retention: &retention, Begin: []backup.End{{Last: 5}, {Last: txn.None}, {Last: 2}},
	}, 5, 10, 2, 3)
	pl := newPlace(t)
	_, err := pl.restore(h.adopted(), 0, 0)
	require.ErrorIs(t, err, ErrNothingToAdopt)
	r, err := pl.restore(h, 0, never)
	require.NoError(t, err)
	pl.has(h, 9, 1, 2)
	require.Equal(t, []txn.ID{6, 0, 3}, r.Starts)
	retention.Revision = 1
	require.Equal(t, retention, r.Retention)
}

func TestLogThatHasLostItsBeginningDoesNotDiscard(t *testing.T) {
	t.Parallel()
	h := newHistoryOf(t, backup.Manifest{
		ClusterKey: "old", Packs: true, Retention: &metadata.Retention{Bytes: 1 << 30}, Begin: []backup.End{{Last: 5}, {Last: txn.None}, {Last: 2}},
	}, 5, 10, 2, 3)
	r, err := newPlace(t).restore(h, 0, never)
	require.NoError(t, err)
	require.Equal(t, metadata.Retention{First: []txn.ID{6, 0, 3}, Revision: 1}, r.Retention)
}
