package waltz

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

func TestAddresses(t *testing.T) {
	open := Scheme{Name: "zk", Open: func(_ context.Context, u *url.URL) (Transport, error) {
		if u.Path == "/none" {
			return Transport{}, nil
		}
		return Transport{Addresses: []string{u.Host + u.Path}}, nil
	}}
	for addr, want := range map[string]string{
		"waltz://a:1":                "a:1",
		"WALTZ://a:1,[::1]:65535":    "a:1 [::1]:65535",
		"zk://h1:2181,h2:2181/waltz": "h1:2181,h2:2181/waltz",
		"zk://h1:2181/waltz":         "h1:2181/waltz",
	} {
		tr, err := openTransport(context.Background(), addr, []Scheme{open})
		require.NoError(t, err)
		require.Equal(t, want, strings.Join(tr.Addresses, " "))
	}
	for addr, want := range map[string]string{
		"localhost:1":       "no scheme: want waltz://, zk://",
		"wlatz://a:1":       "unknown scheme: want waltz://, zk://",
		"file:///x":         "unknown scheme: want waltz://, zk://",
		"mysql://h/db":      "MySQL can have the tables, but not the log",
		"waltz:/a:1":        "write waltz://a:1",
		"waltz:a:1":         "write waltz://a:1",
		"waltz":             "no scheme",
		"zk":                "no scheme",
		"waltz://":          `server "" is not host:port`,
		"waltz://a":         `server "a" is not host:port`,
		"waltz://a:1,":      `server "" is not host:port`,
		"waltz://a:x":       "no port from 1 to 65535",
		"waltz://a:70000":   "no port from 1 to 65535",
		"waltz://a:1/b":     "only tls-ca, tls-cert and tls-key may follow the servers",
		"waltz://u@a:1":     "not host:port",
		"waltz:// a:1":      "not host:port",
		"zk://h1:2181/none": "names no server",
		"zk://h:%zz/":       "must be escaped",
	} {
		_, err := openTransport(context.Background(), addr, []Scheme{open})
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, safeurl.Show(addr), "the error names the address")
		require.Equal(t, addr != "zk://h1:2181/none", errors.Is(err, ErrAddress), addr)
	}
}

func FuzzAddress(f *testing.F) {
	f.Add("waltz://a:1,b:2")
	f.Add("zk://h1:2181,h2:2181/p?q#f")
	f.Add("://")
	zk := Scheme{Name: "zk", Open: func(_ context.Context, u *url.URL) (Transport, error) {
		return Transport{Addresses: strings.Split(u.Host, ",")}, nil
	}}
	f.Fuzz(func(t *testing.T, addr string) {
		tr, err := openTransport(context.Background(), addr, []Scheme{zk})
		if err == nil {
			require.NotEmpty(t, tr.Addresses)
		}
		if err == nil && strings.HasPrefix(strings.ToLower(addr), "waltz") {
			for _, s := range tr.Addresses {
				_, _, err := net.SplitHostPort(s)
				require.NoError(t, err)
			}
		}
	})
}

func TestDialMistakes(t *testing.T) {
	ctx := testContext(t)
	_, err := Dial(ctx, "waltz://a:1", Options{AppendsMax: -1, Schemes: []Scheme{{}}})
	for _, want := range []string{"AppendsMax", "Schemes"} {
		require.ErrorContains(t, err, want)
	}
	f := newFakeLog(1).start(t)
	_, err = Dial(ctx, "waltz://"+f.addr, Options{ClusterKey: "mine"})
	require.ErrorIs(t, err, ErrOtherCluster)
	require.ErrorContains(t, err, "want mine, found cluster-1")
	dial(t, f.addr, Options{ClusterKey: "cluster-1"})
	short, cancel := context.WithTimeout(ctx, 30*time.Millisecond)
	defer cancel()
	_, err = Dial(short, "waltz://127.0.0.1:1", Options{})
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorIs(t, err, ErrUnavailable)
}

func TestAClientRefusesAServerOfAnOldRelease(t *testing.T) {
	f := newFakeLog(1).start(t)
	f.set(func(f *fake) { f.release = "v0.8.0" })

	_, err := Dial(testContext(t), "waltz://"+f.addr, Options{})

	require.ErrorIs(t, err, peer.ErrTooOld)
	require.ErrorContains(t, err, f.addr)
	f.set(func(f *fake) { f.release = peer.Oldest })
	dial(t, f.addr, Options{})
}

// logFunc gets each line of a log.
type logFunc func(line string)

