package zk

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync/atomic"

	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// Scheme lets waltz.Dial find a log's servers in ZooKeeper, with an address such as
// zk://user:password@zk1:2181,zk2:2181/waltz. The client asks ZooKeeper only while it knows
// no server that answers. It has no ZooKeeper session otherwise.
var Scheme = NewScheme(Options{})

// NewScheme returns a [Scheme] with options. The address sets Servers and Root, and may set User
// and Password. If the options have TLS, the addresses begin with zks://.
func NewScheme(o Options) waltz.Scheme {
	return waltz.Scheme{Name: o.scheme(), Open: func(_ context.Context, u *url.URL) (waltz.Transport, error) {
		o, err := o.withURL(u)
		if err != nil {
			return waltz.Transport{}, fmt.Errorf("%w: %w", waltz.ErrAddress, err)
		}
		var key atomic.Value
		key.Store("")
		return waltz.Transport{
			Find:  func(ctx context.Context) ([]string, error) { return find(ctx, o, &key) },
			LogID: func() string { return key.Load().(string) },
		}, nil
	}}
}

// find returns the addresses of all running servers. If there is none, it waits for one. It
// stores the key of their cluster.
func find(ctx context.Context, o Options, key *atomic.Value) (addresses []string, err error) {
	s, err := Open(o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	changes, err := s.Watch(ctx, metadata.ServersKey)
	if err != nil {
		return nil, err
	}
	for {
		servers, err := metadata.ListServers(ctx, s)
		if err != nil {
			return nil, err
		}
		what := "no server is running of the Waltz cluster"
		switch c, err := metadata.LoadCluster(ctx, s); {
		case errors.Is(err, metadata.ErrNotFound):
			what = "there is no Waltz cluster"
		case err != nil:
			return nil, err
		default:
			key.Store(c.Key)
		}
		if len(servers) > 0 {
			return byUse(servers), nil
		}
		select {
		case <-changes:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s at %s in ZooKeeper", what, o.Root)
		}
	}
}

// byUse returns the servers' addresses. Those that are about to stop come last.
func byUse(servers []metadata.Server) (addresses []string) {
	var leaving []string
	for _, server := range servers {
		if server.Leaving {
			leaving = append(leaving, server.Address)
		} else {
			addresses = append(addresses, server.Address)
		}
	}
	return append(addresses, leaving...)
}
