package server

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/importindex"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/server/internal/imports"
)

// ImportIndex implements clientpb.WaltzServer.
func (s *service) ImportIndex(ctx context.Context, r *clientpb.ImportIndexRequest) (*clientpb.ImportIndexResponse, error) {
	p := txn.Partition(r.GetPartition())
	if p < 0 || int(p) >= s.o.Partitions {
		return nil, wire.Status(wire.Refuse(wire.NoPartition, "%d, the log has 0 to %d", p, s.o.Partitions-1))
	}
	answer := &clientpb.ImportIndexResponse{}
	return answer, s.onKinds(ctx, r.GetClusterKey(), func(ctx context.Context) error {
		x, err := imports.Merge(ctx, s.o.Metadata, p, importindex.Decode(r.GetJson()))
		if err == nil {
			answer.Json = x.Encode()
		}
		return err
	})
}
