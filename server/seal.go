package server

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/proto/clientpb"
)

// Seal implements clientpb.WaltzServer.
//
// A store session reads the seal after it has fenced all earlier sessions (I3), and keeps that answer.
// So if the seal is stored, and a sealed session is then confirmed as the latest, nothing can commit.
func (s *service) Seal(ctx context.Context, r *clientpb.SealRequest) (*clientpb.SealResponse, error) {
	p, err := s.of(r.GetClusterKey(), r.GetPartition())
	if err != nil {
		return nil, wire.Status(err)
	}
	sealed := !r.GetUndo()
	if err := s.onMetadata(ctx, r.GetClusterKey(), func(ctx context.Context) error { return s.saveSealed(ctx, sealed) }); err != nil {
		return nil, err
	}
	switch session := p.session.Load(); {
	case session == nil:
	case session.Sealed() != sealed:
		session.Switch()
	case session.Confirm(ctx) == nil:
		return &clientpb.SealResponse{HighWaterMark: int64(session.High())}, nil
	}
	return nil, wire.Status(wire.Refuse(wire.Unavailable, "partition %d has not opened again yet", r.GetPartition()))
}

// saveSealed stores or removes the seal. It stores none while a server runs that would not obey it.
func (s *service) saveSealed(ctx context.Context, sealed bool) error {
	servers, err := metadata.ListServerEntries(ctx, s.o.Metadata)
	if err != nil {
		return err
	}
	for _, e := range servers {
		if sealed && e.Protocol < version.Seals {
			return fmt.Errorf("server %s runs a release before 0.5.0: upgrade it first", e.Name)
		}
	}
	return metadata.SaveSealed(ctx, s.o.Metadata, sealed)
}
