package server

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/server/internal/partition"
)

// A client gets only reasons that its version of the protocol has.
func TestReasonsFitTheClientsVersion(t *testing.T) {
	b := start(t, 1, func(o *Options) {
		o.open = func(context.Context, txn.Partition, func(txn.ID)) (partition.Session, error) {
			return nil, errors.New("no majority")
		}
	})
	conn := dial(t, b.listener) // it tells no version by itself
	defer func() { require.NoError(t, conn.Close()) }()
	b.client = clientpb.NewWaltzClient(conn)
	plain := b.ctx
	for told, want := range map[string]clientpb.Reason{
		"":     clientpb.Reason_REASON_SHUTTING_DOWN,
		"1":    clientpb.Reason_REASON_SHUTTING_DOWN,
		"next": clientpb.Reason_REASON_SHUTTING_DOWN,
		"2":    clientpb.Reason_REASON_NOT_OPEN,
		"1000": clientpb.Reason_REASON_NOT_OPEN,
	} {
		if b.ctx = plain; told != "" {
			b.ctx = metadata.AppendToOutgoingContext(plain, version.Header, told)
		}
		_, refused := b.stream().append(tx(0, 1))
		require.Equal(t, want, refused.GetReason(), "version %q", told)
		require.Contains(t, refused.GetMessage(), "partition 0")
	}
}

// The hint and the header of a stream go only to clients that know them.
func TestChainsFitTheClientsVersion(t *testing.T) {
	for told, chains := range map[string]bool{"2": false, "3": true} {
		b := start(t, 1, nil).ready()
		conn := dial(t, b.listener) // it tells no version by itself
		defer func() { require.NoError(t, conn.Close()) }()
		ctx := metadata.AppendToOutgoingContext(b.ctx, version.Header, told)
		send := func(request uint64, hwm int64) (*clientpb.AppendResponse, int) {
			stream, err := clientpb.NewWaltzClient(conn).Append(ctx)
			require.NoError(t, err)
			require.NoError(t, stream.Send(&clientpb.AppendRequest{Transactions: []*clientpb.Transaction{
				{RequestIdLo: request, ClientHighWaterMark: hwm, SentHighWaterMark: hwm, WriteLocks: []uint64{7}},
			}}))
			answer, err := stream.Recv()
			require.NoError(t, err)
			return answer, version.OfStream(stream)
		}
		send(1, -1)
		lost, protocol := send(2, -1)
		require.Equal(t, clientpb.Reason_REASON_LOCK_CONFLICT, lost.GetRefused()[0].GetReason())
		require.Equal(t, chains, protocol >= version.Chains)
		won, _ := send(3, 0)
		require.Equal(t, chains, won.GetCommitted()[0].GetContended())
	}
}

func TestDescribeTellsTheVersion(t *testing.T) {
	b := start(t, 1, nil)
	d, err := b.client.Describe(b.ctx, &clientpb.DescribeRequest{})
	require.NoError(t, err)
	require.EqualValues(t, version.Protocol, d.GetProtocol())
	require.NotEmpty(t, d.GetRelease())
}
