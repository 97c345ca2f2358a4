package zk

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// network makes the connections for the client library, and decides which server is next.
// It is there because of what the library does by itself:
//
//   - It resolves names only once, and waits a second before it connects again, even if
//     another server is there.
//   - A server that accepts a connection but does not answer holds it up for ten times as
//     long as a session lasts.
//   - It leaves the connection open on which it has heard that its session is over.
//   - If it can't write the credentials after a reconnect, it waits for itself for ever. So
//     a write never fails here. It closes the connection instead, which ends the reading.
//   - It remembers each watch until there is an event, with no way to take it back. After a
//     reconnect, it asks for the changes since the last answer that it got, and a fast answer
//     can move that point beyond a change. So the library never hears of our watches:
//     [conn.Write] puts them into its requests.
type network struct {
	ctx      context.Context
	cancel   context.CancelFunc
	tls      func() *tls.Config
	greetMax time.Duration // limit from connecting to the answer that there is a session

	mu      sync.Mutex
	servers []string
	next    int
	tried   int // servers since the last one with which there was a session
	current *conn
	trouble map[string]error // by server, why it has given no session since the last one

	silent   string // the last server that has not answered in time
	silentAt time.Time

	quick       int // attempts that are left of quickAttempts
	abandonedAt time.Time
}

// greetMin is the shortest limit for a new connection.
const greetMin = time.Second

// The last server that has not answered gets a shorter limit for a while. If it was the leader, each
// attempt to reach it would otherwise hold up the way back to the others, who elect a new one.
const (
	greetSilent = 300 * time.Millisecond
	silentFor   = 30 * time.Second
)

// After a connection is lost, ZooKeeper may be electing a leader, and a failover may be waiting for that.
// So the first attempts follow each other quickly. The first round has a short limit, to find the silent server.
const (
	quickAttempts = 100
	quickPause    = 50 * time.Millisecond
	greetQuick    = 600 * time.Millisecond
)

// abandonEvery limits how often a server is left for a late answer, so that a slow ensemble can finish its reads.
const abandonEvery = 10 * time.Second

// abandon closes the present connection, if there is another server to try.
func (n *network) abandon() {
	n.mu.Lock()
	defer n.mu.Unlock()
	connected := n.current != nil && n.current.greeted.Load()
	if connected && len(n.servers) > 1 && time.Since(n.abandonedAt) > abandonEvery {
		n.abandonedAt = time.Now()
		_ = n.current.Close()
	}
}

// firstRoundLocked reports whether no server was tried twice since a connection was lost.
func (n *network) firstRoundLocked() bool { return quickAttempts-n.quick <= len(n.servers) }

// pause returns how long to wait before an attempt, in addition to the library's own wait.
func (n *network) pause() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.quick == 0 || n.firstRoundLocked() {
		return 0
	}
	return quickPause
}

// limit returns how long a server may take to give a session.
func (n *network) limit(server string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isSilent(server) {
		return greetSilent
	}
	if len(n.servers) > 1 && n.firstRoundLocked() {
		return greetQuick
	}
	return n.greetMax
}

func (n *network) isSilent(server string) bool {
	return len(n.servers) > 1 && server == n.silent && time.Since(n.silentAt) < silentFor
}

func (n *network) fellSilent(server string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.isSilent(server) {
		n.silent, n.silentAt = server, time.Now()
	}
}

