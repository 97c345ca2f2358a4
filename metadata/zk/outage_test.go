package zk_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process/zookeeper"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/zk"
)

// testContext ends long after a correct test is over.
func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// untilValue waits until a watch leads to a value.
func untilValue(t testing.TB, s metadata.Store, signals <-chan struct{}, key, want string) {
	t.Helper()
	ctx := testContext(t)
	for {
		value, _, err := s.Get(ctx, key)
		if err == nil && string(value) == want {
			return
		}
		select {
		case <-signals:
		case <-ctx.Done():
			require.FailNow(t, "no signal", "%s is %q (%v), want %q", key, value, err, want)
		}
	}
}

// change sets a value, whatever happens to the connection.
func change(t testing.TB, s metadata.Store, key, value string) {
	t.Helper()
	for {
		_, version, err := s.Get(testContext(t), key)
		if !errors.Is(err, metadata.ErrNotFound) {
			require.NoError(t, err)
		}
		_, err = s.Set(testContext(t), key, []byte(value), version)
		if !errors.Is(err, metadata.ErrVersion) && !errors.Is(err, metadata.ErrUnknown) {
			require.NoError(t, err)
			return
		}
	}
}

// ZooKeeper is away for longer than a session lasts, and then hangs for as long. Calls end
// with their contexts, and afterwards all goes on by itself.
func TestZooKeeperIsAway(t *testing.T) {
	server := servers.ZooKeeper(t)
	for name, away := range map[string]struct{ begin, end func() error }{
		"killed": {server.Kill, server.Start},
		"paused": {server.Pause, server.Resume},
	} {
		t.Run(name, func(t *testing.T) {
			address := server.NewDatabase(t)
			s, other := openFor(t, address, shortSession), open(t, address)
			lost, err := metadata.AnnounceServer(testContext(t), s, metadata.Server{Name: "a", Address: "host:1"})
			require.NoError(t, err)
			change(t, s, "k", "before")
			signals, err := s.Watch(t.Context(), "k")
			require.NoError(t, err)
			running, err := other.Watch(t.Context(), metadata.ServersKey)
			require.NoError(t, err)

			require.NoError(t, away.begin())
			ctx, cancel := context.WithTimeout(t.Context(), shortSession*3/2)
			defer cancel()
			_, err = s.Set(ctx, "k", []byte("during"), 0)
			require.Error(t, err)
			_, _, err = s.Get(ctx, "k")
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NoError(t, away.end())

			change(t, other, "k", "after")
			untilValue(t, s, signals, "k", "after")
			untilValue(t, other, running, "servers/a", `{"name":"a","address":"host:1"}`)
			select {
			case <-lost:
				require.FailNow(t, "lost a key that nobody has taken")
			default:
			}
		})
	}
}

// A change whose answer is lost is unknown. Reading again tells.
func TestLostAnswers(t *testing.T) {
	t.Parallel()
	address := servers.ZooKeeper(t).NewDatabase(t)
	p := dbtest.NewProxy(t, address)
	s := open(t, p.URL())
	possible := map[tcplink.Moment][]string{
		tcplink.BeforeSent: {"old"}, tcplink.InFlight: {"old", "new"}, tcplink.Answered: {"new"},
	}
	for moment, want := range possible {
		key := fmt.Sprintf("k%d", moment)
		version, err := s.Set(testContext(t), key, []byte("old"), metadata.Absent)
		require.NoError(t, err)
		cut := p.CutAt(moment, "new")
		_, err = s.Set(testContext(t), key, []byte("new"), version)
		require.ErrorIs(t, err, metadata.ErrUnknown)
		<-cut
		value, _, err := s.Get(testContext(t), key)
		require.NoError(t, err)
		require.Contains(t, want, string(value), "moment %d", moment)
	}

	// An entry whose announcement is unknown is recognized. This comes last, because an entry is
	// watched in the background, and the proxy can't tell those answers from that of a Set.
	for moment := range possible {
		server := metadata.Server{Name: fmt.Sprintf("k%d", moment), Address: "new-host:1"}
		cut := p.CutAt(moment, server.Address)
		lost, err := metadata.AnnounceServer(testContext(t), s, server)
		require.NoError(t, err)
		<-cut
		require.NotNil(t, lost)
	}
	all, err := metadata.ListServers(testContext(t), s)
	require.NoError(t, err)
	require.Len(t, all, 3)
}

// Watches survive many broken connections, and miss nothing.
func TestWatchSurvivesReconnects(t *testing.T) {
	t.Parallel()
	address := servers.ZooKeeper(t).NewDatabase(t)
	p := dbtest.NewProxy(t, address)
	s, writer := open(t, p.URL()), open(t, address)
	signals, err := s.Watch(t.Context(), "dir")
	require.NoError(t, err)
	select { // otherwise the watch might be set only after the connection was cut
	case <-signals:
	case <-testContext(t).Done():
		require.FailNow(t, "the watch is not set")
	}
	version := metadata.Absent
	for i := range 10 {
		p.Cut()
		_, _, err = s.Get(testContext(t), "other") // it waits for the connection
		require.ErrorIs(t, err, metadata.ErrNotFound)
		version, err = writer.Set(testContext(t), "dir/k", fmt.Append(nil, i), version)
		require.NoError(t, err)
		for seen := ""; seen != strconv.Itoa(i); {
			select {
			case <-signals:
			case <-testContext(t).Done():
				require.FailNow(t, "no signal after a change")
			}
			value, _, err := s.Get(testContext(t), "dir/k")
			require.NoError(t, err)
			seen = string(value)
		}
	}
}

