package partition

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// commitPoint passes the commit point of a session to the owner. Each session has a
// commitPoint of its own. So a late call from an old session does not affect the new one.
type commitPoint struct {
	id   atomic.Int64
	wake chan<- struct{}
}

func (c *commitPoint) set(id txn.ID) {
	c.id.Store(int64(id))
	parallel.Wake(c.wake)
}

func (c *commitPoint) get() txn.ID { return txn.ID(c.id.Load()) }

// open opens a session and lets the sequencer remember its log. Then it answers what an
// earlier session left in flight, and accepts attempts.
func (o *owner) open(ctx context.Context) error {
	p, start := o.p, time.Now()
	commits := &commitPoint{wake: p.wake}
	commits.set(txn.None)
	session, err := p.o.Open(ctx, p.o.Partition, commits.set)
	if err != nil {
		return err // it already says what failed
	}
	if err := o.remember(ctx, session); err != nil {
		p.closeSession(session)
		return fmt.Errorf("read the end of the log of partition %d: %w", p.o.Partition, err)
	}
	o.session, o.commits = session, commits
	o.stalled, o.patience = nil, nil
	p.stalled.Store(false)
	o.unknown = *wire.Refuse(wire.Unavailable, "the store session of partition %d ended before the transaction was committed: send it again", p.o.Partition)
	o.seq.SetSealed(isSealed(session))
	o.seq.StartAt(session.Start())
	o.seq.Open(session.ID(), session.High(), session.StampAt(session.High()), session.HighTime())
	p.counters.inFlight.Store(0)
	p.start.Store(int64(session.Start()))
	if inherited(session).End() != o.published { // another server has written, or the log has lost its end
		o.dropKeys()
	}
	if inherited(session).lacks(o.published) {
		p.o.Logger.Error("the log has lost committed transactions", "partition", p.o.Partition, "last_lost", o.published.ID)
		p.o.Tail.Cut()
	}
	o.published = inherited(session).End()
	p.o.Tail.Open(session.High())
	p.closed.Store(nil)
	p.inbox.open()
	p.session.Store(&sessionRef{session}) // from now on Ready returns nil, so attempts must already be accepted
	p.counters.opens.Add(1)
	locks, requests := o.seq.Floors()
	p.o.Logger.Info("partition open", "partition", p.o.Partition, "session", session.ID(), "high_water_mark", session.High(),
		"lock_floor", locks, "request_floor", requests, "took", time.Since(start))
	return nil
}

// keepOut refuses all attempts, including those in the inbox, until the inbox is opened again.
func (p *Partition) keepOut(why *wire.Error) { p.inbox.close(notOpen(why)) }

// notOpen changes the reason Unavailable to NotOpen, which says that nothing was done
// with the attempt. So the client knows that this sending was not committed, and the log
// need not be searched for it.
func notOpen(why *wire.Error) *wire.Error {
	if why.Reason != wire.Unavailable {
		return why
	}
	return &wire.Error{Reason: wire.NotOpen, Message: why.Message}
}

// lost takes the partition out of service after its session has ended. What is in flight
// stays unanswered until the next one is open.
func (o *owner) lost(cause error) error {
	p := o.p
	o.seq.Commit(o.commits.get()) // the session may have committed more before it ended
	if cause == nil {
		cause = errors.New("the store session ended")
	}
	p.closed.Store(&closure{err: cause})
	p.stalled.Store(false)
	p.session.Store(nil)
	p.o.Tail.Lost()
	p.o.Tail.Drop() // the storages may have lost what it has
	p.counters.losses.Add(1)
	p.keepOut(refusal(p.o.Partition, cause))
	p.closeSession(o.session)
	return fmt.Errorf("store session %d: %w", o.session.ID(), cause)
}

// closeSession closes a session that is not needed any more.
func (p *Partition) closeSession(session Session) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), p.o.ReopenMax)
	defer cancel()
	_ = session.Close(ctx) // the caller has a better error, if any
}
