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

// sameEntry reports whether an entry need not be written again. The wording of a problem may change
// with each question, and does not count.
func sameEntry(a, b metadata.ServerEntry) bool {
	if a.Server != b.Server {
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
