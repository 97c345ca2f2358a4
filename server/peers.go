package server

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/proto/serverpb"
)

// peers has a connection to each other server of the cluster. If one breaks and nobody listens
// at the address any more, that server has died. The metadata would show that only after
// seconds.
type peers struct {
	credentials credentials.TransportCredentials
	clusterKey  string // another cluster's server may listen where one of ours has died
	dial        func(ctx context.Context, address string) (net.Conn, error)
	changed     func() // called after a connection has broken
	onDemand    bool   // see [Options.Leased]

	mu      sync.Mutex
	conns   map[string]*grpc.ClientConn // by address
	emptied map[string]bool             // the address was deserted, and had no partitions then
	closed  bool
	running sync.WaitGroup
}

func newPeers(o Options, changed func()) *peers {
	p := &peers{credentials: o.Credentials, clusterKey: o.ClusterKey, dial: o.Dial, changed: changed, onDemand: o.Leased, conns: map[string]*grpc.ClientConn{}, emptied: map[string]bool{}}
	if p.dial == nil {
		p.dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	return p
}

// keep connects to the servers that are announced, and to those that the assignment names: they
// may live although their entries have vanished. It drops the connections to all others.
func (p *peers) keep(servers []metadata.Server, a metadata.Assignment, self string) {
	wanted := map[string]bool{}
	for _, s := range servers {
		wanted[s.Address] = true
	}
	for _, address := range a.Servers {
		wanted[address] = true
	}
	delete(wanted, self)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.onDemand {
		for address := range wanted {
			_, _ = p.connLocked(address) // an address that can't be dialled is no living server
		}
	}
	for address, conn := range p.conns {
		if !wanted[address] {
			delete(p.conns, address)
			delete(p.emptied, address)
			p.running.Go(func() { _ = conn.Close() }) // this takes seconds if the server takes no data
		}
	}
}

func (p *peers) connLocked(address string) (*grpc.ClientConn, error) {
	if p.closed {
		return nil, errStopping()
	}
	if conn := p.conns[address]; conn != nil {
		return conn, nil
	}
	conn, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(p.credentials), grpc.WithContextDialer(p.dial), grpc.WithNoProxy(), wire.WithAwaitDeadline(), version.Announce(),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 250 * time.Millisecond},
			MinConnectTimeout: probeMax,
		}))
	if err != nil {
		return nil, err
	}
	p.conns[address] = conn
	if !p.onDemand {
		p.running.Go(func() { p.watch(conn) })
	}
	return conn, nil
}

// watch keeps a connection open, and says when it has broken. It ends when the connection is
// closed.
func (p *peers) watch(conn *grpc.ClientConn) {
	for state := conn.GetState(); state != connectivity.Shutdown; state = conn.GetState() {
		if state == connectivity.Idle {
			conn.Connect()
		}
		if state == connectivity.TransientFailure || state == connectivity.Idle {
			p.changed()
		}
		conn.WaitForStateChange(context.Background(), state)
	}
}

func (p *peers) conn(address string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connLocked(address)
}

// reconnected is conn for a call that should not fail only because the server was down a moment ago.
func (p *peers) reconnected(ctx context.Context, address string) (*grpc.ClientConn, error) {
	conn, err := p.conn(address)
	if err == nil && conn.GetState() == connectivity.TransientFailure && !p.refuses(ctx, address) {
		ctx, cancel := context.WithTimeout(ctx, answerMax/4)
		defer cancel()
		conn.ResetConnectBackoff()
		conn.WaitForStateChange(ctx, connectivity.TransientFailure)
	}
	return conn, err
}

// close closes all connections, and waits until nobody watches them any more.
func (p *peers) close() {
	p.mu.Lock()
	p.closed = true
	for _, conn := range p.conns {
		_ = conn.Close()
	}
	clear(p.conns)
	p.mu.Unlock()
	p.running.Wait()
}

// handOverMax is how long a server waits for another one to hand over a partition. After that
// it takes the partition: the other's store session ends then.
const handOverMax = 2 * time.Second

// handOver asks a server to give up a partition.
func (p *peers) handOver(ctx context.Context, address string, part txn.Partition, generation int64) error {
	ctx, cancel := context.WithTimeout(ctx, handOverMax)
	defer cancel()
	conn, err := p.reconnected(ctx, address)
	if err != nil {
		return err
	}
	_, err = serverpb.NewServerClient(conn).HandOver(ctx, &serverpb.HandOverRequest{ClusterKey: p.clusterKey, Partition: int32(part), Generation: generation})
	return wire.FromStatus(err)
}

