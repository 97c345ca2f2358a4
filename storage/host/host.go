package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/rpc/bufpool"
	"github.com/waltz-log/waltz/internal/rpc/streams"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/storagepb"
	"github.com/waltz-log/waltz/storage"
)

// Options says which storage a Host serves, and how much the calls may use.
type Options struct {
	// Storage are the options of the storage. ClusterKey may be empty. Then the storage
	// belongs to the cluster that its folder names. If the folder is empty, the storage
	// joins the cluster of the first server that calls.
	Storage storage.Options
	// Name is the name of the storage in the metadata. A caller that wants another storage
	// is refused. Otherwise one disk under two names would count as a majority. If Name is
	// empty, nobody is refused for this reason.
	Name string
	// ReadsMax is how many reads may run at the same time. Others wait, so that replicas
	// that catch up don't slow down appends. Default 4, at least 1.
	ReadsMax int
	// ReadBytesMax is how many bytes one read returns at most, unless a single record is
	// larger. Default 4 MiB, at least 4 KiB.
	ReadBytesMax int
}

// Host makes one storage available to servers and operators over gRPC. Use New to make
// one. All methods may be called concurrently.
type Host struct {
	o        Options
	logger   *slog.Logger
	pool     *bufpool.Pool
	reads    chan struct{}
	streams  *streams.Group
	servers  atomic.Int64  // streams of appends; each connected server has one
	failed   chan struct{} // closed when the storage has failed
	watching sync.WaitGroup
	peers    *peers
	leaving  leaving

	mu struct {
		sync.Mutex
		storage *storage.Storage // nil while the storage belongs to no cluster
		empty   io.Closer        // lock of the empty folder while storage is nil
		stopped bool
	}
}

// New opens the storage. If the folder is empty and the options have no cluster key,
// the storage is opened later, by the first call of a server.
func New(ctx context.Context, o Options) (*Host, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	h := &Host{o: o, logger: o.Storage.Logger, pool: bufpool.New(), reads: make(chan struct{}, o.ReadsMax), streams: streams.New(storage.ErrClosed), failed: make(chan struct{})}
	key, err := h.clusterKey()
	switch {
	case err == nil && key != "":
		err = h.open(ctx, key)
	case err == nil:
		h.mu.empty, err = storage.Reserve(o.Storage)
	}
	if err != nil {
		return nil, err
	}
	h.peers = loadPeers(o.Storage.FS, o.Storage.Dir, h.logger)
	return h, nil
}

func (o Options) withDefaults() (Options, error) {
	var m options.Mistakes
	options.AtLeast(&m, "ReadsMax", &o.ReadsMax, 4, 1)
	options.AtLeast(&m, "ReadBytesMax", &o.ReadBytesMax, 4<<20, 4<<10)
	o.Storage.Logger = cmp.Or(o.Storage.Logger, slog.Default())
	if o.Storage.FS == nil {
		o.Storage.FS = vfs.OS{}
	}
	if o.Name != "" {
		o.Storage.Logger = o.Storage.Logger.With("storage", o.Name)
	}
	return o, errors.Join(o.Storage.Check(), m.Err("storage host options"))
}

const (
	// The windows limit how much a server may send before the storage has written it. They
	// hold only a few messages, so that most of what a slow disk can't take waits in the
	// server. The server has a limit for each storage.
	streamWindow     = 4 << 20
	connectionWindow = 8 << 20
	socketBuffer     = 256 << 10
	headerBytesMax   = 16 << 10
	streamsMax       = 10_000
	messageMax       = record.DataMax + 1<<20 // room for the largest record
	keepaliveIdle    = 10 * time.Second
	keepaliveTimeout = 5 * time.Second
	keepaliveMin     = time.Second
)

