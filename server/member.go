package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/metadata"
)

// member makes a server one of several. It announces the server in the metadata, and owns the
// partitions that the assignment gives it.
//
// The first living server by name that can reach the metadata is the controller, which writes
// the assignment. There is no election: all servers see the same entries. For a moment, two may
// both think that they are the first. That does no harm, because they compute the same, and
// write by compare-and-set.
//
// The assignment says who should own a partition. It takes nothing away: the old owner serves
// on until the new one asks for the partition, or opens a store session. So when the metadata
// is away, everything goes on as it is.
type member struct {
	s     *Server
	peers *peers
	wake  chan struct{} // readable when something may have changed

	ctx     context.Context // ends with the member
	cancel  context.CancelFunc
	running sync.WaitGroup
	said    string // the last problem that was logged; run's alone

	mu         sync.Mutex
	assignment metadata.Assignment // as last read
	known      bool                // an assignment was read
	alone      bool                // no other server can take partitions
	leaving    bool
	refreshed  time.Time       // when the last refresh succeeded
	announced  metadata.Server // as last written
	lost       <-chan struct{} // closed when another server has taken the name
}

func newMember(s *Server) *member {
	m := &member{s: s, wake: make(chan struct{}, 1)}
	m.peers = newPeers(s.o.Credentials, s.o.ClusterKey, m.kick)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

func (m *member) kick() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (m *member) start() {
	m.kick()
	m.running.Go(m.run)
	for _, key := range []string{metadata.ServersKey, metadata.AssignmentKey} {
		m.running.Go(func() { m.watch(key) })
	}
}

// stop ends everything that start has begun.
func (m *member) stop() {
	m.cancel()
	m.running.Wait()
	m.peers.close()
}

// refreshEvery is how often a member reads the metadata without a reason.
const refreshEvery = time.Second

func (m *member) run() {
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.wake:
		case <-tick.C:
		}
		m.report(m.refresh())
	}
}

// watch calls kick whenever a key has changed.
func (m *member) watch(key string) {
	for m.ctx.Err() == nil {
		changes, err := m.s.o.Metadata.Watch(m.ctx, key)
		if err == nil {
			m.kick()
			for range changes {
				m.kick()
			}
		}
		select {
		case <-m.ctx.Done():
		case <-time.After(refreshEvery):
		}
	}
}

// report logs a problem when it begins, changes or ends.
func (m *member) report(err error) {
	if m.ctx.Err() != nil {
		return // the server is being stopped, and err may only say so
	}
	says := ""
	if err != nil {
		says = err.Error()
	}
	switch says {
	case m.said:
	case "":
		m.s.o.Logger.Info("the server takes part in the cluster", "server", m.s.o.Name)
	default:
		m.s.o.Logger.Warn("the server can't take part in reassignments, its partitions go on", "server", m.s.o.Name, "error", says)
	}
	m.said = says
}

// refresh reads the metadata and does what it says.
//
// If another server has taken the name, this one gets nothing any more. It still reads, so that
// it sends its clients to the new owners.
func (m *member) refresh() error {
	ctx, cancel := context.WithTimeout(m.ctx, refreshMax)
	defer cancel()
	notAnnounced := m.announce(ctx)
	if notAnnounced != nil && (!errors.Is(notAnnounced, metadata.ErrServerName) || !m.wasAnnounced()) {
		return notAnnounced
	}
	seen := m.s.handOvers()
	servers, err := metadata.ListServers(ctx, m.s.o.Metadata)
	if err != nil {
		return fmt.Errorf("list the servers: %w", err)
	}
	a, version, err := metadata.LoadAssignment(ctx, m.s.o.Metadata)
	if err != nil {
		return err
	}
	m.peers.keep(servers, a, m.s.o.Address)
	living := m.peers.living(ctx, m.self(), servers, a)
	if assign.Controls(m.self(), living) {
		next, changed := assign.Next(a, m.s.o.Partitions, living)
		if changed {
			if _, err := metadata.SaveAssignment(ctx, m.s.o.Metadata, next, version); errors.Is(err, metadata.ErrVersion) || errors.Is(err, metadata.ErrUnknown) {
				m.kick()
				return nil
			} else if err != nil {
				return err
			}
			a = next
			m.s.o.Logger.Info("partitions are assigned", "controller", m.s.o.Name, "servers", len(living))
		}
	}
	m.apply(a, living, seen)
	return notAnnounced
}

func (m *member) self() metadata.Server {
	return metadata.Server{Name: m.s.o.Name, Address: m.s.o.Address}
}

// refreshMax limits one refresh. If the metadata does not answer, the next refresh follows.
const refreshMax = 10 * time.Second

// announce writes the server's entry, if it is not there as it should be.
func (m *member) announce(ctx context.Context) error {
	m.mu.Lock()
	want := metadata.Server{Name: m.s.o.Name, Address: m.s.o.Address, Leaving: m.leaving}
	is, lost := m.announced, m.lost
	m.mu.Unlock()
	select {
	case <-lost:
		is = metadata.Server{}
	default:
	}
	if is == want {
		return nil
	}
	lost, err := metadata.AnnounceServer(ctx, m.s.o.Metadata, want)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.announced, m.lost = want, lost
	return nil
}

func (m *member) wasAnnounced() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.announced.Name != ""
}

// apply owns the partitions that the assignment gives to this server. It releases others only
// if they can't be served here any more. Seen is for [Server.own].
func (m *member) apply(a metadata.Assignment, living []assign.Server, seen uint64) {
	m.mu.Lock()
	m.assignment, m.known, m.refreshed = a, true, time.Now()
	m.alone = !slices.ContainsFunc(living, func(s assign.Server) bool { return s.Name != m.s.o.Name && !s.Leaving && !s.Away })
	m.mu.Unlock()
	for i, o := range a.Partitions {
		p := txn.Partition(i)
		owns, from := assign.Duty(m.self(), p, a, living)
		if !owns {
			if owned, err := m.s.partition(p); err == nil && owned.Ready() != nil {
				m.running.Go(func() { _ = m.s.release(m.ctx, p) })
			}
			continue
		}
		m.s.own(p, o.Generation, from, seen)
	}
}

// owners returns the address of each partition's owner, for clients. It is empty if there is no
// owner, or if this server does not know it yet. Then clients wait and ask again.
func (m *member) owners() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	owners := make([]string, m.s.o.Partitions)
	for p := range owners {
		owners[p] = m.assignment.Address(txn.Partition(p))
	}
	return owners
}

// knows reports whether the server has read the assignment.
func (m *member) knows() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.known
}

// leaveMax is how long a server that is being stopped waits for the metadata.
const leaveMax = 2 * time.Second

// leave gives all partitions to the other servers, as long as there are any. It returns when
// they have taken them, when half of the time of ctx is over, or when the metadata does not answer.
// The other half is for closing what they have not taken. They take it later, when they notice that
// this server has gone.
func (m *member) leave(ctx context.Context) {
	if end, ends := ctx.Deadline(); ends {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	m.mu.Lock()
	m.leaving, m.refreshed = true, time.Now()
	m.mu.Unlock()
	m.kick()
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	for {
		m.mu.Lock()
		alone := m.alone || !m.known || time.Since(m.refreshed) > leaveMax
		m.mu.Unlock()
		if alone || m.s.ownsNothing() {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
