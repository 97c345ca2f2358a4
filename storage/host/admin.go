package host

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/proto/storagepb"
	"github.com/waltz-log/waltz/storage"
)

// adminService implements the gRPC service for operators.
type adminService struct {
	storagepb.UnimplementedStorageAdminServer
	*Host
}

// ListReplicas implements the gRPC service.
func (s *adminService) ListReplicas(ctx context.Context, r *storagepb.ListReplicasRequest) (*storagepb.ListReplicasResponse, error) {
	st, err := s.ofAny(ctx)
	if err != nil {
		return nil, status(err)
	}
	only := xslices.Integers[txn.Partition](r.GetPartitions())
	for _, p := range only {
		if r.GetWithdraw() != 0 {
			s.leaving.withdraw(p, r.GetWithdraw())
		}
		if r.GetAnnounce() != 0 {
			s.leaving.announce(p, r.GetAnnounce())
		}
	}
	leaving := s.leaving.now() // before the list: an announcement ends when its change is visible
	all, err := st.List(ctx, only...)
	if err != nil {
		return nil, status(err)
	}
	answer := &storagepb.ListReplicasResponse{}
	answer.Name, answer.Storages = s.peers.storages()
	for _, d := range all {
		report := replicaProto(&d)
		report.Leaving = leaving[d.Partition]
		if d.Promise.Installed > 0 {
			report.Members = s.peers.members(d.Partition)
		}
		answer.Replicas = append(answer.Replicas, report)
	}
	return answer, nil
}

func replicaProto(d *storage.ReplicaReport) *storagepb.ReplicaReport {
	r := &storagepb.ReplicaReport{
		Partition: int32(d.Partition), Incarnation: uint64(d.Promise.Replica.Incarnation),
		Promised: int64(d.Promise.Promised), Installed: int64(d.Promise.Installed),
		Last: int64(d.Promise.Last), Committed: int64(d.Promise.Committed), Map: storagewire.MapProto(d.Promise.Map),
		Service: storagepb.ReplicaService(d.Service), Segments: int64(d.Segments), Bytes: d.Bytes,
		NewestUs: int64(d.Newest), Damage: damages(d.Damage),
		LocalStart: int64(d.Promise.Start), Setting: d.Setting,
	}
	if d.OldestReadable {
		r.OldestUs = int64(d.Oldest)
	}
	if d.ClosedBy != nil {
		r.Closed = damageOf(d.ClosedBy).Proto()
	}
	return r
}

func damages(all []*storage.DamagedError) []*storagepb.Damage {
	return xslices.Map(all, func(d *storage.DamagedError) *storagepb.Damage { return damageOf(d).Proto() })
}

// CreateReplica implements the gRPC service.
func (s *adminService) CreateReplica(ctx context.Context, r *storagepb.CreateReplicaRequest) (*storagepb.CreateReplicaResponse, error) {
	st, err := s.of(ctx)
	if err != nil {
		return nil, status(err)
	}
	self, err := st.CreateReplica(ctx, txn.Partition(r.GetPartition()))
	return &storagepb.CreateReplicaResponse{Incarnation: uint64(self.Incarnation)}, status(err)
}

// RemoveReplica implements the gRPC service.
func (s *adminService) RemoveReplica(ctx context.Context, r *storagepb.RemoveReplicaRequest) (*storagepb.RemoveReplicaResponse, error) {
	st, err := s.ofAny(ctx)
	if err == nil {
		m := storage.Remove{Partition: txn.Partition(r.GetPartition()), Incarnation: session.Incarnation(r.GetIncarnation()), Keep: r.GetKeep()}
		err = s.leaving.do(m.Partition, r.GetAnnounced(), func() error { return st.RemoveReplica(ctx, m) })
	}
	return &storagepb.RemoveReplicaResponse{}, status(err)
}

// SetAvailable implements the gRPC service.
func (s *adminService) SetAvailable(ctx context.Context, r *storagepb.SetAvailableRequest) (*storagepb.SetAvailableResponse, error) {
	st, err := s.ofAny(ctx)
	if err == nil {
		err = st.SetAvailable(ctx, txn.Partition(r.GetPartition()), r.GetAvailable())
	}
	return &storagepb.SetAvailableResponse{}, status(err)
}

// ResetReplica implements the gRPC service.
func (s *adminService) ResetReplica(ctx context.Context, r *storagepb.ResetReplicaRequest) (*storagepb.ResetReplicaResponse, error) {
	st, err := s.ofAny(ctx)
	if err != nil {
		return nil, status(err)
	}
	m := storage.Reset{Partition: txn.Partition(r.GetPartition()), Incarnation: session.Incarnation(r.GetIncarnation()), Keep: r.GetKeep()}
	var done storage.ResetDone
	err = s.leaving.do(m.Partition, r.GetAnnounced(), func() (err error) {
		done, err = st.Reset(ctx, m)
		return err
	})
	return &storagepb.ResetReplicaResponse{Incarnation: uint64(done.Replica.Incarnation), Last: int64(done.Last)}, status(err)
}

