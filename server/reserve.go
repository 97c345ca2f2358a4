package server

import (
	"context"

	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/server/internal/partition"
)

// Reserve implements clientpb.WaltzServer.
func (s *service) Reserve(r *clientpb.ReserveRequest, stream grpc.ServerStreamingServer[clientpb.ReserveResponse]) error {
	p, err := s.of(r.GetClusterKey(), r.GetPartition())
	if err != nil {
		return wire.Status(err)
	}
	locks, err := reservedLocks(r, s.o.LocksMax)
	if err != nil {
		return wire.Status(err)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	defer context.AfterFunc(s.streams.Running(), cancel)()
	_, connection := clientOf(ctx)
	err = p.Reserve(ctx, connection, txn.Contender(r.GetContender()), locks, func(g partition.Grant) error {
		return stream.Send(&clientpb.ReserveResponse{LastId: int64(g.Last), Contended: g.Contended})
	})
	if ctx.Err() != nil && stream.Context().Err() == nil {
		err = errStopping()
	}
	return wire.Status(err)
}

func reservedLocks(r *clientpb.ReserveRequest, locksMax int) ([]txn.Lock, error) {
	n := len(r.GetWriteLocks()) + len(r.GetReadLocks()) + len(r.GetAppendLocks())
	switch {
	case r.GetContender() == 0:
		return nil, wire.Refuse(wire.Invalid, "the contender is 0: use a random number")
	case n > locksMax:
		return nil, wire.Refuse(wire.Invalid, "the reservation has %d locks, at most %d are allowed", n, locksMax)
	}
	locks := make([]txn.Lock, 0, n)
	add := func(hashes []uint64, mode txn.LockMode) {
		for _, hash := range hashes {
			locks = append(locks, txn.Lock{Hash: txn.LockHash(hash), Mode: mode})
		}
	}
	add(r.GetWriteLocks(), txn.LockWrite)
	add(r.GetReadLocks(), txn.LockRead)
	add(r.GetAppendLocks(), txn.LockAppend)
	return locks, nil
}
