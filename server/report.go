package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/metadata"
)

// tick gives the contacts their time. A ticker drops the ticks that this process was too slow for.
func (m *member) tick() {
	t := time.NewTicker(time.Second / assign.TicksPerSecond)
	defer t.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-t.C:
			m.storages.tick()
			m.servers.tick()
		}
	}
}

// serverLinger is how long a server is still asked after its entry has vanished.
const serverLinger = 2 * time.Minute

// contactStorages begins to ask the storages that are new, and forgets those that were removed.
func (m *member) contactStorages(ctx context.Context) error {
	if m.s.o.open != nil {
		return nil // there are no storages
	}
	names, err := metadata.StorageNames(ctx, m.s.o.Metadata)
	if err != nil {
		return fmt.Errorf("list the storages: %w", err)
	}
	names = slices.AppendSeq(names, maps.Keys(m.s.o.Storages))
	slices.Sort(names)
	m.storageNames = nil
	for _, name := range slices.Compact(names) {
		m.storageNames = append(m.storageNames, metadata.Server{Name: name})
	}
	m.storages.keep(m.ctx, m.storageNames, 0)
	return nil
}

// contactServers does the same for the other servers.
func (m *member) contactServers(entries []metadata.ServerEntry) {
	m.others = nil
	for _, e := range entries {
		if e.Name != m.s.o.Name {
			m.others = append(m.others, metadata.Server{Name: e.Name, Address: e.Address})
		}
	}
	m.servers.keep(m.ctx, m.others, serverLinger)
}

// problemMax limits the text of a report, in characters.
const problemMax = 500

// newReport returns what the server reaches now.
func (m *member) newReport() *metadata.Report {
	r := &metadata.Report{Version: metadata.ReportVersion, Storages: map[string]metadata.Reach{}, Servers: map[string]metadata.Reach{}}
	for _, s := range m.storageNames {
		reach, err := m.storages.state(s)
		r.Storages[s.Name] = reach
		if r.Problem == "" && err != nil && reach != metadata.ReachSound {
			r.Problem = fmt.Sprintf("%.*s", problemMax, err)
		}
	}
	for _, s := range m.servers.targets() {
		moved := slices.ContainsFunc(m.others, func(now metadata.Server) bool { return now.Name == s.Name && now != s })
		if reach, _ := m.servers.state(s); reach != metadata.ReachSound && !moved {
			r.Servers[s.Name] = reach
		}
	}
	return r
}

// roundTripNoise is a change of a round trip that is never worth announcing.
const roundTripNoise = 3 * time.Millisecond

// roundTrip returns the round trip for the server's entry, if the metadata measures one. It keeps the announced
// value after a small change, because each new entry wakes all servers.
func (m *member) roundTrip() (_ time.Duration, changed bool) {
	store, measures := m.s.o.Metadata.(interface{ RoundTrip() time.Duration })
	if !measures {
		return 0, false
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	was, is := m.announced.RoundTrip, store.RoundTrip()
	if was != 0 && (is-was).Abs() < was/4+roundTripNoise {
		return was, false
	}
	return is, is != was
}

// sameEntry reports whether an entry need not be written again. The wording of a problem may change
// with each question, and does not count.
func sameEntry(a, b metadata.ServerEntry) bool {
	if a.Server != b.Server || a.RoundTrip != b.RoundTrip {
		return false
	}
	x, y := *a.Report, *b.Report
	if x.Problem != "" && y.Problem != "" {
		x.Problem = y.Problem
	}
	return reflect.DeepEqual(x, y)
}

// placement remembers which storages each partition has. Only run's goroutine uses it.
type placement struct {
	storages [][]string // by partition
	read     time.Time
}

const (
	// placementAge is how long a placement is used, for each partition that it has. So a long
	// outage of a storage costs the metadata 100 reads a second at most.
	placementAge     = 10 * time.Millisecond
	placementReaders = 16
)

// load returns the storages of each partition. A partition whose state is lost or damaged has none.
func (pl *placement) load(ctx context.Context, store metadata.Store, partitions int) ([][]string, error) {
	if time.Since(pl.read) < max(refreshEvery, time.Duration(partitions)*placementAge) {
		return pl.storages, nil
	}
	storages, errs := make([][]string, partitions), make([]error, placementReaders)
	var reading sync.WaitGroup
	for i := range errs {
		reading.Go(func() {
			for p := i; p < partitions && errs[i] == nil; p += placementReaders {
				storages[p], errs[i] = storagesOf(ctx, store, txn.Partition(p))
			}
		})
	}
	reading.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return nil, errs[i]
	}
	pl.storages, pl.read = storages, time.Now()
	return storages, nil
}

func storagesOf(ctx context.Context, store metadata.Store, p txn.Partition) ([]string, error) {
	m, _, err := metadata.LoadPartition(ctx, store, p)
	if bad, ok := errors.AsType[*metadata.KeyError](err); errors.Is(err, metadata.ErrNotFound) || ok && bad.Op == "decode" {
		return nil, nil
	}
	if len(m.Members) == 0 {
		return m.Target, err
	}
	return m.MemberNames(), err
}

// settled reports whether the watches of a leased server show that nobody has taken a partition from it.
// It is false for a moment after each refresh, so idle store sessions confirm themselves after a change, and otherwise rarely.
func (m *member) settled(p txn.Partition) bool {
	if m == nil || !m.s.o.Leased {
		return false
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err == nil && m.assignment.Address(p) == m.s.o.Address && time.Since(m.refreshed) > 2*refreshEvery
}

// committing returns the servers that may be the controller and count as owners. A leased server that can't commit can't write
// an assignment either. If that is true of all, they keep what they have.
func (m *member) committing(living []assign.Server, entries []metadata.ServerEntry) []assign.Server {
	able := slices.DeleteFunc(slices.Clone(living), func(s assign.Server) bool {
		return slices.ContainsFunc(entries, func(e metadata.ServerEntry) bool { return e.Name == s.Name && assign.Silenced(e) })
	})
	if !m.s.o.Leased || len(able) == 0 {
		return living
	}
	return able
}

// mayReassign reports whether a leased controller may change an assignment. A server without partitions does not notice that
// nobody can commit. So while an owner has trouble, the controller must commit first, and that trouble must outlast the commit.
func (m *member) mayReassign(ctx context.Context, a metadata.Assignment, entries []metadata.ServerEntry) bool {
	troubled := func(e metadata.ServerEntry) bool {
		owns := slices.ContainsFunc(a.Partitions, func(o metadata.Owner) bool { return o.Server == e.Name })
		return owns && e.Report != nil && assign.Isolated(e.Report)
	}

	for _, storage := range m.s.o.Storages {
		if s, can := storage.(interface{ TryCommit(context.Context) error }); can && slices.ContainsFunc(entries, troubled) {
			failed := s.TryCommit(ctx)
			_ = retry.Sleep(ctx, refreshEvery) // the read fails if ctx has ended
			later, err := metadata.ListServerEntries(ctx, m.s.o.Metadata)
			return failed == nil && err == nil && slices.ContainsFunc(later, func(e metadata.ServerEntry) bool { return troubled(e) && assign.Silenced(e) })
		}
	}
	return true
}
