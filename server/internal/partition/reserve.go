package partition

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/server/internal/reservations"
)

const (
	// reservedMax is how long a reservation lasts. A client that hangs holds up others for no longer.
	reservedMax = time.Second
	// reservationsMax limits the reservations of a partition, granted or not (I9).
	reservationsMax = 256
)

// Grant says that a reservation has begun.
type Grant struct {
	Last      txn.ID // the last transaction before it, which may be in flight
	Contended bool   // it has waited for another contender
}

// Reserve reserves locks for a contender, or the whole partition if there are none. It calls granted
// when the reservation begins, and returns when it has ended: with ctx, with the session, or after
// reservedMax. Errors are *wire.Error, or those of ctx and granted.
func (p *Partition) Reserve(ctx context.Context, by txn.Contender, locks []txn.Lock, granted func(Grant) error) error {
	if p.session.Load() == nil {
		return p.notOpen()
	}
	r := &reserveCall{by: by, locks: locks, granted: make(chan Grant, 1), ended: make(chan struct{})}
	if !p.reserving.add(r) {
		return wire.Refuse(wire.Unavailable, "partition %d has %d reservations already: ask again later", p.o.Partition, reservationsMax)
	}
	signal(p.wake)
	defer signal(p.wake)
	defer p.reserving.remove(r)
	select {
	case g := <-r.granted:
		if err := granted(g); err != nil {
			return err
		}
	case <-r.ended:
		return wire.Refuse(wire.Unavailable, "partition %d has dropped its reservations: ask again", p.o.Partition)
	case <-p.closing:
		return p.gone
	case <-ctx.Done():
		return ctx.Err()
	}
	over := time.NewTimer(reservedMax)
	defer over.Stop()
	select {
	case <-over.C:
	case <-r.ended:
	case <-ctx.Done():
	}
	return nil
}

// reserveCall is one call of [Partition.Reserve].
type reserveCall struct {
	by      txn.Contender
	locks   []txn.Lock
	granted chan Grant
	ended   chan struct{} // closed if the owner drops it

	queued *reservations.Reservation // only the owner uses it
}

// reserving passes the calls of [Partition.Reserve] to the owner.
type reserving struct {
	changed atomic.Bool // added or removed is not empty

	mu             sync.Mutex
	count          int // requests that the owner has not removed
	added, removed []*reserveCall
}

func (m *reserving) add(r *reserveCall) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.count == reservationsMax {
		return false
	}
	m.count++
	m.added = append(m.added, r)
	m.changed.Store(true)
	return true
}

func (m *reserving) remove(r *reserveCall) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removed = append(m.removed, r)
	m.changed.Store(true)
}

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
	m.count -= len(removed)
	m.changed.Store(false)
	return added, removed
}

// advanceReservations ends and grants reservations, and sequences the attempts that have waited.
func (o *owner) advanceReservations() {
	added, removed := o.p.reserving.take()
	for _, r := range added {
		grant := func(contended bool) { r.granted <- Grant{Last: o.seq.Next() - 1, Contended: contended} }
		r.queued = reservations.New(r.by, r.locks, grant, func() { close(r.ended) })
		o.reserved.Add(r.queued)
	}
	for _, r := range removed {
		o.reserved.Remove(r.queued)
	}
	o.reserved.Advance()
}

// hold reports whether an attempt waits for a reservation. Then it is sequenced or refused later.
func (o *owner) hold(g *Group, a *wire.Attempt) bool {
	if !o.reserved.Excludes(a.Contender, a.Locks) {
		return false
	}
	alone := &Group{From: g.From, Attempts: []wire.Attempt{a.Clone()}, searchedBefore: g.searchedBefore}
	alone.size(int64(o.p.o.InboxBytesMax))
	held := &alone.Attempts[0]
	return o.reserved.Hold(&reservations.Attempt{
		By: held.Contender, Locks: held.Locks, Bytes: int(alone.weight),
		Continue: func() {
			if why := o.take(alone, held); why != nil {
				o.refuse(alone.From, held.Seq, *why)
			}
		},
		Refuse: func() {
			o.refuse(alone.From, held.Seq, *wire.Refuse(wire.NotOpen, "partition %d takes no transactions now", o.p.o.Partition))
		},
	})
}
