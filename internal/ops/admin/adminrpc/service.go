package adminrpc

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	grpcmetadata "google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/proto/adminpb"
)

// Register makes a gRPC server accept commands and pass them to o. Each ends before its caller gives up.
func Register(r grpc.ServiceRegistrar, o admin.Operator) {
	desc := adminpb.Admin_ServiceDesc
	desc.Methods = slices.Clone(desc.Methods)
	for i, method := range desc.Methods {
		desc.Methods[i].Handler = func(s any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			ctx, cancel := admin.EndEarly(ctx)
			defer cancel()
			return method.Handler(s, ctx, decode, intercept)
		}
	}
	r.RegisterService(&desc, &service{o: o})
}

type service struct {
	adminpb.UnimplementedAdminServer
	o admin.Operator
}

// Status implements the contract.
func (s *service) Status(ctx context.Context, r *adminpb.StatusRequest) (*adminpb.StatusResponse, error) {
	ask := s.o.Status
	if r.GetWithoutMetadata() {
		ask = s.o.Survey
	}
	st, err := ask(ctx, xslices.Integers[txn.Partition](r.GetPartitions()))
	st.Server = version.Own()
	return statusTo(st), toStatus(err)
}

// ForgetServer implements the contract.
func (s *service) ForgetServer(ctx context.Context, r *adminpb.ForgetServerRequest) (*adminpb.ForgetServerResponse, error) {
	return &adminpb.ForgetServerResponse{}, toStatus(s.o.ForgetServer(ctx, r.GetName()))
}

// PutStorage implements the contract.
func (s *service) PutStorage(ctx context.Context, r *adminpb.PutStorageRequest) (*adminpb.PutStorageResponse, error) {
	err := s.o.PutStorage(ctx, metadata.Storage{Name: r.GetName(), Address: r.GetAddress(), Group: r.GetGroup()}, r.GetUpdate())
	return &adminpb.PutStorageResponse{}, toStatus(err)
}

// DrainStorage implements the contract.
func (s *service) DrainStorage(ctx context.Context, r *adminpb.DrainStorageRequest) (*adminpb.DrainStorageResponse, error) {
	n, err := s.o.DrainStorage(ctx, r.GetName(), r.GetUndo())
	return &adminpb.DrainStorageResponse{Replicas: int32(n)}, toStatus(err)
}

// RemoveStorage implements the contract.
func (s *service) RemoveStorage(ctx context.Context, r *adminpb.RemoveStorageRequest) (*adminpb.RemoveStorageResponse, error) {
	return &adminpb.RemoveStorageResponse{}, toStatus(s.o.RemoveStorage(ctx, r.GetName()))
}

// Move implements the contract.
func (s *service) Move(ctx context.Context, r *adminpb.MoveRequest) (*adminpb.MoveResponse, error) {
	change, warnings, err := s.o.Move(ctx, txn.Partition(r.GetPartition()), r.GetTo())
	return &adminpb.MoveResponse{Change: changeTo(change), Warnings: warnings}, toStatus(err)
}

// Rebalance implements the contract.
func (s *service) Rebalance(ctx context.Context, r *adminpb.RebalanceRequest) (*adminpb.RebalanceResponse, error) {
	plan, err := s.o.Rebalance(ctx, admin.Rebalance{DryRun: r.GetDryRun(), Replicas: int(r.GetReplicas()), AtOnce: int(r.GetAtOnce())})
	return &adminpb.RebalanceResponse{Changes: xslices.Map(plan.Changes, changeTo), UnderWay: int32(plan.UnderWay)}, toStatus(err)
}

// UpdateMetadata implements the contract. If transactions may be lost, it returns an
// answer and not an error, because a gRPC error can't carry the details.
func (s *service) UpdateMetadata(ctx context.Context, r *adminpb.UpdateMetadataRequest) (*adminpb.UpdateMetadataResponse, error) {
	all, err := s.o.UpdateMetadata(ctx, admin.Update{Partitions: xslices.Integers[txn.Partition](r.GetPartitions()), Accept: r.GetAcceptDataLoss(), Lost: r.GetLost()})
	if slices.ContainsFunc(all, func(one admin.Updated) bool { return !one.Done && len(one.Losses) > 0 }) && !r.GetAcceptDataLoss() {
		err = nil
	}
	return &adminpb.UpdateMetadataResponse{Partitions: xslices.Map(all, updatedTo)}, toStatus(err)
}

// ForceRecover implements the contract. If the operator must accept the losses first, it
// returns an answer and not an error, because a gRPC error can't carry the report.
func (s *service) ForceRecover(ctx context.Context, r *adminpb.ForceRecoverRequest) (*adminpb.ForceRecoverResponse, error) {
	report, err := s.o.ForceRecover(ctx, txn.Partition(r.GetPartition()), admin.Recover{Accept: r.GetAcceptDataLoss(), Keep: r.GetKeep(), Lost: r.GetLost()})
	if err != nil && report.Recovery.Kept != "" && !r.GetAcceptDataLoss() {
		err = nil
	}
	return reportTo(report), toStatus(err)
}

// Prefer implements the contract.
func (s *service) Prefer(ctx context.Context, r *adminpb.PreferRequest) (*adminpb.PreferResponse, error) {
	p := txn.Partition(r.GetPartition())
	if r.GetAllPartitions() {
		p = admin.AllPartitions
	}
	return &adminpb.PreferResponse{}, toStatus(s.o.Prefer(ctx, p, r.GetServer()))
}

// Checksum implements the contract.
func (s *service) Checksum(ctx context.Context, r *adminpb.ChecksumRequest) (*adminpb.ChecksumResponse, error) {
	sum, err := s.o.Checksum(ctx, txn.Partition(r.GetPartition()), r.GetStorage(), txn.ID(r.GetFirst()), txn.ID(r.GetLast()))
	return &adminpb.ChecksumResponse{Bytes: sum.Bytes, Sum: []byte(sum.Sum)}, toStatus(err)
}

// SetRetention implements the contract.
func (s *service) SetRetention(ctx context.Context, r *adminpb.SetRetentionRequest) (*adminpb.SetRetentionResponse, error) {
	request := retention.Request{
		Limit: r.GetLimit(), Archive: r.GetArchive(), Earlier: r.GetEarlier(), DropEarlier: r.GetDropEarlier(), LossMax: r.GetLossMax(),
	}
	if r.GetHolesMax() > 0 {
		request.LossMax = r.GetHolesMax()
		request.AllowHoles = true
	}
	if request.LossMax > 0 {
		request.Review = new(retention.Review(func(lost hole.List) {
			sent, _ := proto.Marshal(&adminpb.Loss{Holes: holesTo(lost)})           // numbers can't fail
			_ = grpc.SetTrailer(ctx, grpcmetadata.Pairs(lossTrailer, string(sent))) // the caller may be gone
		}))
	}
	warnings, err := s.o.SetRetention(ctx, request)
	return &adminpb.SetRetentionResponse{Warnings: warnings}, toStatus(err)
}
