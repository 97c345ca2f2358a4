package cluster

import (
	"context"
	"net"
	"net/url"
	"strings"
	"sync"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/waltz"
)

// Team is a set of servers with names, which share the partitions of a cluster. A server's address
// is its name and ":1". The entry of a server stays in the metadata until [Team.Expire].
type Team struct {
	c *Cluster

	mu       sync.Mutex
	servers  map[string]*Server
	sessions map[string]metadata.Store
	links    map[[2]string]*Link
}

// Clients is the name of all clients for [Team.Link].
const Clients = "clients"

// Team starts servers with these names.
func (c *Cluster) Team(names ...string) *Team {
	t := &Team{c: c, servers: map[string]*Server{}, sessions: map[string]metadata.Store{}, links: map[[2]string]*Link{}}
	for _, name := range names {
		t.Start(name, nil)
	}
	return t
}

// Start starts a server. Before it runs, prepare may change its options or break its links.
func (t *Team) Start(name string, prepare func(*Server, *server.Options)) *Server {
	session := t.c.Meta.Session()
	s := t.c.newServer(session, func(s *Server, o *server.Options) {
		o.Name, o.Address, o.Dial, o.ReopenMax = name, name+":1", t.dialer(name), 0
		s.ending = func() { t.lead(name, nil) }
		t.mu.Lock()
		t.servers[name], t.sessions[name] = s, session
		t.mu.Unlock()
		t.lead(name, s.net)
		if prepare != nil {
			prepare(s, o)
		}
	})
	t.c.Servers = append(t.c.Servers, s)
	return s
}

// lead lets all links to a server end at a listener. If there is none, the process has ended.
func (t *Team) lead(name string, to *memnet.Listener) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if to == nil {
		delete(t.servers, name)
	}
	for ends, l := range t.links {
		if ends[1] == name {
			l.lead(to)
			l.Break()
		}
	}
}

// Server returns a running server, or nil.
func (t *Team) Server(name string) *Server {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.servers[name]
}

// Link returns the link for the connections that one side opens to a server. The other direction has
// a link of its own.
func (t *Team) Link(from, to string) *Link {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.links[[2]string{from, to}]
	if l == nil {
		l = newLink()
		if s := t.servers[to]; s != nil {
			l.lead(s.net)
		}
		t.links[[2]string{from, to}] = l
	}
	return l
}

func (t *Team) dialer(from string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		return t.Link(from, strings.TrimSuffix(address, ":1")).Dial(ctx, address)
	}
}

// Expire removes a server's entry from the metadata, as ZooKeeper does after some seconds.
func (t *Team) Expire(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	require.NoError(t.c.t, t.sessions[name].Close())
}

// Assignment returns the assignment in the metadata.
func (t *Team) Assignment() metadata.Assignment {
	a, _, err := metadata.LoadAssignment(context.Background(), t.c.Meta)
	require.NoError(t.c.t, err)
	return a
}

// Dial returns a new client that knows only one server at first. It is closed after the test.
func (t *Team) Dial(name string) *waltz.Client {
	scheme := waltz.Scheme{Name: "test", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
		return waltz.Transport{Addresses: []string{name + ":1"}, Dial: t.dialer(Clients)}, nil
	}}
	client, err := waltz.Dial(t.c.t.Context(), "test://", waltz.Options{Schemes: []waltz.Scheme{scheme}, Logger: t.c.o.Logger})
	require.NoError(t.c.t, err)
	t.c.t.Cleanup(func() { _ = client.Close() })
	return client
}
