package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/objectstore"
)

func TestVerifyFailsBeforeTheFirstCopy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := backup.OpenWriter(t.Context(), objectstore.Folder(dir), backup.Manifest{ClusterKey: "key", Partitions: 1})
	require.NoError(t, err)
	_, stderr, code := runHere([]string{"backup", "verify", "--from", dir})
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "its first copy is not finished")
}
