package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// packedBackup writes a backup of two partitions up to transaction last, in objects and packs of
// three transactions each. What does not fill a pack is only in an object. It returns the folder.
func packedBackup(t *testing.T, m backup.Manifest, last txn.ID) string {
	store := objectstore.Folder(t.TempDir())
	m.Partitions = 2
	m.Packs = true
	w, err := backup.OpenWriter(t.Context(), store, m)
	require.NoError(t, err)
	for first := w.Last()[0] + 1; first <= last; first += 3 {
		for p := range txn.Partition(2) {
			var f record.Frame
			for id := first; id <= min(first+2, last); id++ {
				f = record.Append(f, &record.Record{Partition: p, ID: id, Stamp: 9, Time: txn.Timestamp(id + 1), Data: []byte{byte(id)}}, nil)
			}
			require.NoError(t, w.Add(f))
			if first+2 <= last {
				var b archive.Builder
				require.NoError(t, b.Add(f))
				_, err := archive.New(store, m.ClusterKey).Add(t.Context(), &b)
				require.NoError(t, err)
			}
		}
		w.Reach(&backup.RecoveryPoint{Low: w.Last(), Mark: w.Last(), High: w.Last(), Time: txn.Timestamp(first + 4)})
		require.NoError(t, w.Flush(t.Context()))
	}
	return store.String()
}

// loseSecondPack removes the second pack of partition 0, and the object with the same transactions.
func loseSecondPack(t *testing.T, dir string) {
	packs, err := filepath.Glob(dir + "/packs/*/0/data/*/*")
	require.NoError(t, err)
	require.NoError(t, os.Remove(packs[1]))
	require.NoError(t, os.Remove(dir+"/objects/000000/0002"))
}

func requirePackedRecords(t *testing.T, c *waltz.Client, counts ...int) {
	t.Helper()
	for p, n := range counts {
		all := wholePartition(t, c, waltz.Partition(p))
		require.Len(t, all, n)
		for id, r := range all {
			require.Equal(t, []byte{byte(id)}, r.Data)
		}
	}
}

func filesIn(t *testing.T, dir string) (all []byte) {
	require.NoError(t, filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		data, _ := os.ReadFile(path) // a folder has none
		all = append(append(all, path...), data...)
		return err
	}))
	return all
}

func TestRestoreAdoptsPacks(t *testing.T) {
	t.Parallel()
	from, dir := packedBackup(t, backup.Manifest{ClusterKey: "old"}, 10), t.TempDir()
	before := filesIn(t, from)
	stdout, stderr, code := runHere([]string{"restore", "--output", "json", "--from", from, "--adopt", "--dir", dir})
	require.Zero(t, code, stderr)
	var out struct {
		LocalStarts []txn.ID `json:"local_starts"`
		Adopted     []string `json:"adopted"`
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &out))
	require.Equal(t, []txn.ID{8, 8}, out.LocalStarts)
	require.Equal(t, []string{from}, out.Adopted)

	c := dialFolder(t, dir)
	_, err := c.Append(t.Context(), 0, waltz.Transaction{Data: []byte{11}})
	require.NoError(t, err)
	requirePackedRecords(t, c, 12, 11)
	require.True(t, bytes.Equal(before, filesIn(t, from)), "the adopted backup has changed")
	restoreFails(t, 2, "restore it without --adopt", "--from", madeUpBackup(t, 1, 1), "--adopt", "--dir", t.TempDir())
}

func TestRestoreLosesOnlyThePartitionOfADamagedPack(t *testing.T) {
	t.Parallel()
	from := packedBackup(t, backup.Manifest{ClusterKey: "old"}, 10)
	loseSecondPack(t, from)
	for _, adopt := range []string{"--adopt=false", "--adopt"} {
		args := []string{"--from", from, adopt, "--until", "end", "--dir", t.TempDir()}
		restoreFails(t, 1, "or add --accept-data-loss", args...)
		_, stderr, code := runHere(append([]string{"restore", "--accept-data-loss"}, args...))
		require.Zero(t, code, stderr)
		require.Contains(t, stderr, "partition 0 loses its transactions from 3 on")
		require.NotContains(t, stderr, "partition 1 loses")
		requirePackedRecords(t, dialFolder(t, args[len(args)-1]), 3, 11)
	}
	require.Equal(t, []waltz.ID{2, 2}, restored(t, "--from", from, "--accept-data-loss", "--until", "complete", "--dir", t.TempDir()).Cuts)
}

func TestAcceptDataLossNeverAdvisesItself(t *testing.T) {
	t.Parallel()
	from := madeUpBackup(t, 1, 1)
	require.NoError(t, os.Remove(from+"/objects/000000/0000"))
	require.NoError(t, os.Remove(from+"/head"))
	_, stderr, code := runHere([]string{"restore", "--from", from, "--accept-data-loss", "--dir", t.TempDir()})
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "objects/000000/0000 is missing")
	require.NotContains(t, stderr, "--accept-data-loss")
}

func TestRestoreFollowsAnEarlierBackup(t *testing.T) {
	t.Parallel()
	earlier := packedBackup(t, backup.Manifest{ClusterKey: "older"}, 8)
	cuts := []txn.ID{7, 7}
	end := backup.End{Last: 7, Stamp: 9, Time: 8}
	from := packedBackup(t, backup.Manifest{
		ClusterKey: "old", Begin: []backup.End{end, end},
		Ancestors: []metadata.Ancestor{{Key: "older", Cuts: cuts, Backup: earlier}},
		Earlier:   &metadata.EarlierArchive{Address: earlier, ClusterKey: "older", Cuts: cuts},
	}, 11)
	dir := t.TempDir()
	restored(t, "--from", from, "--dir", dir+"/copied")
	requirePackedRecords(t, dialFolder(t, dir+"/copied"), 12, 12)

	moved := dir + "/moved"
	require.NoError(t, os.Rename(earlier, moved))
	restoreFails(t, 1, "give its new address with --earlier", "--from", from, "--dir", dir+"/adopted")
	restored(t, "--from", from, "--earlier", moved, "--adopt", "--dir", dir+"/adopted")
	requirePackedRecords(t, dialFolder(t, dir+"/adopted"), 12, 12)

	loseSecondPack(t, moved)
	args := []string{"--from", from, "--earlier", moved, "--accept-data-loss", "--dir", dir + "/cut"}
	restoreFails(t, 2, "choose --until end", args...)
	require.Equal(t, []waltz.ID{2, 11}, restored(t, append(args, "--until", "end")...).Cuts)
}
