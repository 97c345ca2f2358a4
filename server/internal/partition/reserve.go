package partition

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/reservations"
)

// reservedMax is how long a reservation lasts. A client that hangs holds up others for no longer.
const reservedMax = time.Second

// Grant says that a reservation has begun.
type Grant struct {
	Last      txn.ID // the last transaction before it, which may be in flight
	Contended bool   // it has waited for another contender
}

// Reserve reserves locks for a contender, or the whole partition if there are none. It calls granted
// when the reservation begins, and returns when it has ended: with ctx, with the session, or after
// reservedMax. In the last case the connection is suspended: for a while, its reservations end as
// soon as they are requested. Errors are *wire.Error, or those of ctx and granted.
func (p *Partition) Reserve(ctx context.Context, connection string, by txn.Contender, locks []txn.Lock, granted func(Grant) error) error {
	if p.session.Load() == nil {
		return p.notOpen()
	}
	r := newReserveCall(connection, by, locks)
	if !p.reserving.add(r) {
		return wire.Refuse(wire.Unavailable, "partition %d has too many reservations (at most %d, and %d of one connection): ask again later",
			p.o.Partition, reservationsMax, reservationsPerConnectionMax)
	}
	parallel.Wake(p.wake)
	defer parallel.Wake(p.wake)
	defer p.reserving.remove(r)
	select {
	case g := <-r.granted:
		if err := granted(g); err != nil {
			return err
		}
	case <-r.suspended:
		return granted(Grant{Last: txn.None})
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
		p.reserving.suspend(connection)
		p.o.Logger.Warn("a client has not released its reservation in time, and gets none for a while: it hangs, or one of its decisions is slow",
			"partition", p.o.Partition, "connection", connection, "limit", reservedMax, "suspended_for", suspension)
	case <-r.suspended:
	case <-r.ended:
	case <-ctx.Done():
	}
	return nil
}

// advanceReservations ends and grants reservations, and sequences the attempts that have waited.
func (o *owner) advanceReservations() {
	added, removed := o.p.reserving.take()
	for _, r := range added {
		if r.isSuspended() {
			continue
		}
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
	alone := &Group{From: g.From, Attempts: []wire.Attempt{a.Clone()}, searchedBefore: g.searchedBefore, searchedIn: g.searchedIn}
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
