package server

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/proto/clientpb"
)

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
