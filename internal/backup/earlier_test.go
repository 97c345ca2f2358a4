package backup

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// stamped returns records from an ID on, one for each stamp. Their time is their ID plus 1.
func stamped(first txn.ID, stamps ...txn.SessionID) (f record.Frame) {
	for i, stamp := range stamps {
		id := first + txn.ID(i)
		f = record.Append(f, &record.Record{ID: id, Stamp: stamp, Time: txn.Timestamp(id + 1)}, nil)
	}
	return f
}

// chainOf returns a backup of one partition with one small object.
func chainOf(t *testing.T, m Manifest, f record.Frame) *memory {
	t.Helper()
	s := newMemory()
	m.Partitions = 1
	w, err := OpenWriter(t.Context(), s, m)
	require.NoError(t, err)
	require.NoError(t, w.Add(f))
	require.NoError(t, w.Flush(t.Context()))
	return s
}

// laterBackup returns a backup that begins after transaction 1 with stamp 5.
func laterBackup(t *testing.T) *memory {
	t.Helper()
	return chainOf(t, Manifest{
		ClusterKey: "new", Packs: true, Begin: []End{{Last: 1, Stamp: 5, Time: 2}},
		Earlier: &metadata.EarlierArchive{Address: "/earlier", ClusterKey: "old", Cuts: []txn.ID{1}},
	}, stamped(2, 9))
}

// A log that was put back from a copy keeps its key, and gets a second backup.
func TestEarlierBackupMustHaveTheSameHistory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stamps []txn.SessionID
		same   bool
	}{
		{[]txn.SessionID{5, 5}, true},
		{[]txn.SessionID{5, 5, 6}, true},
		{[]txn.SessionID{5, 6}, false},
		{[]txn.SessionID{4, 4, 6}, false},
	} {
		earlier := chainOf(t, Manifest{ClusterKey: "old"}, stamped(0, c.stamps...))
		err := open(t, laterBackup(t)).OpenEarlier(t.Context(), func(string) (Store, error) { return earlier, nil })
		if c.same {
			require.NoError(t, err, c.stamps)
		} else {
			require.ErrorContains(t, err, "another history", c.stamps)
		}
	}
}

// Only a checkpoint says that a backup is whole, and the earlier backup may be deleted then.
func TestWholeBackupNeedsNoEarlierOneWithoutItsCheckpoint(t *testing.T) {
	t.Parallel()
	s := laterBackup(t)
	deleted := func(string) (Store, error) { return nil, errors.New("deleted") }
	for id := range txn.ID(2) {
		require.ErrorIs(t, open(t, s).OpenEarlier(t.Context(), deleted), ErrNeedsEarlier)
		var b archive.Builder
		require.NoError(t, b.Add(stamped(id, 5)))
		_, err := archive.New(s, "new").Add(t.Context(), &b)
		require.NoError(t, err)
	}
	r := open(t, s)
	require.NoError(t, r.OpenEarlier(t.Context(), deleted))
	require.Empty(t, r.Archives())
	got, err := read(t, r, ReadOptions{})
	require.NoError(t, err)
	require.Equal(t, []string{string(stamped(0, 5, 5, 9))}, got)
	cut, err := r.TimeCut(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, []txn.ID{0}, cut)
}

// The checkpoint may be younger than the reader, or damaged.
func TestTimeCutBelowAPruneWhoseCheckpointIsUnknown(t *testing.T) {
	t.Parallel()
	f := stamped(0, 5, 5, 5)
	s := chainOf(t, Manifest{ClusterKey: "log", Packs: true}, f)
	running := open(t, s)
	var b archive.Builder
	require.NoError(t, b.Add(f))
	_, err := archive.New(s, "log").Add(t.Context(), &b)
	require.NoError(t, err)
	c := &checkpoint{position: running.position, made: 1}
	c.checkpoints = 1
	require.NoError(t, s.Create(t.Context(), checkpointName(0), c.encode()))
	require.EqualValues(t, 1, prune(t, s).Deleted)
	s.flip(checkpointName(0))
	for _, r := range []*Reader{running, open(t, s)} {
		cut, err := r.TimeCut(t.Context(), 1)
		require.NoError(t, err)
		require.Equal(t, []txn.ID{0}, cut)
	}
}
