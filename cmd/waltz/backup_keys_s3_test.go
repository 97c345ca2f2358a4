//go:build s3

package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/seaweed"
)

func TestKeysInABackupOnSeaweedFS(t *testing.T) {
	k := newKeyBackup(t, "sqlite")
	k.dir = "s3://" + seaweed.Bucket + "/log?endpoint=" + seaweed.Start(t)
	t.Setenv("AWS_ACCESS_KEY_ID", seaweed.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", seaweed.SecretKey)
	require.NoError(t, k.backUp())

	k.set(keyRows{annRow: "erased", eveRow: wrappedEve})
	require.NoError(t, k.backUp())

	require.NoError(t, k.run("backup", "verify", "--from", k.dir))
	require.Subset(t, k.loaded(), keyRows{"vault": wrappedRoot, annRow: "erased", eveRow: wrappedEve})
	store, err := openDestination("from", k.dir)
	require.NoError(t, err)
	objects, err := store.List(t.Context(), "keys/person.aaa/", "", 2)
	require.NoError(t, err)
	require.Len(t, objects, 1, "the object with the erased key is deleted")
}

func TestAReplicaOfABackupOnSeaweedFS(t *testing.T) {
	k := newKeyBackup(t, "sqlite")
	k.dir = "s3://" + seaweed.Bucket + "/log?endpoint=" + seaweed.Start(t)
	t.Setenv("AWS_ACCESS_KEY_ID", seaweed.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", seaweed.SecretKey)

	k.restoresBehindOldObjects()
}
