package partition

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/server/internal/reservations"
)

const (
	// reservationsMax limits the reservations of a partition, granted or not (I9).
	reservationsMax = 256
	// reservationsPerConnectionMax keeps one client from filling the queue.
	reservationsPerConnectionMax = 8
	// suspension is how long a connection gets no reservation after one of its own has expired.
	suspension = 10 * time.Second
)

// reserveCall is one call of [Partition.Reserve].
type reserveCall struct {
	connection string
	by         txn.Contender
	locks      []txn.Lock
	granted    chan Grant
	ended      chan struct{} // closed if the owner drops it
	suspended  chan struct{} // closed if its connection is suspended

	queued *reservations.Reservation // only the owner uses it; nil if it was never queued
}

func newReserveCall(connection string, by txn.Contender, locks []txn.Lock) *reserveCall {
	return &reserveCall{
		connection: connection, by: by, locks: locks,
		granted: make(chan Grant, 1), ended: make(chan struct{}), suspended: make(chan struct{}),
	}
}

func (r *reserveCall) isSuspended() bool { return parallel.Closed(r.suspended) }

// reserving admits the calls of [Partition.Reserve], and passes them to the owner.
type reserving struct {
	changed atomic.Bool // added or removed is not empty

	mu             sync.Mutex
	open           []*reserveCall // that have not returned
	added, removed []*reserveCall // since the owner has last looked
	suspendedUntil map[string]time.Time
}

// add reports false if there is no room for a call.
func (m *reserving) add(r *reserveCall) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	own := 0
	for _, other := range m.open {
		if other.connection == r.connection {
			own++
		}
	}
	if own >= reservationsPerConnectionMax || len(m.open)+len(m.removed) >= reservationsMax {
		return false
	}
	if time.Now().Before(m.suspendedUntil[r.connection]) {
		close(r.suspended)
	}
	m.open = append(m.open, r)
	m.added = append(m.added, r)
	m.changed.Store(true)
	return true
}

func (m *reserving) remove(r *reserveCall) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open = slices.DeleteFunc(m.open, func(other *reserveCall) bool { return other == r })
	m.removed = append(m.removed, r)
	m.changed.Store(true)
}

// suspend ends the calls of a connection, and those that it makes in the near future.
func (m *reserving) suspend(connection string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(m.suspendedUntil, func(_ string, until time.Time) bool { return !now.Before(until) })
	if m.suspendedUntil == nil {
		m.suspendedUntil = map[string]time.Time{}
	}
	m.suspendedUntil[connection] = now.Add(suspension)
	for _, r := range m.open {
		if r.connection == connection && !r.isSuspended() {
			close(r.suspended)
		}
	}
}

// take returns what has changed since its last call.
func (m *reserving) take() (added, removed []*reserveCall) {
	if !m.changed.Load() {
		return nil, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	added = m.added
	removed = m.removed
	m.added = nil
	m.removed = nil
	m.changed.Store(false)
	return added, removed
}