// Checksum implements the gRPC service.
func (s *adminService) Checksum(ctx context.Context, r *storagepb.ChecksumRequest) (*storagepb.ChecksumResponse, error) {
	st, err := s.ofAny(ctx)
	if err == nil {
		err = s.admitRead(ctx)
	}
	if err != nil {
		return nil, status(err)
	}
	defer s.dismissRead()
	d, err := st.Checksum(ctx, txn.Partition(r.GetPartition()), txn.ID(r.GetFirst()), txn.ID(r.GetLast()))
	return &storagepb.ChecksumResponse{Sum: d.Sum[:], First: int64(d.First), Last: int64(d.Last), Records: d.Records, Bytes: d.Bytes}, status(err)
}

// Scrub implements the gRPC service.
func (s *adminService) Scrub(ctx context.Context, _ *storagepb.ScrubRequest) (*storagepb.ScrubResponse, error) {
	st, err := s.ofAny(ctx)
	if err == nil {
		err = s.admitRead(ctx)
	}
	if err != nil {
		return nil, status(err)
	}
	defer s.dismissRead()
	report, err := st.Scrub(ctx)
	return &storagepb.ScrubResponse{Records: report.Records, Bytes: report.Bytes, Damage: damages(report.Damage)}, status(err)
}

// ScrubState implements the gRPC service.
func (s *adminService) ScrubState(ctx context.Context, _ *storagepb.ScrubStateRequest) (*storagepb.ScrubStateResponse, error) {
	st, err := s.ofAny(ctx)
	if err != nil {
		return nil, status(err)
	}
	state := st.ScrubState()
	answer := &storagepb.ScrubStateResponse{
		Running: state.Running, Partition: int32(state.Partition), Next: int64(state.Next), Bytes: state.Bytes,
		LastBytes: state.LastBytes, LastDamage: int64(state.LastDamage), RemainingUs: state.LastRemaining.Microseconds(),
	}
	if !state.Began.IsZero() {
		answer.BeganUs = state.Began.UnixMicro()
	}
	if !state.LastEnded.IsZero() {
		answer.LastEndedUs = state.LastEnded.UnixMicro()
	}
	return answer, nil
}

// Repair implements the gRPC service. The caller supplies the records, so the storage
// does not need to know any other storage.
func (s *adminService) Repair(stream grpc.BidiStreamingServer[storagepb.RepairRequest, storagepb.RepairResponse]) error {
	st, err := s.of(stream.Context())
	if err != nil {
		return status(err)
	}
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	src := repairSource{stream: stream, answers: make(chan repairAnswer), stopped: s.streams.Running()}
	if err := s.streams.Go(src.receive); err != nil {
		return status(err)
	}
	done, err := st.Repair(stream.Context(), storage.Repair{
		Partition: txn.Partition(r.GetPartition()), First: txn.ID(r.GetFirst()), Last: txn.ID(r.GetLast()), Committed: txn.ID(r.GetCommitted()),
	}, src.read)
	if err != nil {
		return status(err)
	}
	return stream.Send(&storagepb.RepairResponse{
		Done: true, Records: done.Records, Bytes: done.Bytes, Segments: int64(done.Segments), Left: damages(done.Left),
	})
}

// repairSource is a [storage.Source] that gets the records from the caller of Repair. A separate
// goroutine receives them until the handler has returned. So a caller that sends nothing
// can't prevent the storage from being closed.
type repairSource struct {
	stream  grpc.BidiStreamingServer[storagepb.RepairRequest, storagepb.RepairResponse]
	answers chan repairAnswer
	stopped context.Context
}

type repairAnswer struct {
	request *storagepb.RepairRequest
	err     error
}

func (s *repairSource) receive() {
	for {
		r, err := s.stream.Recv()
		select {
		case s.answers <- repairAnswer{r, err}:
		case <-s.stream.Context().Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// read implements [storage.Source].
func (s *repairSource) read(ctx context.Context, first, last txn.ID) (record.Frame, error) {
	if err := s.stream.Send(&storagepb.RepairResponse{First: int64(first), Last: int64(last)}); err != nil {
		return nil, err
	}
	select {
	case a := <-s.answers:
		if a.err != nil {
			return nil, a.err
		}
		if f := a.request.GetFailure(); f != nil {
			return nil, errors.New(f.GetMessage())
		}
		return a.request.GetFrame(), nil
	case <-s.stopped.Done():
		return nil, storage.ErrClosed
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
