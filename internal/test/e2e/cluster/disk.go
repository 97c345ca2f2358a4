package cluster

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/storage"
)

// Slow makes each sync of the disk take longer. 0 undoes it.
func (s *Storage) Slow(by time.Duration) { s.delay.Store(int64(by)) }

func (s *Storage) hook() {
	mem, ok := s.Disk.(*vfs.Mem)
	if !ok {
		return
	}
	mem.SetSyncHook(func(vfs.Op, string) {
		if d := s.delay.Load(); d > 0 {
			time.Sleep(time.Duration(d))
		}
	})
}

// Fill makes the disk full. Empty undoes it.
func (s *Storage) Fill() { s.Mem().SetSpace(s.Mem().Used()) }

// Empty undoes Fill.
func (s *Storage) Empty() { s.Mem().SetSpace(-1) }

// FailSync makes one sync fail: the first one with this operation and file name after as
// many successful ones as after says. Data that this sync should have made durable is
// lost when the machine crashes. Later syncs succeed as if nothing had happened.
func (s *Storage) FailSync(op vfs.Op, match string, after int) {
	s.Mem().Inject(vfs.Rule{Op: op, Match: match, Skip: after, Times: 1, Err: syscall.EIO})
}

// StopsForGood waits until the storage has failed, and checks that it then refuses
// everything.
func (s *Storage) StopsForGood(within time.Duration) {
	s.t.Helper()
	select {
	case <-s.host.Failed():
	case <-time.After(within):
		require.FailNow(s.t, "goes on after a failed sync", s.Name)
	}
	st := s.host.Storage()
	require.ErrorIs(s.t, st.Err(), storage.ErrFailed)
	require.ErrorIs(s.t, st.Err(), syscall.EIO)
	_, err := st.Open(s.t.Context(), session.Open{Session: 1 << 40})
	require.ErrorIs(s.t, err, storage.ErrFailed)
	require.Error(s.t, s.host.Err(), "the process does not hear of it")
}

// Damage flips a bit in the middle of a partition's oldest segment. It returns false if
// there is no segment.
func (s *Storage) Damage(p txn.Partition) bool {
	dirs, err := s.Mem().List(path.Join(s.o.dir(s.Name), "partitions"))
	if err != nil || int(p) >= len(dirs) {
		return false
	}
	return s.flip(path.Join(s.o.dir(s.Name), "partitions", dirs[p]), ".seg", func(size int) int { return size / 2 })
}

// DamageJournal flips a bit in the oldest journal file. The bit is near the beginning,
// where the file has data. DamageJournal returns false if there is no file.
func (s *Storage) DamageJournal() bool {
	return s.flip(path.Join(s.o.dir(s.Name), "journal"), ".journal", func(int) int { return 32 << 10 })
}

func (s *Storage) flip(dir, ending string, at func(size int) int) bool {
	names, err := s.Mem().List(dir)
	if err != nil {
		return false
	}
	for _, name := range names {
		file := path.Join(dir, name)
		b, err := s.Mem().Bytes(file)
		if strings.HasSuffix(name, ending) && err == nil && len(b) > 8<<10 {
			return s.Mem().Flip(file, int64(at(len(b))), 0x10) == nil
		}
	}
	return false
}

// Repair finds the damage of all replicas and repairs it from the other storages, as an
// operator would. It resets closed replicas. If it returns an error, the other storages
// can't help yet. Then try again later.
func (s *Storage) Repair(c *Cluster, m *Model) error {
	s.t.Helper()
	client, ok := c.Operate().Storages.Find(s.Name)
	require.True(s.t, ok)
	ctx := s.t.Context()
	if _, err := client.Scrub(ctx); err != nil {
		return err
	}
	replicas, err := client.Replicas(ctx)
	if err != nil {
		return err
	}
	for _, r := range replicas {
		if r.Closed != nil {
			_, _, err = client.ResetReplica(ctx, r.Partition, r.Promise.Replica.Incarnation, r.Partition%2 == 0)
		} else if len(r.Damage) > 0 {
			m := storageclient.Repair{Partition: r.Partition, Committed: m.High(r.Partition)}
			_, err = client.Repair(ctx, m, c.sourceFor(s, r.Partition))
		}
		if err != nil {
			return err
		}
	}
	if replicas, err = client.Replicas(ctx); err != nil {
		return err
	}
	for _, r := range replicas {
		if r.Closed != nil || len(r.Damage) > 0 {
			err = errors.Join(err, fmt.Errorf("storage %s, partition %d: closed: %v, damaged: %v", s.Name, r.Partition, r.Closed, r.Damage))
		}
	}
	return err
}

var errNoSource = errors.New("no other storage has it")
