package server

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/serverpb"
	"github.com/waltz-log/waltz/server/internal/partition"
)

// peerService answers the other servers of the cluster.
type peerService struct {
	serverpb.UnimplementedServerServer
	server *Server
}

// HandOver implements serverpb.ServerServer.
func (s *peerService) HandOver(ctx context.Context, r *serverpb.HandOverRequest) (*serverpb.HandOverResponse, error) {
	if err := s.server.checkCluster(r.GetClusterKey()); err != nil {
		return nil, wire.Status(err)
	}
	p := txn.Partition(r.GetPartition())
	owned, err := s.server.partition(p)
	if err != nil || owned.generation.Load() >= r.GetGeneration() {
		return &serverpb.HandOverResponse{}, nil //nolint:nilerr // there is nothing to hand over
	}
	if err := s.server.handOver(ctx, p); err != nil {
		return nil, wire.Status(wire.Refuse(wire.Unavailable, "%v", err))
	}
	return &serverpb.HandOverResponse{}, nil
}

// Leaders implements serverpb.ServerServer.
func (s *peerService) Leaders(ctx context.Context, r *serverpb.LeadersRequest) (*serverpb.LeadersResponse, error) {
	if err := s.server.checkCluster(r.GetClusterKey()); err != nil {
		return nil, wire.Status(err)
	}
	own := version.Own()
	all := &serverpb.LeadersResponse{Protocol: int32(own.Protocol), Release: own.Release}
	all.DiskLow = s.server.o.DiskLow != nil && s.server.o.DiskLow()
	_, leaders, _ := s.server.Leaders(ctx) // never fails
	for p, is := range leaders {
		leader := &serverpb.Leader{Partition: int32(p), Open: is.Open, Session: int64(is.Session), HighWaterMark: int64(is.HighWaterMark), Problem: is.Problem}
		leader.TrimWaitsFor = strings.ToValidUTF8(is.TrimWaitsFor, "?")
		leader.TrimTrouble = is.TrimTrouble
		leader.ClockAheadUs = is.ClockAhead.Microseconds()
		for storage, why := range is.Unfit {
			leader.Unfit = append(leader.Unfit, &serverpb.Unfit{Storage: storage, Problem: why.Error(), GivenUp: errors.Is(why, session.ErrGivenUp)})
		}
		if r.GetDetails() && is.Details != nil {
			var err error
			if leader.Details, err = detailsTo(is.Details); err != nil {
				return nil, wire.Status(err)
			}
		}
		all.Leaders = append(all.Leaders, leader)
	}
	if r.GetTraffic() {
		all.Traffic = trafficTo(s.server.Stats().Partitions)
	}
	return all, nil
}

func trafficTo(partitions []PartitionStats) *serverpb.Traffic {
	t := &serverpb.Traffic{Latency: make([]uint64, len(partition.LatencyBounds)+1)}
	for _, bound := range partition.LatencyBounds {
		t.LatencyBoundsUs = append(t.LatencyBoundsUs, bound.Microseconds())
	}
	for i := range partitions {
		p := &partitions[i]
		t.Conflicts += p.Refused[wire.LockConflict] + p.Refused[wire.Stale]
		for bucket, n := range p.CommitLatency {
			t.Latency[bucket] += n
		}
	}
	return t
}

func detailsTo(d *status.Details) (*serverpb.Details, error) {
	state, err := json.Marshal(d.State)
	details := &serverpb.Details{State: state}
	for storage, failure := range d.Out {
		details.Out = append(details.Out, &serverpb.Out{Storage: storage, Failure: strings.ToValidUTF8(failure, "?")})
	}
	return details, err
}