func newNetwork(o Options) *network {
	n := &network{
		tls: o.TLS, servers: o.Servers, trouble: map[string]error{},
		greetMax: max(o.SessionTimeout/time.Duration(len(o.Servers)), greetMin),
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// Init implements the library's HostProvider. The servers come in random order.
func (n *network) Init(servers []string) error {
	n.servers = servers
	return nil
}

// Len implements the library's HostProvider.
func (n *network) Len() int { return len(n.servers) }

// Next implements the library's HostProvider. If wait is set, the library waits a second.
// Only then does it notice that it was closed.
func (n *network) Next() (server string, wait bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	server = n.servers[n.next%len(n.servers)]
	n.next++
	if n.quick > 0 {
		n.quick--
	} else if n.tried++; n.tried > len(n.servers) {
		n.tried = 1
		return server, true
	}
	return server, n.ctx.Err() != nil
}

// Connected implements the library's HostProvider.
func (n *network) Connected() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tried = 0
	n.quick = quickAttempts
	clear(n.trouble)
}

// dial connects to a server.
func (n *network) dial(_, address string, _ time.Duration) (net.Conn, error) {
	_ = retry.Sleep(n.ctx, n.pause()) // the dial fails if the network was closed

	limit := n.limit(address)
	ctx, cancel := context.WithTimeout(n.ctx, limit)
	defer cancel()
	var c net.Conn
	var err error
	if n.tls == nil {
		c, err = new(net.Dialer).DialContext(ctx, "tcp", address)
	} else {
		c, err = (&tls.Dialer{Config: n.tls()}).DialContext(ctx, "tcp", address)
	}
	if err != nil && ctx.Err() != nil {
		n.fellSilent(address)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current != nil {
		n.current.greeting.Stop()
		_ = n.current.Close() // it is closed already, unless the session was over
	}
	if err != nil {
		n.current, n.trouble[address] = nil, err
		return nil, err
	}
	n.trouble[address] = fmt.Errorf("%s takes connections but gives no session: has ZooKeeper lost its majority?", address)
	n.current = &conn{Conn: c}
	n.current.greeting = time.AfterFunc(limit, func() {
		n.fellSilent(address)
		_ = c.Close()
	})
	if n.ctx.Err() != nil {
		_ = c.Close()
	}
	return n.current, nil
}

// greeted is called when there is a session over the present connection.
func (n *network) greeted() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.current.greeting.Stop()
	n.current.greeted.Store(true)
}

// troubles returns why no server gives a session, or nil if that is not known yet.
func (n *network) troubles() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	var all []error
	for _, server := range slices.Sorted(maps.Keys(n.trouble)) {
		all = append(all, n.trouble[server])
	}
	return errors.Join(all...)
}

// close ends the present connection. There are no more connections afterwards.
func (n *network) close() {
	n.cancel()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current != nil {
		n.current.greeting.Stop()
		_ = n.current.Close()
	}
}

// conn is one connection to a server.
type conn struct {
	net.Conn
	asked    bool        // the first request was sent, which asks for a session
	greeting *time.Timer // closes the connection if there is no session in time
	greeted  atomic.Bool
}

// The operations that read a node.
const (
	opExists   = 3
	opGet      = 4
	opChildren = 12
)

// A sync makes a server catch up with the leader. Ours have the number of a ping, -2, so the library skips their answers.
const (
	opSync     = 9
	syncNumber = 0xfffffffe
)

// syncFor returns a sync for the node of a read. It has the form of the read, without the byte for the watch.
func syncFor(read []byte) []byte {
	request := slices.Clone(read[:len(read)-1])
	binary.BigEndian.PutUint32(request, uint32(len(request)-4))
	binary.BigEndian.PutUint32(request[4:], syncNumber)
	binary.BigEndian.PutUint32(request[8:], opSync)
	return request
}

// Write sends one request. The library puts nothing else into one call. If the request reads a
// node, ZooKeeper is asked to tell of the node's next change, too.
//
// A sync is sent in front of each read of a value or of names. A server carries out a session's requests in
// order, so the read waits for the sync there. The library's own Sync would cost another round trip, and
// could go to another server than the read.
//
// A request begins with its length, a number and the operation, of 4 bytes each. Those that
// read a node end with a byte that is 1 if there should be a watch.
//
// The first request of a connection has another form. After its length and a version of 4 bytes
// each, it has the number of the last change that the library has seen. ZooKeeper refuses whoever
// has seen more than it has. If it was restored from a backup, that would be for ever. So we send
// 0. That is safe, because each read makes the server catch up.
func (c *conn) Write(b []byte) (int, error) {
	sent := b
	if !c.asked && len(b) >= 16 {
		c.asked, sent = true, slices.Clone(b)
		clear(sent[8:16])
	}
	if c.greeted.Load() && len(b) > 12 {
		switch binary.BigEndian.Uint32(b[8:]) {
		case opGet, opChildren:
			sent = slices.Concat(syncFor(b), b[:len(b)-1], []byte{1})
		case opExists:
			sent = append(slices.Clone(b[:len(b)-1]), 1)
		}
	}
	if _, err := c.Conn.Write(sent); err != nil {
		_ = c.Conn.Close()
	}
	return len(b), nil
}
