package primary

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// address leads to its servers in turn. Without servers, it refuses connections.
type address struct {
	*Watcher
	probes atomic.Int64

	mu      sync.Mutex
	servers []Server
}

func watch(t *testing.T, o Options, servers ...Server) *address {
	a := &address{servers: servers}
	o.Period = PeriodDefault
	o.Probe = func(context.Context) (Server, error) {
		n := int(a.probes.Add(1))
		a.mu.Lock()
		defer a.mu.Unlock()
		if len(a.servers) == 0 {
			return Server{}, errors.New("too many connections")
		}
		if s := a.servers[n%len(a.servers)]; s.ID == "" {
			return Server{}, &ClosedError{Hosts: []string{s.Host}}
		}
		return a.servers[n%len(a.servers)], nil
	}
	a.Watcher = Watch(o)
	t.Cleanup(a.Close)
	return a
}

func (a *address) lead(servers ...Server) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.servers = servers
}

// connect adds a connection. The result says what has happened to it after some virtual time.
func (a *address) connect(s Server) (after func(time.Duration) action) {
	var interrupted atomic.Bool
	c := a.Track(func() { interrupted.Store(true) }, nil)
	if s.ID != "" {
		c.Identify(s)
	}
	return func(d time.Duration) action {
		time.Sleep(d)
		synctest.Wait()
		switch {
		case interrupted.Load():
			return interrupt
		case c.Retired():
			return retire
		}
		return keep
	}
}

func primary(id string) Server { return Server{ID: id, Primary: true} }
func replica(id string) Server { return Server{ID: id} }

func TestWhatHappensToAConnection(t *testing.T) {
	for name, c := range map[string]struct {
		on     Server
		leads  []Server
		writes bool
		want   action
	}{
		"same primary":             {on: primary("a"), leads: []Server{primary("a")}, want: keep},
		"same server, demoted":     {on: primary("a"), leads: []Server{replica("a")}, want: keep},
		"same replica":             {on: replica("a"), leads: []Server{replica("a")}, want: keep},
		"new primary":              {on: primary("a"), leads: []Server{primary("b")}, want: interrupt},
		"only a replica answers":   {on: primary("a"), leads: []Server{replica("b")}, want: keep},
		"new replica":              {on: replica("a"), leads: []Server{replica("b")}, want: retire},
		"reader on a replica":      {on: replica("a"), leads: []Server{primary("b")}, want: retire},
		"writer on a replica":      {on: replica("a"), leads: []Server{primary("b")}, writes: true, want: interrupt},
		"balanced replicas":        {on: replica("a"), leads: []Server{replica("a"), replica("b"), replica("c")}, want: keep},
		"balanced primaries":       {on: primary("a"), leads: []Server{primary("a"), primary("b"), primary("b")}, want: keep},
		"probes fail":              {on: primary("a"), want: keep},
		"hangs before it is known": {leads: []Server{primary("b")}, want: interrupt},
		"waits like the probes":    {want: keep},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := watch(t, Options{Writes: c.writes}, c.leads...)
				after := a.connect(c.on)
				require.Equal(t, c.want, after(2*PeriodDefault))
				require.Equal(t, c.want, after(100*PeriodDefault))
				require.LessOrEqual(t, a.probes.Load(), int64(120), "about one in a period")
			})
		})
	}
}

func TestAPromotedReplicaIsLeftLikeAPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := watch(t, Options{}, primary("a"))
		after := a.connect(replica("a"))
		require.Equal(t, keep, after(PeriodDefault))
		a.lead()
		require.Equal(t, keep, after(time.Hour))
		a.lead(primary("b"))
		require.Equal(t, interrupt, after(backoffMax*PeriodDefault))
	})
}

func TestAConnectionToANewPrimaryMovesTheOthersAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		a := watch(t, Options{Logger: slog.New(slog.NewTextHandler(&output, nil))}, primary("b"))
		old := a.connect(primary("a"))
		fresh := a.connect(primary("b"))
		require.Equal(t, interrupt, old(0))
		require.Equal(t, keep, fresh(time.Minute))
		a.Close()
		require.Equal(t, 1, strings.Count(output.String(), "\n"))
		require.Contains(t, output.String(), "from=a to=b closed=1")
	})
}

func TestNoProbesWithoutConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := watch(t, Options{}, primary("a"))
		closed := make(chan struct{})
		a.Track(nil, closed).Identify(primary("a"))
		close(closed)
		a.Track(nil, nil).Forget()
		time.Sleep(time.Hour)
		require.Zero(t, a.probes.Load())
	})
}

// Such a balancer sends all probes to the server that the pools have just left.
func TestBalancerByFewestConnectionsInterruptsOnlyAtFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := watch(t, Options{Writes: true})
		busy, free := primary("a"), primary("b")
		for round := range 200 {
			want := retire
			if round < 3 {
				want = interrupt
			}
			a.lead(free)
			require.Equal(t, want, a.connect(busy)(backoffMax*PeriodDefault), "round %d", round)
			busy, free = free, busy
		}
	})
}

func TestConnectionsLeaveAServerThatShutsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := Server{ID: "a", Primary: true, Host: "h"}
		a := watch(t, Options{}, Server{Host: "other"})
		after := a.connect(source)
		ordinary := a.connect(primary("a"))
		require.Equal(t, keep, after(time.Minute))
		a.lead(source, Server{Host: "h"})
		require.Equal(t, keep, after(time.Minute), "the address balances")
		a.lead(Server{Host: "h"})
		require.Equal(t, interrupt, after(time.Minute))
		require.Equal(t, keep, ordinary(0))
	})
}