// highWaterMark asks a server for the high-water mark of a partition that it owns.
func (p *peers) highWaterMark(ctx context.Context, address string, part txn.Partition) (txn.ID, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	conn, err := p.reconnected(ctx, address)
	if err != nil {
		return txn.None, err
	}
	r, err := clientpb.NewWaltzClient(conn).HighWaterMark(ctx, &clientpb.HighWaterMarkRequest{ClusterKey: p.clusterKey, Partition: int32(part)})
	if err != nil {
		return txn.None, wire.FromStatus(err)
	}
	return txn.ID(r.GetHighWaterMark()), nil
}

// living returns the living servers. It asks all others at the same time, so that it does not
// matter how many have died.
func (p *peers) living(ctx context.Context, self metadata.Server, servers []metadata.Server, a metadata.Assignment, contacts *contacts) []assign.Server {
	var mu sync.Mutex
	var asking sync.WaitGroup
	deserted, open := map[string]bool{}, map[string][]txn.Partition{}
	for _, s := range servers {
		if s.Address != self.Address {
			asking.Go(func() {
				owns := slices.ContainsFunc(a.Partitions, func(o metadata.Owner) bool { return a.Servers[o.Server] == s.Address })
				_, err := contacts.state(metadata.Server{Name: s.Name, Address: s.Address})
				gone := p.deserted(ctx, s.Address, owns, err)
				mu.Lock()
				defer mu.Unlock()
				deserted[s.Address] = gone
			})
		}
	}
	for name, address := range a.Servers {
		reach, _ := contacts.state(metadata.Server{Name: name, Address: address})
		owns := slices.ContainsFunc(a.Partitions, func(o metadata.Owner) bool { return o.Server == name })
		if owns && reach != metadata.ReachSilent && address != self.Address && !slices.ContainsFunc(servers, func(s metadata.Server) bool { return s.Address == address }) {
			asking.Go(func() {
				has, ok := p.answers(ctx, address)
				mu.Lock()
				defer mu.Unlock()
				if ok {
					open[address] = has
				}
			})
		}
	}
	asking.Wait()
	return assign.Living(self, servers, a, func(address string) bool { return deserted[address] },
		func(address string) ([]txn.Partition, bool) { has, ok := open[address]; return has, ok })
}

// answerMax is how long a server may take to answer before it counts as dead. This is asked
// only if its entry in the metadata has vanished.
const answerMax = time.Second

// answers reports whether a server answers, and which partitions it has open.
func (p *peers) answers(ctx context.Context, address string) (open []txn.Partition, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	conn, err := p.conn(address)
	if err != nil {
		return nil, false
	}
	r, err := serverpb.NewServerClient(conn).Leaders(ctx, &serverpb.LeadersRequest{ClusterKey: p.clusterKey})
	for _, is := range r.GetLeaders() {
		if is.GetOpen() {
			open = append(open, txn.Partition(is.GetPartition()))
		}
	}
	return open, err == nil
}

// deserted reports whether a machine answers, but the server does not listen there. It asks only
// if the connection is broken. Owns says whether the server there has partitions. Probed is
// the error of the last probe. A server whose machine gives no answer is not asked: the reports deal
// with it.
//
// If a server had lost its partitions because of this, and has some again, another controller has
// reached it. So it lives, and can't be reached only from here. If each controller believed only
// itself, they would take the partitions back and forth.
func (p *peers) deserted(ctx context.Context, address string, owns bool, probed error) bool {
	gone := errors.Is(probed, errStranger) || status.Code(probed) != codes.DeadlineExceeded && !p.connected(address) && p.refuses(ctx, address)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !gone:
		delete(p.emptied, address)
	case !owns:
		p.emptied[address] = true
	}
	return gone && (!owns || !p.emptied[address])
}

func (p *peers) connected(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	conn := p.conns[address]
	return conn != nil && conn.GetState() == connectivity.Ready
}

func (p *peers) refuses(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, answerMax/4)
	defer cancel()
	c, err := p.dial(ctx, address)
	if err == nil {
		_ = c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
