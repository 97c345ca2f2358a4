//go:build regions

package regions

import (
	"context"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench/delay"
	"github.com/waltz-log/waltz/internal/lab/process"
)

// roundTrips has the round trip between each two sites, such as "ab".
type roundTrips map[string]time.Duration

func (r roundTrips) between(x, y string) time.Duration { return r[min(x, y)+max(x, y)] }

// route is the way of one connection.
type route struct {
	from, to string // sites
	address  string // where the called process really listens

	translate *strings.Replacer // if not nil, it edits each piece of data
}

// network connects the sites. At most one site is cut off at a time.
type network struct {
	t       *testing.T
	trips   roundTrips
	running sync.WaitGroup

	mu     sync.Mutex
	sites  map[int]string // by process ID
	lost   string         // the site that is cut off, or ""
	healed chan struct{}  // is closed when that site is back
}

func newNetwork(t *testing.T, trips roundTrips) *network {
	n := &network{t: t, trips: trips, sites: map[int]string{}}
	t.Cleanup(n.running.Wait)
	return n
}

// place says in which site a process runs.
func (n *network) place(pid int, site string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sites[pid] = site
}

// callerOf returns the site of the process that has dialed, or "". The address can't tell,
// because a cluster gives the same addresses to all its clients.
func (n *network) callerOf(accepted net.Conn) string {
	socket := process.PeerSocket(accepted)
	n.mu.Lock()
	placed := maps.Clone(n.sites)
	n.mu.Unlock()

	for pid, site := range placed {
		if process.HasSocket(pid, socket) {
			return site
		}
	}
	return ""
}

func (n *network) cut(site string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lost = site
	n.healed = make(chan struct{})
}

func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lost = ""
	close(n.healed)
}

func (n *network) isCut(site string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lost == site
}

// hold waits while a route is cut, and reports whether it was.
func (n *network) hold(r route) bool {
	n.mu.Lock()
	crossesCut := (r.from == n.lost) != (r.to == n.lost)
	healed := n.healed
	n.mu.Unlock()

	if crossesCut {
		select {
		case <-healed:
		case <-n.t.Context().Done():
		}
	}
	return crossesCut
}

// listen passes on the connections to an address, until the test ends.
func (n *network) listen(address string, routeOf func(net.Conn) route) {
	l, err := net.Listen("tcp", address)
	require.NoError(n.t, err)
	context.AfterFunc(n.t.Context(), func() { l.Close() })

	n.running.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			n.running.Go(func() { n.serve(n.t.Context(), client, routeOf(client)) })
		}
	})
}

func (n *network) serve(ctx context.Context, client net.Conn, r route) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()

	// A caller without a site could bypass a cut. It dials again, like one who has called during a cut.
	if r.from == "" || n.hold(r) {
		return
	}

	dialer := delay.Dialer{Delay: n.trips.between(r.from, r.to)}
	retry.Sleep(ctx, dialer.Delay) // TCP's handshake
	server, err := dialer.Dial(ctx, r.address)
	if err != nil {
		return
	}
	defer server.Close()

	n.running.Go(func() {
		n.pass(r, server, client)
		client.Close()
	})
	n.pass(r, client, server)
	retry.Sleep(ctx, 2*dialer.Delay) // closing would drop the bytes that are still under way
}

// pass copies one direction. A cut also holds back the connection's end, so each side must find
// out by its own timeouts.
func (n *network) pass(r route, from, to net.Conn) {
	for buffer := make([]byte, 32<<10); ; {
		size, err := from.Read(buffer)
		n.hold(r)
		if err != nil {
			return
		}

		piece := buffer[:size]
		if r.translate != nil {
			piece = []byte(r.translate.Replace(string(piece)))
		}
		if _, err := to.Write(piece); err != nil {
			return
		}
	}
}
