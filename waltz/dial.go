package waltz

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/waltz/internal/codec"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// Sizes of connections. The window is larger than gRPC's 64 KiB, so that a feed keeps
// moving while the application works. It also limits what a server holds for one
// client.
const (
	streamWindow   = 1 << 20
	connWindow     = 4 << 20
	ioBuffer       = 256 << 10
	messageMax     = 512 << 20 // one transaction may have record.DataMax bytes
	connectTimeout = 5 * time.Second
)

// Dial connects to the log at an address. waltz://host:port,host:port names one or
// more servers of the log. The client learns the others from them. [Options.Schemes] adds
// other kinds of addresses, such as file:// for a log in this process.
//
// Dial returns when a server has answered. If none answers, it tries again until ctx
// ends, so give it a deadline. A mistake in the address or in the options is an error
// at once, and so are a log other than the one that [Options.ClusterKey] names, and a
// certificate that one side does not accept ([ErrTLS]). The client lives on after ctx has
// ended, until [Client.Close].
func Dial(ctx context.Context, addr string, o Options) (*Client, error) {
	o, err := o.filled()
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", safeurl.Show(addr), err)
	}
	var files TLS
	if s, _ := findScheme(addr, o.Schemes); s.OwnTLS {
		o.Credentials = insecure.NewCredentials()
	} else if files, addr, err = secure.FromAddress(addr); err != nil {
		return nil, fmt.Errorf("%w: %q: %w", ErrAddress, safeurl.Show(addr), err)
	}
	t, err := openTransport(ctx, addr, o.Schemes)
	if err != nil {
		return nil, err
	}
	if o.Credentials, err = o.credentials(files, t); err != nil {
		return nil, errors.Join(fmt.Errorf("dial %s: %w", safeurl.Show(addr), err), closeTransport(t))
	}
	c := newClient(o, t)
	if err := c.router.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("dial %s: %w", safeurl.Show(addr), err), c.Close())
	}
	return c, nil
}

// credentials returns the credentials for connections to servers. files are those that the
// address names.
func (o *Options) credentials(files TLS, t Transport) (credentials.TransportCredentials, error) {
	switch {
	case t.Dial != nil && files != TLS{}:
		return nil, fmt.Errorf("%w: a log in this process needs no TLS", ErrAddress)
	case files == TLS{} && o.Credentials != nil:
		return o.Credentials, nil
	case t.Dial != nil:
		return insecure.NewCredentials(), nil
	case files == TLS{}:
		files = o.TLS
	}
	id, err := secure.Load(files, o.Logger)
	return id.Credentials(), err
}

func newClient(o Options, t Transport) *Client {
	c := &Client{opts: o, log: o.Logger, transport: t, pool: codec.NewPool(), links: map[string]*link{}, refusing: map[Partition]monitor.Reason{}, routed: make(chan struct{}), tenures: map[Partition]tenure{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.router = newRouter(c)
	c.calls.New = func() any { return newAttempt() }
	return c
}

// adopt stores what the first server says about the log.
func (c *Client) adopt(d *clientpb.DescribeResponse) {
	l := d.GetLimits()
	c.cluster = cluster{
		key: d.GetClusterKey(), name: d.GetClusterName(), partitions: int(d.GetPartitions()),
		limits: Limits{DataBytesMax: l.GetDataBytesMax(), LocksMax: int(l.GetLocksMax()), GroupBytesMax: l.GetGroupBytesMax()},
	}
	c.watcher = newWatcher(c, c.cluster.partitions)
	c.stored = newStoredEnds(c)
	c.known = make([]atomic.Int64, c.cluster.partitions)
	for i := range c.known {
		c.known[i].Store(int64(None))
	}
	c.monitor = monitor.New(c.cluster.partitions, monitor.Limits{Attempts: c.opts.AppendsMax, Bytes: c.opts.AppendBytesMax})
	c.routes = make([]*link, c.cluster.partitions)
}

// dialServer returns a connection to a server. It connects when it is first used.
func (c *Client) dialServer(addr string) (*grpc.ClientConn, error) {
	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(c.opts.Credentials),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithReadBufferSize(ioBuffer),
		grpc.WithWriteBufferSize(ioBuffer),
		experimental.WithBufferPool(c.pool),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithIdleTimeout(0),
		wire.WithAwaitDeadline(),
		version.Announce(),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec.Codec{Pool: c.pool}), grpc.MaxCallRecvMsgSize(messageMax), grpc.MaxCallSendMsgSize(messageMax)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoffConfig, MinConnectTimeout: connectTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
	}
	if c.transport.Dial != nil {
		opts = append(opts, grpc.WithContextDialer(c.transport.Dial))
	}
	return grpc.NewClient("passthrough:///"+addr, append(opts, c.opts.GRPC...)...)
}

var backoffConfig = backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}
