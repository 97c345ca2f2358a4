package server

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/waltz-log/waltz/internal/rpc/wire"
)

const (
	// The windows are how much a client may send before the server reads it, on one
	// stream and on one connection. So they limit the memory that one client can occupy.
	// 1 MiB is enough for 1 GB/s at a round trip of 1 ms.
	streamWindow     = 1 << 20
	connectionWindow = 4 << 20
	socketBuffer     = 256 << 10
	headerBytesMax   = 16 << 10
	streamsMax       = 20_000
	keepaliveIdle    = 30 * time.Second
	keepaliveTimeout = 10 * time.Second
	keepaliveMin     = 5 * time.Second
)

// GRPCOptions returns the options for the gRPC server that this server is registered
// with. They set the codec, the message limits, and the sizes of buffers and windows.
// Callers may add other options, such as credentials and interceptors.
func (s *Server) GRPCOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(wire.Codec()),
		grpc.MaxRecvMsgSize(s.o.GroupBytesMax),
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
