package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
)

// Server is a server process.
type Server struct {
	*server.Server
	// Clients is the link from the clients to the server.
	Clients *Link
	// Metadata is the metadata as the server sees it.
	Metadata *Metadata

	t        testing.TB
	net      *memnet.Listener
	grpc     *grpc.Server
	done     chan error
	links    []*Link // to the storages
	storages []*storageclient.Client
	stopped  bool
	ending   func() // called when nobody listens any more; may be nil
}

func (c *Cluster) newServer(store metadata.Store, prepare func(*Server, *server.Options)) *Server {
	s := &Server{t: c.t, Clients: newLink(), Metadata: newMetadata(store, &c.changes, c.outage), net: memnet.Listen("server"), done: make(chan error, 1)}
	storages := map[string]server.Storage{}
	for _, st := range c.Storages {
		l := newLink()
		l.latency = c.o.Latency
		l.lead(st.net)
		if !st.Running() {
			l.lead(nil)
		}
		st.links = append(st.links, l)
		s.links = append(s.links, l)
		client, err := storageclient.New(storageclient.Options{
			Address: st.Name + ":1", ClusterKey: c.o.key(), Name: st.Name, CreateReplicas: true, Dial: l.Dial, Logger: c.o.Logger,
		})
		require.NoError(c.t, err)
		s.storages = append(s.storages, client)
		storages[st.Name] = client
	}
	o := server.Options{
		ClusterKey: c.o.key(), Partitions: c.o.Partitions, Metadata: s.Metadata, Storages: storages, Logger: c.o.Logger,
		ReopenMax: 200 * time.Millisecond,
		HealEvery: -1, // damage stays until the test repairs it
	}
	if c.o.Server != nil {
		c.o.Server(&o)
	}
	prepare(s, &o)
	var err error
	s.Server, err = server.New(o)
	require.NoError(c.t, err)
	s.grpc = grpc.NewServer(s.GRPCOptions()...)
	s.Register(s.grpc)
	go serve(s.grpc, s.net, s.done)
	s.Clients.lead(s.net)
	s.Start()
	return s
}

// Stop stops the process cleanly.
func (s *Server) Stop(ctx context.Context) {
	if s.stopped {
		return
	}
	_ = s.Server.Stop(ctx)
	s.down()
}

// StorageLinks returns the links to the storages, in their order.
func (s *Server) StorageLinks() []*Link { return s.links }

// Hold holds up all links between the server and the storages.
func (s *Server) Hold() {
	for _, l := range s.links {
		l.Hold()
	}
}

// Kill ends the process as if at a single moment. First it cuts all links, so that
// nothing gets out any more.
func (s *Server) Kill() {
	if s.stopped {
		return
	}
	s.Clients.Cut()
	if s.ending != nil {
		s.Metadata.Suffer(Hanging)
		s.ending()
	}
	for _, l := range s.links {
		l.Cut()
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.Server.Stop(ctx)
	s.down()
}

func (s *Server) down() {
	s.stopped = true
	s.Clients.lead(nil)
	if s.ending != nil {
		s.ending()
	}
	s.grpc.Stop()
	require.NoError(s.t, <-s.done)
	_ = s.net.Close()
	for _, c := range s.storages {
		require.NoError(s.t, c.Close())
	}
}
