package server

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server/internal/replication"
)

// generation returns the generation with which the next store session of a partition is claimed.
//
// If the metadata can go back, a higher generation need not be a later one. A server may remember
// one of a lost assignment, or may have written it into the partition's state. Then only the
// current assignment decides, which is read after the state.
func (s *Server) generation(ctx context.Context, o *owned, p txn.Partition) (int64, error) {
	if s.member == nil || !replication.HoldsMetadata(s.o.Storages) {
		return o.generation.Load(), nil
	}
	state, _, err := metadata.LoadPartition(ctx, s.o.Metadata, p)
	if err != nil {
		return 0, err
	}
	a, _, err := metadata.LoadAssignment(ctx, s.o.Metadata)
	if err != nil {
		return 0, err
	}
	if owns, _ := assign.Duty(s.member.self(), p, a, nil); !owns {
		s.member.kick()
		return 0, session.ErrReassigned
	}
	return max(state.Generation, a.Partitions[p].Generation), nil
}
