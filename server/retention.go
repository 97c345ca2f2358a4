package server

import (
	"context"

	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/proto/clientpb"
)

// Retention implements clientpb.WaltzServer.
func (s *service) Retention(ctx context.Context, r *clientpb.RetentionRequest) (*clientpb.RetentionResponse, error) {
	var setting metadata.Retention
	err := s.onKinds(ctx, r.GetClusterKey(), func(ctx context.Context) (err error) {
		setting, _, err = metadata.LoadRetention(ctx, s.o.Metadata)
		return err
	})
	if err != nil {
		return nil, err
	}
	answer := &clientpb.RetentionResponse{
		Bytes:   setting.Bytes,
		AgeUs:   setting.Age.Microseconds(),
		Discard: setting.Discard,
		Archive: setting.Archive,
	}
	for _, e := range setting.Earlier {
		sent := &clientpb.EarlierArchive{Address: e.Address, ClusterKey: e.ClusterKey}
		for _, cut := range e.Cuts {
			sent.Cuts = append(sent.Cuts, int64(cut))
		}
		answer.Earlier = append(answer.Earlier, sent)
	}
	return answer, nil
}