// Servers that accept connections but never answer are left in time for one that does.
func TestSilentServersAreLeft(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts
	require.NoError(t, err)
	defer silent.Close()
	o, err := zk.Parse(servers.ZooKeeper(t).NewDatabase(t))
	require.NoError(t, err)
	o.Servers = append(o.Servers, silent.Addr().String(), silent.Addr().String())
	o.SessionTimeout = 3 * time.Second // the library itself would wait for 20 s
	s, err := zk.Open(o)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	_, _, err = s.Get(ctx, "k")
	require.ErrorIs(t, err, metadata.ErrNotFound)
}

func TestAReadLeavesAServerThatFallsSilent(t *testing.T) {
	t.Parallel()
	address := servers.ZooKeeper(t).NewDatabase(t)
	first, second := dbtest.NewProxy(t, address), dbtest.NewProxy(t, address)
	second.Refuse()
	both := strings.Replace(first.URL(), first.Address(), first.Address()+","+second.Address(), 1)
	s := openFor(t, both, 40*time.Second) // the library itself would wait for 26 s
	_, err := s.Set(testContext(t), "k", []byte("v"), metadata.Absent)
	require.NoError(t, err)

	second.Accept()
	first.Set(tcplink.Trouble{Deaf: true})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	value, _, err := s.Get(ctx, "k")

	require.NoError(t, err)
	require.Equal(t, "v", string(value))
}

// The leader of an ensemble dies. The store goes on with the other two members. When the next
// leader dies, too, the error says why it does not.
func TestEnsembleLosesItsLeader(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	ensemble := dbtest.ZooKeepers(t)
	var hosts []string
	for _, member := range ensemble {
		hosts = append(hosts, member.Addr())
	}
	s := open(t, "zk://"+strings.Join(hosts, ",")+"/some/where")
	lost, err := s.Announce(testContext(t), "live", []byte("here"), metadata.Absent)
	require.NoError(t, err)
	change(t, s, "k", "1")
	killLeader(t, ensemble)
	change(t, s, "k", "2")
	value, _, err := s.Get(testContext(t), "live")
	require.NoError(t, err)
	require.Equal(t, "here", string(value))
	select {
	case <-lost:
		require.FailNow(t, "lost a key that nobody has taken")
	default:
	}
	killLeader(t, ensemble)
	require.Eventually(t, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, _, err := s.Get(ctx, "k")
		return err != nil && strings.Contains(err.Error(), "has ZooKeeper lost its majority?")
	}, 30*time.Second, time.Millisecond)
}

func killLeader(t *testing.T, ensemble []*dbtest.Server) {
	var leader int
	require.Eventually(t, func() bool {
		leader = slices.IndexFunc(ensemble, func(member *dbtest.Server) bool { return zookeeper.Leads(t.Context(), member.Addr()) })
		return leader >= 0
	}, time.Minute, time.Millisecond, "no member leads")
	require.NoError(t, ensemble[leader].Kill())
}

// Only the user who has created the nodes can read and change them. Errors don't show the
// password.
func TestOtherUsersAreRefused(t *testing.T) {
	t.Parallel()
	address := servers.ZooKeeper(t).NewDatabase(t)
	s := open(t, address)
	version, err := s.Set(testContext(t), "dir/k", []byte("secret"), metadata.Absent)
	require.NoError(t, err)
	for _, user := range []string{"", "waltz:Tr0ub@", "other:waltz@"} {
		wrong := strings.Replace(address, "waltz:waltz@", user, 1)
		require.NotEqual(t, address, wrong)
		other := open(t, wrong)
		_, _, getErr := other.Get(testContext(t), "dir/k")
		_, listErr := other.List(testContext(t), "dir")
		_, setErr := other.Set(testContext(t), "dir/k", []byte("changed"), version)
		_, newErr := other.Set(testContext(t), "dir/new", []byte("new"), metadata.Absent)
		for _, err := range []error{getErr, listErr, setErr, newErr, other.Delete(testContext(t), "dir/k", version)} {
			require.ErrorContains(t, err, "user and password")
			require.NotErrorIs(t, err, metadata.ErrUnknown)
			require.NotContains(t, err.Error(), "Tr0ub")
		}
	}
}

// An unreachable ZooKeeper is named, with the reason.
func TestUnreachable(t *testing.T) {
	s := open(t, "zk://u:Tr0ub@127.0.0.1:1/waltz")
	var err error
	require.Eventually(t, func() bool { // the reason is known after the first try to connect
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, _, err = s.Get(ctx, "k")
		return err != nil && strings.Contains(err.Error(), "refused")
	}, 30*time.Second, time.Millisecond)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "127.0.0.1:1")
	require.NotContains(t, err.Error(), "Tr0ub")
	_, err = zk.Open(zk.Options{})
	require.ErrorContains(t, err, "no server")
}

// ZooKeeper is restored from a backup. Then it knows less than its clients have seen, and all the
// same they go on with it.
func TestZooKeeperIsRestored(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	server := dbtest.ZooKeeper(t)
	s := open(t, server.NewDatabase(t))
	change(t, s, "k", "before")
	data, backup := filepath.Join(server.Folder(), "data"), filepath.Join(t.TempDir(), "backup")
	require.NoError(t, server.Stop())
	require.NoError(t, os.CopyFS(backup, os.DirFS(data)))
	require.NoError(t, server.Start())
	for range 100 { // more than ZooKeeper changes by itself at a start
		change(t, s, "k", "after")
	}
	require.NoError(t, server.Stop())
	require.NoError(t, os.RemoveAll(data))
	require.NoError(t, os.CopyFS(data, os.DirFS(backup)))
	require.NoError(t, server.Start())
	value, _, err := s.Get(testContext(t), "k")
	require.NoError(t, err)
	require.Equal(t, "before", string(value))
	change(t, s, "k", "again")
}
