package main

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// The archives that a log has had one after the other are all of one cluster key.
func TestRestoreFindsMovedArchivesOfTheSameLog(t *testing.T) {
	t.Parallel()
	after := func(address string, cut txn.ID) backup.Manifest {
		end := backup.End{Last: cut, Stamp: 9, Time: txn.Timestamp(cut + 1)}
		return backup.Manifest{
			ClusterKey: "log", Begin: []backup.End{end, end},
			Earlier: &metadata.EarlierArchive{Address: address, ClusterKey: "log", Cuts: []txn.ID{cut, cut}},
		}
	}
	first := packedBackup(t, backup.Manifest{ClusterKey: "log"}, 2)
	second := packedBackup(t, after(first, 2), 5)
	from := packedBackup(t, after(second, 5), 8)
	dir := t.TempDir()
	require.NoError(t, os.Rename(first, dir+"/first"))
	require.NoError(t, os.Rename(second, dir+"/second"))
	restored(t, "--from", from, "--earlier", dir+"/second", "--earlier", dir+"/first", "--adopt", "--dir", dir+"/log")
	requirePackedRecords(t, dialFolder(t, dir+"/log"), 9, 9)
}
