package storageclient_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/storagepb"
)

// judge is a storage that answers nothing but Confirm.
type judge struct {
	storagepb.UnimplementedStorageServer
	confirm func(context.Context, *storagepb.ConfirmRequest) (*storagepb.ConfirmResponse, error)
}

func (j judge) Confirm(ctx context.Context, r *storagepb.ConfirmRequest) (*storagepb.ConfirmResponse, error) {
	return j.confirm(ctx, r)
}

// judged returns a client of a judge.
func judged(t *testing.T, j storagepb.StorageServer) *storageclient.Client {
	t.Helper()
	l, s := memnet.Listen("judge"), grpc.NewServer(grpc.ForceServerCodecV2(wire.Codec()))
	storagepb.RegisterStorageServer(s, j)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Stop()
		require.NoError(t, <-served)
	})
	c, err := storageclient.New(storageclient.Options{
		Address: "judge:1", ClusterKey: cluster, Dial: func(ctx context.Context, _ string) (net.Conn, error) { return l.Dial(ctx) },
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

// Callers that come together share messages, and each gets the answer to its own
// question.
func TestConfirmsShareMessages(t *testing.T) {
	const callers = 2000
	var messages atomic.Int64
	c := judged(t, judge{confirm: func(_ context.Context, r *storagepb.ConfirmRequest) (*storagepb.ConfirmResponse, error) {
		messages.Add(1)
		out := &storagepb.ConfirmResponse{}
		for _, one := range r.GetConfirms() {
			a := &storagepb.Confirmed{Confirmed: one.GetPartition()%2 == 0}
			if !a.GetConfirmed() {
				a.Failure = (&storagewire.Error{Reason: storagewire.Refused, Refused: &session.RefusedError{
					Reason: session.Fenced, Partition: txn.Partition(one.GetPartition()),
				}}).Proto()
			}
			out.Answers = append(out.Answers, a)
		}
		return out, nil
	}})
	errs := make([]error, callers)
	var done sync.WaitGroup
	for i := range callers {
		done.Go(func() { errs[i] = c.Confirm(t.Context(), session.Confirm{Partition: txn.Partition(i), Session: 1}) })
	}
	done.Wait()
	for i, err := range errs {
		if i%2 == 0 {
			require.NoError(t, err)
			continue
		}
		refused, ok := errors.AsType[*session.RefusedError](err)
		require.True(t, ok, "%v", err)
		require.Equal(t, txn.Partition(i), refused.Partition)
	}
	require.Less(t, messages.Load(), int64(callers/4))
}

// A Confirm goes out at once, even if the storage still owes the answer to another one. A
// call ends when its last caller has given up.
func TestConfirmDoesNotWaitForOthers(t *testing.T) {
	asked, ended := make(chan struct{}), make(chan struct{})
	c := judged(t, judge{confirm: func(ctx context.Context, r *storagepb.ConfirmRequest) (*storagepb.ConfirmResponse, error) {
		if r.GetConfirms()[0].GetPartition() == 0 {
			close(asked)
			<-ctx.Done()
			close(ended)
		}
		return &storagepb.ConfirmResponse{Answers: []*storagepb.Confirmed{{Confirmed: true}}}, ctx.Err()
	}})
	ctx, cancel := context.WithCancel(t.Context())
	slow := make(chan error, 1)
	go func() { slow <- c.Confirm(ctx, session.Confirm{Session: 1}) }()
	<-asked
	require.NoError(t, c.Confirm(t.Context(), session.Confirm{Partition: 1, Session: 1}))
	cancel()
	require.ErrorIs(t, <-slow, context.Canceled)
	<-ended
	require.NoError(t, c.Confirm(t.Context(), session.Confirm{Partition: 1, Session: 1}))
}

// Only a clear yes confirms a session.
func TestUnclearAnswerDoesNotConfirm(t *testing.T) {
	for name, answers := range map[string][]*storagepb.Confirmed{
		"no answer": nil,
		"too many":  {{Confirmed: true}, {Confirmed: true}},
		"empty":     {{}},
	} {
		t.Run(name, func(t *testing.T) {
			c := judged(t, judge{confirm: func(context.Context, *storagepb.ConfirmRequest) (*storagepb.ConfirmResponse, error) {
				return &storagepb.ConfirmResponse{Answers: answers}, nil
			}})
			require.Error(t, c.Confirm(t.Context(), session.Confirm{Session: 1}))
		})
	}
}

// confirmRaw sends a request to a storage, as a caller that speaks a range of versions of the protocol.
func confirmRaw(t *testing.T, p *process, lowest, highest string, r *storagepb.ConfirmRequest) storagewire.Reason {
	conn, err := grpc.NewClient("passthrough:///storage", grpc.WithContextDialer(p.dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	ctx := metadata.AppendToOutgoingContext(t.Context(), storagewire.HeaderProtocol, lowest, version.Header, highest, storagewire.HeaderCluster, cluster)
	_, err = storagepb.NewStorageClient(conn).Confirm(ctx, r)
	reason, refused := storagewire.ReasonOf(storagewire.FromStatus(err))
	require.Equal(t, err != nil, refused, "%v", err)
	return reason
}

func TestVersionsOfCallers(t *testing.T) {
	p := start(t, vfs.NewMem(), nil)
	r := &storagepb.ConfirmRequest{Confirms: []*storagepb.Confirm{{}}}
	require.Zero(t, confirmRaw(t, p, "1", "5", r), "as 0.9.0 calls")
	require.Zero(t, confirmRaw(t, p, "5", "6", r))
	for _, versions := range [][2]string{{"1", "4"}, {"1", ""}, {"1000", "1000"}, {"", "5"}} {
		require.Equal(t, storagewire.OtherProtocol, confirmRaw(t, p, versions[0], versions[1], r), versions)
	}
}

// oldStorage answers nothing but Describe.
type oldStorage struct {
	storagepb.UnimplementedStorageServer
}

func (oldStorage) Describe(context.Context, *storagepb.DescribeRequest) (*storagepb.DescribeResponse, error) {
	return &storagepb.DescribeResponse{Protocol: 5, Release: "v0.8.0"}, nil
}

func TestNoSessionOpensOnAStorageThatIsTooOld(t *testing.T) {
	_, err := judged(t, oldStorage{}).Open(t.Context(), session.Open{Session: 1})

	require.ErrorContains(t, err, "stop it, or upgrade it to v0.9.0 first")
}

// After Close nobody is asked.
func TestConfirmAfterClose(t *testing.T) {
	c := client(t, start(t, vfs.NewMem(), nil), nil)
	require.NoError(t, c.Close())
	require.ErrorIs(t, c.Confirm(t.Context(), session.Confirm{Session: 1}), storageclient.ErrClosed)
}
