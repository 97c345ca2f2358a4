package server

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/proto/clientpb"
)

// kindsTimeout is how long a call of a client waits for the metadata.
const kindsTimeout = 5 * time.Second

// DeclareKinds implements clientpb.WaltzServer.
func (s *service) DeclareKinds(ctx context.Context, r *clientpb.DeclareKindsRequest) (*clientpb.DeclareKindsResponse, error) {
	return &clientpb.DeclareKindsResponse{}, s.onMetadata(ctx, r.GetClusterKey(), func(ctx context.Context) error {
		return metadata.AddKinds(ctx, s.o.Metadata, r.GetNames())
	})
}

// Kinds implements clientpb.WaltzServer.
func (s *service) Kinds(ctx context.Context, r *clientpb.KindsRequest) (*clientpb.KindsResponse, error) {
	var names []string
	err := s.onMetadata(ctx, r.GetClusterKey(), func(ctx context.Context) (err error) {
		names, err = metadata.LoadKinds(ctx, s.o.Metadata)
		return err
	})
	return &clientpb.KindsResponse{Names: names}, err
}

// onMetadata calls do, which uses the metadata, and returns the status for the client. A server that
// stops does not wait for the metadata.
func (s *service) onMetadata(ctx context.Context, clusterKey string, do func(context.Context) error) error {
	if err := s.checkCluster(clusterKey); err != nil {
		return wire.Status(err)
	}
	ctx, cancel := context.WithTimeout(ctx, kindsTimeout)
	defer cancel()
	defer context.AfterFunc(s.streams.Running(), cancel)()
	switch err := do(ctx); {
	case err == nil:
		return nil
	case metadata.IsStoreError(err) && !errors.Is(err, metadata.ErrValue):
		return wire.Status(wire.Refuse(wire.Unavailable, "%v", err))
	default:
		return wire.Status(wire.Refuse(wire.Invalid, "%v", err))
	}
}
