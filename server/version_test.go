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

func TestAClientOfAnOlderProtocolIsToldTheWay(t *testing.T) {
	b := start(t, 1, nil).ready()
	conn := dial(t, b.listener) // it tells no version by itself
	defer func() { require.NoError(t, conn.Close()) }()

	stream, err := clientpb.NewWaltzClient(conn).Append(metadata.AppendToOutgoingContext(b.ctx, version.Header, "4"))
	require.NoError(t, err)
	_, err = stream.Recv()

	require.ErrorContains(t, err, "stop it, or upgrade it to v0.9.0 first")
}

func TestDescribeTellsTheVersion(t *testing.T) {
	b := start(t, 1, nil)
	d, err := b.client.Describe(b.ctx, &clientpb.DescribeRequest{})
	require.NoError(t, err)
	require.EqualValues(t, version.Protocol, d.GetProtocol())
	require.NotEmpty(t, d.GetRelease())
}
