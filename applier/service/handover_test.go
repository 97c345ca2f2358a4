package service_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/waltz"
)

// refusing returns the site with a proxy before its log. While there is a refusal, the proxy gives that to whoever
// asks for the end of a partition.
func (s site) refusing(refusal *atomic.Pointer[wire.Error]) site {
	scheme := s.log.Scheme()
	direct, err := scheme.Open(s.t.Context(), nil)
	require.NoError(s.t, err)
	log, err := grpc.NewClient("passthrough:///log", grpc.WithContextDialer(direct.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(s.t, err)

	proxy := grpc.NewServer(grpc.WaitForHandlers(true), grpc.UnknownServiceHandler(func(_ any, caller grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(caller)
		if why := refusal.Load(); why != nil && method == clientpb.Waltz_HighWaterMark_FullMethodName {
			return wire.Status(why)
		}
		return forwardCall(caller, log, method)
	}))
	listener := memnet.Listen("proxy")
	go func() { _ = proxy.Serve(listener) }()
	s.t.Cleanup(func() {
		proxy.Stop()
		require.NoError(s.t, log.Close())
	})

	scheme.Open = func(context.Context, *url.URL) (waltz.Transport, error) {
		dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.Dial(ctx) }
		return waltz.Transport{Addresses: direct.Addresses, Dial: dial}, nil
	}
	s.Schemes = []waltz.Scheme{scheme}
	return s
}

// forwardCall passes on the messages of any call. An empty message keeps the fields that it does not know.
func forwardCall(caller grpc.ServerStream, to *grpc.ClientConn, method string) error {
	headers, _ := metadata.FromIncomingContext(caller.Context())
	callee, err := to.NewStream(metadata.NewOutgoingContext(caller.Context(), headers), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}

	copyAll := func(receive, send func(any) error) (err error) {
		for err == nil {
			message := new(emptypb.Empty)
			if err = receive(message); err == nil {
				err = send(message)
			}
		}
		return err
	}
	go func() { // ends with the call
		_ = copyAll(caller.RecvMsg, callee.SendMsg)
		_ = callee.CloseSend()
	}()

	if err := copyAll(callee.RecvMsg, caller.SendMsg); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// Otherwise all instances would leave the balancer together, although their requests only have to wait.
func TestAnInstanceStaysReadyDuringASlowHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refusal atomic.Pointer[wire.Error]
		r := onSQLite(t, 1).refusing(&refusal).start(bank...)
		r.put(funded{"a", 1})

		for range 2 {
			require.NoError(t, r.Check(t.Context()))

			refusal.Store(wire.Refuse(wire.Unavailable, "partition 0 is not open: no majority of its storages answers"))
			require.EqualError(t, r.Check(t.Context()), "partition 0 of the log does not answer")

			// All releases of the server send this text. Each check takes a second.
			refusal.Store(wire.Refuse(wire.Unavailable, "partition 0 is not open: it is being opened"))
			for began := time.Now(); time.Since(began) < 5*time.Second; {
				require.NoError(t, r.Check(t.Context()))
			}
			require.EqualError(t, r.Check(t.Context()), "partition 0 of the log is being opened")

			refusal.Store(nil)
		}
	})
}
