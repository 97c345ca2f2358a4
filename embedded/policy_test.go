package embedded_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/rpc/secure/securetest"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// losing is an append stream whose next answer may get lost.
type losing struct {
	grpc.ClientStream
	lose *atomic.Pointer[func()] // called in place of delivering the answer
}

func (l losing) RecvMsg(m any) error {
	err := l.ClientStream.RecvMsg(m)
	if lose := l.lose.Swap(nil); err == nil && lose != nil {
		(*lose)()
		return errors.New("the answer was lost")
	}
	return err
}

func TestRolesAreGivenAndTakenWhileTheLogRuns(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ca, file := securetest.New(t, "Waltz"), filepath.Join(t.TempDir(), "policy.yaml")
	give := func(roles string) {
		require.NoError(t, os.WriteFile(file, []byte("certificates:\n  app: "+roles+"\n"), 0o600))
	}
	give("{read: [0, 1], append: 0}")
	_, err := embedded.Open(ctx, embedded.Options{Dir: t.TempDir(), Policy: file})
	require.ErrorContains(t, err, "Policy is set, but TLS is not")
	w, err := embedded.Open(ctx, embedded.Options{Dir: t.TempDir(), Partitions: 3, Listen: "127.0.0.1:0", TLS: ca.Issue(t, "log"), Policy: file})
	require.NoError(t, err)
	defer func() { require.NoError(t, w.Close(ctx)) }()
	var lose atomic.Pointer[func()]
	app, err := waltz.Dial(ctx, "waltz://"+w.Addr().String(), waltz.Options{TLS: ca.Issue(t, "app"), GRPC: []grpc.DialOption{grpc.WithStreamInterceptor(
		func(ctx context.Context, d *grpc.StreamDesc, c *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			s, err := open(ctx, d, c, method, o...)
			if err != nil || !d.ClientStreams {
				return s, err
			}
			return losing{s, &lose}, nil
		})}})
	require.NoError(t, err)
	defer app.Close()
	_, err = waltz.Dial(ctx, "waltz://"+w.Addr().String(), waltz.Options{TLS: ca.Issue(t, "stranger")})
	require.ErrorIs(t, err, waltz.ErrDenied)
	require.NotErrorIs(t, err, context.DeadlineExceeded)

	// Roles count by partition, on one stream.
	tx := waltz.Transaction{Data: []byte("x")}
	_, err = app.Append(ctx, 1, tx)
	require.ErrorIs(t, err, waltz.ErrDenied)
	require.ErrorIs(t, err, waltz.ErrInvalid)
	require.ErrorContains(t, err, "lacks the role append for partition 1")
	_, err = app.Append(ctx, 0, tx)
	require.NoError(t, err)
	var feeds []*waltz.Subscription
	for p := range waltz.Partition(3) {
		feed, err := app.Subscribe(ctx, waltz.SubscribeOptions{Partition: p})
		require.NoError(t, err)
		feeds = append(feeds, feed)
	}
	_, err = feeds[2].Next(ctx, 0)
	require.ErrorIs(t, err, waltz.ErrDenied)
	require.Eventually(t, func() bool { return w.Server().Stats().Subscribers == 2 }, time.Minute, time.Millisecond)

	// An append is committed and its answer is lost. Before it is sent again, its role is gone, and
	// the idle feed of partition 1 has ended.
	var ended error
	lose.Store(new(func() {
		give("{read: 0}")
		_, ended = feeds[1].Next(ctx, 0)
	}))
	_, err = app.Append(ctx, 0, tx)
	require.ErrorIs(t, ended, waltz.ErrDenied)
	unknown, is := errors.AsType[*waltz.UnknownError](err)
	require.True(t, is, err)
	require.ErrorIs(t, err, waltz.ErrDenied)
	require.NotErrorIs(t, err, waltz.ErrCorrupt)
	_, err = app.Append(ctx, 0, tx)
	require.ErrorIs(t, err, waltz.ErrInvalid)

	// A client in the process needs no role, and the feed that has kept its role goes on.
	inside, err := waltz.Dial(ctx, "waltz://inside:1", waltz.Options{GRPC: []grpc.DialOption{grpc.WithContextDialer(w.Dial)}})
	require.NoError(t, err)
	defer inside.Close()
	id, err := inside.Append(ctx, 0, tx)
	require.NoError(t, err)
	require.EqualValues(t, 2, id)
	for mark := waltz.None; mark < id; {
		b, err := feeds[0].Next(ctx, 0)
		require.NoError(t, err)
		mark = b.HighWaterMark
	}

	give("{append: all}")
	_, err = feeds[0].Next(ctx, 0)
	require.ErrorIs(t, err, waltz.ErrDenied)
	id, err = app.Resolve(ctx, unknown)
	require.NoError(t, err)
	require.EqualValues(t, 1, id)
}

func TestAVoidRecordAlsoNeedsTheRoleAdmin(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ca, file := securetest.New(t, "Waltz"), filepath.Join(t.TempDir(), "policy.yaml")
	const roles = "certificates:\n  app: {append: all}\n  admin: {admin: true}\n  operator: {append: all, admin: true}\n"
	require.NoError(t, os.WriteFile(file, []byte(roles), 0o600))
	w, err := embedded.Open(ctx, embedded.Options{Dir: t.TempDir(), Listen: "127.0.0.1:0", TLS: ca.Issue(t, "log"), Policy: file})
	require.NoError(t, err)
	defer func() { require.NoError(t, w.Close(ctx)) }()
	appendAs := func(name string) error {
		c, err := waltz.Dial(ctx, "waltz://"+w.Addr().String(), waltz.Options{TLS: ca.Issue(t, name)})
		require.NoError(t, err)
		defer c.Close()
		_, err = c.Append(ctx, 0, waltz.Transaction{Header: void.Header})
		return err
	}

	require.ErrorContains(t, appendAs("app"), "lacks the role admin")
	require.ErrorContains(t, appendAs("admin"), "lacks the role append")
	require.NoError(t, appendAs("operator"))
}