// GRPCOptions returns the options that the gRPC server needs to serve this host. The caller
// may add others, for example credentials and interceptors.
func (h *Host) GRPCOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(wire.Codec()),
		experimental.BufferPool(h.pool),
		grpc.MaxRecvMsgSize(messageMax),
		grpc.MaxSendMsgSize(messageMax),
		grpc.MaxHeaderListSize(headerBytesMax),
		grpc.MaxConcurrentStreams(streamsMax),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(connectionWindow),
		grpc.ReadBufferSize(socketBuffer),
		grpc.WriteBufferSize(socketBuffer),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveIdle, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveMin, PermitWithoutStream: true}),
	}
}

// Register adds the services of the host to a gRPC server. The server must have been
// created with the options from GRPCOptions.
func (h *Host) Register(r grpc.ServiceRegistrar) {
	r.RegisterService(serviceDesc(), &service{Host: h})
	storagepb.RegisterStorageAdminServer(r, &adminService{Host: h})
	healthpb.RegisterHealthServer(r, &healthService{host: h})
}

// Storage returns the storage, or nil while it belongs to no cluster.
func (h *Host) Storage() *storage.Storage {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.storage
}

// Failed returns a channel that is closed when the storage has failed. Err says why. A
// failed storage does not recover, so the process should end.
func (h *Host) Failed() <-chan struct{} { return h.failed }

// Err returns why the storage has failed, or nil if it has not failed.
func (h *Host) Err() error {
	if st := h.Storage(); st != nil {
		return st.Err()
	}
	return nil
}

// Healthy returns why the storage takes no appends: it has failed, or its disk is full. Otherwise
// it returns nil.
func (h *Host) Healthy() error {
	st := h.Storage()
	if st == nil {
		return nil
	}
	if err := st.Err(); err != nil {
		return err
	}
	return st.Refusing()
}

// Stop ends all streams and closes the storage. Appends that were accepted are written
// first. Stop the gRPC server afterwards. Until then, new calls are refused. Stop may be
// called more than once.
func (h *Host) Stop() error {
	h.mu.Lock()
	h.mu.stopped = true
	st := h.mu.storage
	err := h.releaseLocked()
	h.mu.Unlock()
	h.streams.Stop(context.Background())
	h.peers.close()
	if st != nil {
		err = st.Close()
	}
	h.watching.Wait()
	return err
}

// watch closes h.failed when the storage has failed.
func (h *Host) watch(st *storage.Storage) {
	<-st.Done()
	if st.Err() != nil {
		close(h.failed)
	}
}

// service implements the gRPC service for servers. It is a type of its own so that Host
// does not export its methods.
type service struct {
	storagepb.UnimplementedStorageServer
	*Host
}

// healthService implements the gRPC health protocol, without Watch. The answer is
// "serving" if the storage belongs to a cluster and has not failed.
type healthService struct {
	healthpb.UnimplementedHealthServer
	host *Host
}

// Check implements the gRPC health protocol.
func (h *healthService) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	status := healthpb.HealthCheckResponse_SERVING
	if st := h.host.Storage(); st == nil || st.Err() != nil {
		status = healthpb.HealthCheckResponse_NOT_SERVING
	}
	return &healthpb.HealthCheckResponse{Status: status}, nil
}

// Describe implements the gRPC service.
func (s *service) Describe(context.Context, *storagepb.DescribeRequest) (*storagepb.DescribeResponse, error) {
	own := version.Own()
	r := &storagepb.DescribeResponse{Name: s.o.Name, Protocol: int32(own.Protocol), Release: own.Release}
	st := s.Storage()
	if st == nil {
		return r, nil
	}
	r.ClusterKey, r.Start, r.Full = st.ClusterKey(), uint64(st.Start()), st.Stats().Full
	d := st.Disk()
	r.DiskSizeBytes, r.DiskFreeBytes, r.DiskReserveBytes, r.DiskLow, r.LogBytes = d.SizeBytes, d.FreeBytes, d.ReserveBytes, d.Low, d.LogBytes
	if err := st.Err(); err != nil {
		r.Failed = fmt.Sprint(err)
	}
	return r, nil
}