func (f logFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

// Dial logs why it waits, unless it soon returns the same reason as its error.
func TestDialSaysOnceWhyItWaits(t *testing.T) {
	for _, soon := range []bool{true, false} {
		ctx, cancel := context.WithCancel(context.Background())
		if soon {
			ctx, cancel = context.WithTimeout(context.Background(), outageEvery/2)
		}
		var said string
		log := slog.New(slog.NewTextHandler(logFunc(func(line string) { said += line; cancel() }), nil))
		_, err := Dial(ctx, "waltz://127.0.0.1:1", Options{Logger: log})
		require.ErrorContains(t, err, "connection refused")
		require.Contains(t, said, "127.0.0.1:1")
		require.Equal(t, !soon, strings.Contains(said, "connection refused"), said)
	}
}

// If the server is not a Waltz server, Dial fails at once and does not wait.
func TestDialSomethingElse(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	srv := grpc.NewServer()
	done := make(chan struct{})
	go func() { defer close(done); _ = srv.Serve(lis) }()
	defer func() { srv.Stop(); <-done }()
	_, err = Dial(testContext(t), "waltz://"+lis.Addr().String(), Options{})
	require.ErrorContains(t, err, "not a Waltz server")
}

func TestSchemeBringsItsOwnNetwork(t *testing.T) {
	f := newFakeLog(1).start(t)
	closed := 0
	mem := Scheme{Name: "mem", Open: func(context.Context, *url.URL) (Transport, error) {
		return Transport{
			Addresses: []string{"anything"},
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				if addr != "anything" {
					return nil, errors.New("unexpected address " + addr)
				}
				return new(net.Dialer).DialContext(ctx, "tcp", f.addr)
			},
			Close: func() error { closed++; return errors.New("closing failed") },
		}, nil
	}}
	c, err := Dial(testContext(t), "mem://x/y", Options{Schemes: []Scheme{mem}})
	require.NoError(t, err)
	_, err = c.Append(testContext(t), 0, Transaction{})
	require.NoError(t, err)
	require.EqualError(t, c.Close(), "closing failed")
	require.NoError(t, c.Close())
	require.Equal(t, 1, closed)
	_, err = Dial(testContext(t), "mem://x/y", Options{Schemes: []Scheme{mem}, ClusterKey: "other"})
	require.ErrorIs(t, err, ErrOtherCluster)
	require.Equal(t, 2, closed)
}

func TestPartitioner(t *testing.T) {
	f := newFakeLog(7).start(t)
	c := dial(t, f.addr, Options{})
	require.Equal(t, HashPartitioner("key", 7), c.PartitionFor("key"))
	counts := make([]int, 7)
	for i := range 7000 {
		counts[HashPartitioner(strings.Repeat("k", i%50)+string(rune(i)), 7)]++
	}
	for _, n := range counts {
		require.InDelta(t, 1000, n, 200)
	}
	own := dial(t, f.addr, Options{Partitioner: func(string, int) Partition { return 3 }})
	require.Equal(t, Partition(3), own.PartitionFor("key"))
}

// The client asks its transport for servers only while it knows none that answers. So it
// follows a log that has moved.
func TestClientFindsServersAgain(t *testing.T) {
	log := newFakeLog(1)
	first, second := log.start(t), log.start(t)
	answers := []struct {
		servers []string
		err     error
	}{{err: errors.New("no directory")}, {}, {servers: []string{first.addr}}, {servers: []string{first.addr, second.addr}}}
	var asked atomic.Int32
	find := Scheme{Name: "find", Open: func(context.Context, *url.URL) (Transport, error) {
		return Transport{Find: func(context.Context) ([]string, error) {
			a := answers[min(int(asked.Add(1)), len(answers))-1]
			return a.servers, a.err
		}}, nil
	}}
	c, err := Dial(testContext(t), "find://x", Options{Schemes: []Scheme{find}})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	_, err = c.Append(testContext(t), 0, Transaction{})
	require.NoError(t, err)
	require.EqualValues(t, 3, asked.Load())
	first.srv.Stop()
	_, err = c.Append(testContext(t), 0, Transaction{})
	require.NoError(t, err)
	require.Len(t, second.seen(), 1)

	none := Scheme{Name: "find", Open: func(context.Context, *url.URL) (Transport, error) {
		return Transport{Find: func(context.Context) ([]string, error) { return nil, errors.New("no directory") }}, nil
	}}
	short, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	_, err = Dial(short, "find://x", Options{Schemes: []Scheme{none}})
	require.ErrorContains(t, err, "no directory")
	_, err = Dial(short, "find://x", Options{Schemes: []Scheme{none}})
	require.ErrorIs(t, err, context.DeadlineExceeded, "the context has ended before any server was found")
}

func TestAMissingSchemeIsNamed(t *testing.T) {
	for addr, want := range map[string]string{"zk://h:2181/waltz": "add zk.Scheme", "FILE:///x": "add embedded.Scheme"} {
		_, err := openTransport(t.Context(), addr, nil)
		require.ErrorContains(t, err, want)
	}
}
