package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/streams"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/proto/serverpb"
	"github.com/waltz-log/waltz/server/internal/feed"
	"github.com/waltz-log/waltz/server/internal/partition"
)

// Server owns partitions and serves clients. Use New to make one. All methods may be
// called concurrently, and Start and Stop more than once.
type Server struct {
	o       Options
	process uint64 // see serverpb.PingResponse
	cache   *feed.Cache
	// readers limits what feeds and reads hold for clients.
	readers *readers
	// rebuilds limits how many partitions read the end of their log at a time.
	rebuilds chan struct{}
	// keyRoom limits the bytes in which they keep recent idempotency keys.
	keyRoom *semaphore.Weighted
	mu      struct {
		sync.RWMutex
		started, stopped bool
		owned            []*owned        // by number; nil if another server owns the partition
		releasing        map[*owned]bool // given up, but not yet closed
		replies          int             // hand-overs whose answer has not been sent
		handOvers        uint64          // number of partitions that were handed over to other servers
		handedOver       []uint64        // by partition; its number among them
		subscribers      int
	}
	cluster  *knownCluster
	retainer *retainer
	streams  *streams.Group
	member   *member // nil if there is only this server
}

// New makes a server. It does nothing before Start. The error names all mistakes in the
// options.
func New(o Options) (*Server, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &Server{o: o, process: rand.Uint64(), cache: feed.NewCache(o.CacheBytesMax), rebuilds: make(chan struct{}, rebuildsMax), streams: streams.New(errStopping())}
	s.keyRoom = semaphore.NewWeighted(membudget.Keys())
	if s.readers, err = newReaders(o); err != nil {
		return nil, err
	}
	s.mu.owned, s.mu.handedOver = make([]*owned, o.Partitions), make([]uint64, o.Partitions)
	s.mu.releasing = map[*owned]bool{}
	s.cluster = newKnownCluster(o.Metadata, o.ClusterKey)
	s.retainer = newRetainer(o, s.openPartitions)
	if o.Name != "" {
		s.member = newMember(s)
		s.retainer.watcher.AskWith(s.member.probeArchive)
	}
	return s, nil
}

// Register adds the services to a gRPC server. That server must have been made with
// GRPCOptions.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	if s.member == nil {
		clientpb.RegisterWaltzServer(r, &service{Server: s})
	} else {
		clientpb.RegisterWaltzServer(r, memberService{&service{Server: s}})
	}
	serverpb.RegisterContactServer(r, &contactService{server: s})
	serverpb.RegisterServerServer(r, &peerService{server: s})
	healthpb.RegisterHealthServer(r, &health{server: s})
}

// Start begins to open the partitions and returns at once. Ready waits until they are open.
// With Options.Name, these are the partitions that the cluster gives to this server. Then
// Start must be called when the server can be reached at Options.Address.
func (s *Server) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.started || s.mu.stopped {
		return
	}
	s.mu.started = true
	s.retainer.start()
	if s.member != nil {
		s.member.start()
		return
	}
	for p := range s.mu.owned {
		s.mu.owned[p] = s.open(txn.Partition(p), s.o.Generation, "")
	}
}

// readyPoll is how often Ready looks at the partitions.
const readyPoll = 2 * time.Millisecond

// Ready waits until the server's partitions are open. It returns nil if all of them are. If
// damage keeps some closed and all others are open, it returns a *[DamagedError]. If ctx
// ends first, the error says why a partition is not open.
func (s *Server) Ready(ctx context.Context) error {
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	for {
		err := s.notReady()
		if _, damaged := errors.AsType[*DamagedError](err); err == nil || damaged {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		case <-s.streams.Running().Done():
			return errStopping()
		case <-tick.C:
		}
	}
}

// notReady returns why the first closed partition is not open. Partitions that damage
// keeps closed are skipped. If no others are closed, it returns a *DamagedError for them.
func (s *Server) notReady() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch {
	case !s.mu.started || s.mu.stopped:
		return errors.New("server is not running")
	case s.member != nil && !s.member.knows():
		return errors.Join(errors.New("the server does not know yet which partitions it owns"), s.member.metadataErr())
	case s.member != nil && s.ownsNothingLocked():
		return s.member.idle()
	}
	var closed DamagedError
	for i, p := range s.mu.owned {
		if p == nil {
			continue
		}
		err := p.Ready()
		if _, damaged := errors.AsType[*partition.DamagedError](err); err != nil && !damaged {
			return err
		}
		if err != nil {
			closed.Partitions, closed.Errs = append(closed.Partitions, txn.Partition(i)), append(closed.Errs, err)
		}
	}
	if len(closed.Partitions) == 0 {
		return nil
	}
	return &closed
}

// Healthy returns nil if every partition of the server is open, except those that damage keeps
// closed, and at least one is. Otherwise the error says what is not open. It is the answer to
// gRPC's health checks, too. It may be called concurrently.
func (s *Server) Healthy() error {
	err := s.notReady()
	if closed, damaged := errors.AsType[*DamagedError](err); damaged && len(closed.Partitions) < s.o.Partitions {
		return nil
	}
	return err
}

// Stop shuts the server down. It gives its partitions to the other servers, if there are any.
// Then it refuses new transactions, waits until those in flight are committed and answered,
// closes the partitions and ends all streams.
//
// If ctx ends first, transactions in flight are refused as unavailable. They may still be
// committed. The error says in which partitions that can be.
//
// A stream whose client does not take its answers ends only with the gRPC server.
func (s *Server) Stop(ctx context.Context) error {
	if s.member != nil {
		s.member.leave(ctx)
		defer s.member.stop()
	}
	s.streams.Close()
	s.mu.Lock()
	s.mu.stopped = true
	all := slices.AppendSeq(slices.Clone(s.mu.owned), maps.Keys(s.mu.releasing))
	s.mu.Unlock()
	s.retainer.stop()
	err := closeAll(ctx, all)
	s.awaitReplies(ctx)
	s.streams.Stop(ctx)
	return err
}

// ownsNothing reports whether the server owns no partition.
func (s *Server) ownsNothing() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.ownsNothingLocked()
}

func (s *Server) ownsNothingLocked() bool {
	return !slices.ContainsFunc(s.mu.owned, func(o *owned) bool { return o != nil })
}

func closeAll(ctx context.Context, partitions []*owned) error {
	errs := make([]error, len(partitions))
	var wg sync.WaitGroup
	for i, p := range partitions {
		if p != nil {
			wg.Go(func() { errs[i] = p.Close(ctx) })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// partition returns an owned partition, or an error that says why there is none.
func (s *Server) partition(p txn.Partition) (*owned, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch {
	case p < 0 || int(p) >= s.o.Partitions:
		return nil, wire.Refuse(wire.NoPartition, "%d, the log has 0 to %d", p, s.o.Partitions-1)
	case s.mu.stopped:
		return nil, errStopping()
	case s.mu.owned[p] == nil:
		return nil, wire.Refuse(wire.NotOwner, "partition %d", p)
	}
	return s.mu.owned[p], nil
}

// checkCluster refuses a client that wants another cluster. An empty key matches all
// clusters.
func (s *Server) checkCluster(key string) error {
	if key == "" || key == s.o.ClusterKey {
		return nil
	}
	return wire.Refuse(wire.OtherCluster, "the client wants the log with key %q, this is %q: if the log was restored from a backup, restart the application", key, s.o.ClusterKey)
}

func errStopping() error { return wire.Refuse(wire.ShuttingDown, "send it again, elsewhere or later") }
