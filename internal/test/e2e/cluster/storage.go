package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/storage/host"
)

const storageDir = "/storage"

// Storage is a storage process with its machine. Only one goroutine at a time may use it.
type Storage struct {
	Name string
	Disk vfs.FS // a *vfs.Mem, unless Options.Disk is set

	t     testing.TB
	o     *Options
	links []*Link // from the servers and from the operator
	net   *memnet.Listener
	host  *host.Host
	grpc  *grpc.Server
	done  chan error
	delay atomic.Int64 // additional time for each sync, in ns
}

// Running reports whether the process runs.
func (s *Storage) Running() bool { return s.host != nil }

// Mem returns the disk if it is in memory. Otherwise it panics.
func (s *Storage) Mem() *vfs.Mem { return s.Disk.(*vfs.Mem) }

// Start starts the process on the present contents of its disk.
func (s *Storage) Start() {
	s.t.Helper()
	require.NoError(s.t, s.TryStart())
}

// TryStart is like Start, but returns the error.
func (s *Storage) TryStart() error {
	o := host.Options{Name: s.Name, Storage: storage.Options{FS: s.Disk, Dir: s.o.dir(s.Name), Logger: s.o.Logger}}
	if s.o.Storage != nil {
		s.o.Storage(&o.Storage)
	}
	s.hook()
	h, err := host.New(context.Background(), o)
	if err != nil {
		return fmt.Errorf("start storage %s: %w", s.Name, err)
	}
	s.host, s.net, s.done = h, memnet.Listen(s.Name), make(chan error, 1)
	s.grpc = grpc.NewServer(h.GRPCOptions()...)
	h.Register(s.grpc)
	go serve(s.grpc, s.net, s.done)
	for _, l := range s.links {
		l.lead(s.net)
	}
	return nil
}

// Stop stops the process cleanly.
func (s *Storage) Stop() {
	if s.host == nil {
		return
	}
	err := s.host.Stop()
	if err != nil && !errors.Is(err, storage.ErrFailed) && !errors.Is(err, storage.ErrFull) {
		require.NoError(s.t, err, s.Name)
	}
	s.down()
}

// Crash stops the machine. The seed decides which of the data that was not synced is
// lost.
func (s *Storage) Crash(seed uint64) {
	s.vanish(func() vfs.FS { return s.Mem().CrashClone(seed) })
}

// Restart calls Crash and then Start.
func (s *Storage) Restart(seed uint64) {
	s.Crash(seed)
	s.Start()
}

// Kill kills the process. Everything that it wrote stays, because its machine goes on.
func (s *Storage) Kill() { s.vanish(func() vfs.FS { return s.Mem().Clone() }) }

// vanish ends a process as if at a single moment. First it cuts the process off, so that
// nothing gets out any more. Then it replaces the disk by a copy, so that later writes of
// the process have no effect.
func (s *Storage) vanish(disk func() vfs.FS) {
	if s.host == nil {
		return
	}
	for _, l := range s.links {
		l.lead(nil)
		l.Break()
	}
	after := disk()
	s.Mem().SetSyncHook(nil)
	_ = s.host.Stop()
	s.down()
	s.Disk = after
}

// serve serves until the server is stopped, which may be before it has begun.
func serve(g *grpc.Server, l *memnet.Listener, done chan<- error) {
	if err := g.Serve(l); !errors.Is(err, grpc.ErrServerStopped) {
		done <- err
	}
	close(done)
}

func (s *Storage) down() {
	for _, l := range s.links {
		l.lead(nil)
	}
	s.grpc.Stop()
	require.NoError(s.t, <-s.done)
	_ = s.net.Close()
	s.host = nil
}

// Wipe gives the storage an empty disk. The process must be stopped.
func (s *Storage) Wipe() { s.Disk = vfs.NewMem() }

// Links returns the links to this storage, from each server and from the operator.
func (s *Storage) Links() []*Link { return s.links }

// Cut cuts all links to the storage. Mend undoes it.
func (s *Storage) Cut() {
	for _, l := range s.links {
		l.Cut()
	}
}

// Hold holds up all links to the storage. Mend undoes it.
func (s *Storage) Hold() {
	for _, l := range s.links {
		l.Hold()
	}
}

// Mend undoes Cut and Hold.
func (s *Storage) Mend() {
	for _, l := range s.links {
		l.Mend()
	}
}

// Records returns a partition's records up to last. The replica must have them.
func (s *Storage) Records(ctx context.Context, p txn.Partition, last txn.ID) (record.Frame, error) {
	var all record.Frame
	for next := txn.ID(0); next <= last; {
		f, err := s.host.Storage().Read(ctx, p, next, last, 1<<20)
		if err != nil {
			return nil, fmt.Errorf("storage %s: %w", s.Name, err)
		}
		span, err := f.Check()
		if err != nil {
			return nil, fmt.Errorf("storage %s: %w", s.Name, err)
		}
		all, next = append(all, f...), span.Last+1
	}
	return all, nil
}

// Last returns the ID of a replica's last record.
func (s *Storage) Last(p txn.Partition) (txn.ID, error) {
	st := s.host.Storage()
	if st == nil {
		return txn.None, storage.ErrNoReplica
	}
	state, err := st.State(p)
	if err != nil {
		return txn.None, err
	}
	return state.Last, nil
}

// Host returns the process, or nil if it does not run.
func (s *Storage) Host() *host.Host { return s.host }

// Join makes a storage with an empty disk a part of the cluster, as the first call from a
// server would. It restarts the storage.
func (s *Storage) Join() {
	s.t.Helper()
	if s.host.Storage() != nil {
		return
	}
	s.Stop()
	change := s.o.Storage
	defer func() { s.o.Storage = change }()
	s.o.Storage = func(o *storage.Options) {
		if change != nil {
			change(o)
		}
		o.ClusterKey = s.o.key()
	}
	s.Start()
}

// describe returns the state of a replica, for the message of a failed test.
func (s *Storage) describe(p txn.Partition) string {
	if !s.Running() || s.host.Storage() == nil {
		return s.Name + " does not run"
	}
	st := s.host.Storage()
	state, err := st.State(p)
	return fmt.Sprintf("%s: %+v, full: %v, failed: %v, state: %v", s.Name, state, st.Full(), st.Err(), err)
}
