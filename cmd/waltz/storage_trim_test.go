package main

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/storage/host"
)

// trimmedFolder makes a storage with one replica, which has the transactions 7 to 9.
func trimmedFolder(t *testing.T) storage.Options {
	ctx := t.Context()
	o := storage.Options{Dir: t.TempDir(), ClusterKey: "trimmed", JournalFileBytes: 64 << 10}
	s, err := storage.Open(ctx, o)
	require.NoError(t, err)
	self, err := s.CreateReplica(ctx, 0)
	require.NoError(t, err)
	_, err = s.Open(ctx, session.Open{Session: 1})
	require.NoError(t, err)
	var records record.Frame
	for id := range txn.ID(10) {
		records = record.Append(records, &record.Record{ID: id, Stamp: 1}, nil)
	}
	require.NoError(t, s.Copy(ctx, session.Copy{Session: 1, Replica: self, PrevID: txn.None, Records: records}))
	require.NoError(t, s.Trim(ctx, session.Trim{Session: 1, Replica: self, Start: 7, Stamp: 1}))
	require.NoError(t, s.Close())
	return o
}

func TestStorageCommandsOnATrimmedReplica(t *testing.T) {
	o := trimmedFolder(t)
	var found inspected
	errs, code := jsonOf(t, &found, "storage", "inspect", "--dir", o.Dir, "--partition", "0", "--from", "7")
	require.Zero(t, code, errs)
	require.EqualValues(t, 7, found.Replicas[0].Start)
	require.Len(t, found.Transactions, 3)
	errs, code = jsonOf(t, nil, "storage", "inspect", "--dir", o.Dir, "--partition", "0", "--from", "6")
	require.Equal(t, 1, code)
	require.Contains(t, errs, "use --from 7 or higher")

	h, err := host.New(t.Context(), host.Options{Storage: o})
	require.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer(h.GRPCOptions()...)
	h.Register(server)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	defer func() {
		require.NoError(t, h.Stop())
		server.Stop()
		require.NoError(t, <-served)
	}()
	addr := listener.Addr().String()

	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"storage", "list", "--storage", addr}, strings.NewReader(""), &out, &out))
	require.Regexp(t, `installed +start +last .*\n.* 0 +7 +9 +6 `, out.String())
	var sum checksum
	errs, code = jsonOf(t, &sum, "storage", "checksum", "--storage", addr, "--partition", "0", "--to", "9")
	require.Zero(t, code, errs)
	require.EqualValues(t, 3, sum.Records)
	errs, code = jsonOf(t, nil, "storage", "checksum", "--storage", addr, "--partition", "0", "--from", "0", "--to", "9")
	require.Equal(t, 1, code)
	require.Contains(t, errs, "use --from 7 or higher")
	errs, code = jsonOf(t, nil, "storage", "repair", "--storage", addr, "--partition", "0", "--to", "9", "--source", addr)
	require.Zero(t, code, errs)
}
