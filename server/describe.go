package server

import (
	"context"

	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/server/internal/replication"
)

// memberService is the service of a server that is one of several.
type memberService struct{ *service }

// Describe implements clientpb.WaltzServer. It adds what a client needs to get away from a server
// that has fallen silent.
func (s memberService) Describe(ctx context.Context, r *clientpb.DescribeRequest) (*clientpb.DescribeResponse, error) {
	_ = grpc.SetHeader(ctx, s.member.roster().Header()) // a client does without it
	return s.service.Describe(ctx, r)
}

func (m *member) roster() wire.Roster {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := wire.Roster{Servers: m.addresses}
	if m.err != nil && replication.HoldsMetadata(m.s.o.Storages) {
		return r // its generations may be lost ones, which must not outrank the current ones
	}
	for _, o := range m.assignment.Partitions {
		r.Changes += o.Generation
	}
	return r
}
