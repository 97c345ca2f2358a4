package server

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/proto/clientpb"
)

// Ancestors implements clientpb.WaltzServer.
func (s *service) Ancestors(ctx context.Context, r *clientpb.AncestorsRequest) (*clientpb.AncestorsResponse, error) {
	answer := &clientpb.AncestorsResponse{}
	return answer, s.onMetadata(ctx, r.GetClusterKey(), func(ctx context.Context) error {
		all, err := s.cluster.ancestors(ctx)
		for _, a := range all {
			sent := &clientpb.Ancestor{ClusterKey: a.Key, RestoredAtUs: a.RestoredAt.UnixMicro(), Backup: a.Backup, Moved: a.Moved}
			sent.Cuts = xslices.Integers[int64](a.Cuts)
			answer.Ancestors = append(answer.Ancestors, sent)
		}
		return err
	})
}
