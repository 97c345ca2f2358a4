package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
)

func TestVerifyTellsOfAnUnfinishedFirstCopy(t *testing.T) {
	t.Parallel()
	for _, packs := range []bool{false, true} {
		dir := t.TempDir()
		_, err := backup.OpenWriter(t.Context(), objectstore.Folder(dir), backup.Manifest{ClusterKey: "key", Partitions: 1, Packs: packs})
		require.NoError(t, err)
		_, stderr, code := runHere([]string{"backup", "verify", "--from", dir})
		require.Equal(t, 1, code)
		require.Contains(t, stderr, "first copy is not finished")
	}
}
