package storage_test

import (
	"context"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
)

// TestCreateReplicaIsGivenUp calls CreateReplica, gives up while the disk is busy, and
// calls it again. Both calls must create the same replica. A second incarnation would
// lose a promise that was given in between (I3).
func TestCreateReplicaIsGivenUp(t *testing.T) {
	fsys := vfs.NewMem()
	s := open(t, small(fsys))
	syncs, goOn := make(chan struct{}), make(chan struct{})
	fsys.SetSyncHook(func(op vfs.Op, name string) {
		if op == vfs.OpDatasync && strings.HasSuffix(name, ".journal") {
			syncs <- struct{}{}
			<-goOn
		}
	})
	ctx, cancel := context.WithCancel(context.Background())
	first := make(chan error, 1)
	go func() { _, err := s.CreateReplica(ctx, 0); first <- err }()
	<-syncs
	cancel()
	require.ErrorIs(t, <-first, context.Canceled)
	_, err := s.CreateReplica(ctx, 0) // its entry would wait until the first call's entry is written
	require.ErrorIs(t, err, context.Canceled)
	goOn <- struct{}{}
	require.Eventually(t, func() bool { _, err := s.State(0); return err == nil }, time.Minute, time.Millisecond)
	promise, err := s.Open(ctx, session.Open{Partition: 0, Session: 1})
	require.ErrorIs(t, err, context.Canceled) // but the promise is in the queue
	go func() {
		for range syncs {
			goOn <- struct{}{}
		}
	}()
	_, err = s.CreateReplica(context.Background(), 1) // waits until all earlier entries are durable
	require.NoError(t, err)
	self, err := s.CreateReplica(context.Background(), 0)
	require.NoError(t, err)
	require.Equal(t, promise.Replica, self)
	state, err := s.State(0)
	require.NoError(t, err)
	require.Equal(t, promise, state)
	fsys.SetSyncHook(nil)
	close(syncs)
	require.NoError(t, s.Close())

	s = open(t, small(fsys))
	state, err = s.State(0)
	require.NoError(t, err)
	require.Equal(t, promise.Replica.Incarnation, state.Replica.Incarnation)
	require.Equal(t, promise.Promised, state.Promised)
	require.NoError(t, s.Close())
}

// slowDir is a file system that syncs no folder of partitions before a number of folders
// were made there.
type slowDir struct {
	vfs.FS
	made  atomic.Int64
	want  int64
	full  chan struct{} // closed when want folders were made
	syncs atomic.Int64
}

func (s *slowDir) MkdirAll(dir string) error {
	err := s.FS.MkdirAll(dir)
	if path.Base(path.Dir(dir)) == "partitions" && s.made.Add(1) == s.want {
		close(s.full)
	}
	return err
}

func (s *slowDir) SyncDir(dir string) error {
	if path.Base(dir) == "partitions" && s.made.Load() > 0 {
		<-s.full
		s.syncs.Add(1)
	}
	return s.FS.SyncDir(dir)
}

// Replicas that are created at the same time share syncs of their folder.
func TestCreatingReplicasSharesSyncs(t *testing.T) {
	const replicas = 200
	fs := &slowDir{FS: vfs.NewMem(), want: replicas, full: make(chan struct{})}
	s := open(t, small(fs))
	var done sync.WaitGroup
	for p := range replicas {
		done.Go(func() {
			_, err := s.CreateReplica(t.Context(), txn.Partition(p))
			require.NoError(t, err)
		})
	}
	done.Wait()
	require.Less(t, fs.syncs.Load(), int64(replicas/10))
	require.NoError(t, s.Close())
}
