package server

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/proto/serverpb"
)

var (
	errDeserted = errors.New("the server has ended")
	errStranger = fmt.Errorf("%w, and another one answers at its address", errDeserted)
)

// contactService tells other servers who this one is.
type contactService struct {
	serverpb.UnimplementedContactServer
	server *Server
}

// Ping implements serverpb.ContactServer.
func (c *contactService) Ping(context.Context, *serverpb.PingRequest) (*serverpb.PingResponse, error) {
	s := c.server
	s.mu.RLock() // a server that hangs with this lock can't serve, so it must not answer
	defer s.mu.RUnlock()
	return &serverpb.PingResponse{ClusterKey: s.o.ClusterKey, Name: s.o.Name, Process: s.process}, nil
}

func (p *peers) ping(ctx context.Context, address string) (*serverpb.PingResponse, error) {
	conn, err := p.conn(address)
	if err != nil {
		return nil, err
	}
	return serverpb.NewContactClient(conn).Ping(ctx, &serverpb.PingRequest{})
}

// probe returns no error if a server answers. A refusal is an answer, too: it may come from an older
// release, or say that something is wrong with this server.
func (p *peers) probe(ctx context.Context, s metadata.Server) (process uint64, err error) {
	r, err := p.ping(ctx, s.Address)
	switch code := status.Code(err); {
	case err == nil && (r.GetClusterKey() != p.clusterKey || r.GetName() != s.Name):
		return 0, errStranger
	case err == nil, code == codes.Unimplemented, code == codes.PermissionDenied:
		return r.GetProcess(), nil
	case code == codes.Unavailable && p.refuses(ctx, s.Address):
		return 0, errDeserted
	}
	return 0, err
}

// checkAddress returns an error if another process answers at this server's address. No answer
// proves nothing: not every network lets a machine reach itself at its public address.
func (m *member) checkAddress(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, firstProbeMax)
	defer cancel()
	r, err := m.peers.ping(ctx, m.s.o.Address)
	who := fmt.Sprintf("server %q", r.GetName())
	switch {
	case status.Code(err) == codes.Unimplemented:
		who = "another process"
	case err != nil, r.GetProcess() == m.s.process:
		return nil
	case r.GetClusterKey() != m.s.o.ClusterKey:
		who += " of another cluster"
	}
	return fmt.Errorf("%s answers at this server's address %s: give each server an address of its own (--advertise)", who, m.s.o.Address)
}
