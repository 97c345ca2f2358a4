package partition

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/sequencer"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/reservations"
)

// owner is the state of the owner goroutine. No other goroutine reads or writes it. The
// sequencer decides, and the owner carries its frames and answers.
type owner struct {
	p        *Partition
	seq      *sequencer.Sequencer
	searcher *searcher
	doubter  *doubter
	reserved *reservations.Queue
	keys     *recentKeys // nil until an attempt needs them

	session    Session
	commits    *commitPoint
	published  txn.Point   // the end of the tail
	remembered []txn.Point // the end of each frame that the sequencer was last filled from
	unknown    wire.Error  // what clients are told whose attempts may be committed

	saidAhead time.Time // when it was last logged that the partition's clock is ahead

	stalled  error            // why the session is stalled; nil if it is not
	patience <-chan time.Time // when to answer what is in flight; nil if there is nothing to answer
}

func newOwner(p *Partition) *owner {
	o := &owner{p: p, searcher: newSearcher(p), doubter: &doubter{p: p}}
	o.reserved = reservations.NewQueue(p.o.InboxBytesMax)
	o.seq = sequencer.New(sequencer.Options{
		Partition: p.o.Partition, DataBytesMax: p.o.DataBytesMax, LocksMax: p.o.LocksMax,
		FrameBytesMax: p.o.FrameBytesMax, InFlightBytesMax: p.o.InFlightBytesMax,
		WindowTransactions: p.o.WindowTransactions, LockMarksMax: p.o.LockMarksMax,
	}, o)
	return o
}

// serve sequences attempts and answers committed ones, until the session ends or the
// partition is closed. It returns why.
func (o *owner) serve() error {
	defer o.reserved.Clear()
	closing, switches := o.p.closing, o.switches()
	var switching <-chan time.Time // when to switch at the latest; nil: don't switch
	for {
		late := false
		select {
		case <-o.p.wake:
		case <-o.session.Stalls():
			o.stall(o.session.Stalled())
		case <-o.patience:
			o.answerStalled()
		case <-o.session.Done():
			return o.lost(o.session.Err())
		case <-closing:
			closing = nil
		case <-switches:
			switches, switching = nil, time.After(switchMax)
		case <-switching:
			late = true
		case <-o.p.ctx.Done():
			return o.finish()
		}
		o.seq.Commit(o.commits.get())
		if closing == nil {
			if o.seq.InFlight() == 0 || o.stalled != nil && o.patience == nil {
				return o.finish()
			}
			continue
		}
		if switching != nil {
			if o.seq.InFlight() == 0 || late {
				return o.switchOver()
			}
			continue
		}
		if err := o.sequence(); err != nil {
			return o.lost(err)
		}
	}
}

// sequence takes all waiting groups and hands their frames to the session. If too much is
// in flight, it leaves them in the inbox, and the clients wait behind it (I9).
func (o *owner) sequence() error {
	if !o.seq.Room() {
		return nil
	}
	groups := o.p.inbox.take()
	if len(groups) == 0 && !o.p.reserving.changed.Load() {
		return nil
	}
	now, expected := o.p.o.Now(), 0
	o.advance(now)
	for i := range groups {
		expected += groups[i].encoded
	}
	var err error
	for i := range groups {
		g := &groups[i]
		o.seq.Expect(expected)
		o.group(g)
		expected -= g.encoded
		o.p.inbox.done(g)
		if err == nil {
			err = o.send(now)
		}
	}
	o.seq.Expect(0)
	o.advanceReservations()
	o.seq.Flush()
	if err == nil {
		err = o.send(now)
	}
	return err
}

// send hands finished frames to the session. It may wait for room there. After an error,
// the session must not get later frames. They stay in flight until the next session.
func (o *owner) send(now time.Time) error {
	for f := o.seq.Unsent(); f != nil; f = o.seq.Unsent() {
		f.Begun = now.Sub(o.p.created).Nanoseconds()
		o.p.counters.sequenced(f, o.seq.InFlight())
		if err := o.session.Append(o.p.ctx, f.Records, f.Last); err != nil {
			return err
		}
	}
	return nil
}

// advance sets the partition's clock, and warns if it is ahead of the machine's.
func (o *owner) advance(now time.Time) {
	o.seq.Advance(txn.TimestampOf(now))
	o.p.counters.time.Store(int64(o.seq.Time()))
	if ahead := o.seq.Time().Time().Sub(now); ahead >= aheadMax && now.Sub(o.saidAhead) >= sayEvery {
		o.saidAhead = now
		o.p.o.Logger.Warn("transactions get a time in the future: the clock of this machine or of an earlier server was wrong. "+
			"Set the clocks right; until they reach that time, all transactions get the same one",
			"partition", o.p.o.Partition, "time", o.seq.Time().Time(), "ahead", ahead)
	}
}

// aheadMax is how far the partition's clock may be ahead of the machine's before that is
// logged. Clocks of synchronized servers differ by less.
const aheadMax = time.Second

func (o *owner) group(g *Group) {
	for i := range g.Attempts {
		a := &g.Attempts[i]
		why := malformed(a)
		if why == nil && !o.hold(g, a) {
			why = o.take(g, a)
		}
		if why != nil {
			o.refuse(g.From, a.Seq, *why)
		}
	}
}

// take hands an attempt to the sequencer. It returns a refusal if the attempt is refused at
// once.
func (o *owner) take(g *Group, a *wire.Attempt) *wire.Error {
	a.Diverged = a.Seen.Stamp != o.session.ID() && inherited(o.session).lacks(a.Seen)
	if g.searchedIn != o.session.ID() {
		g.searchedBefore = 0 // that may have been another history
	}
	var outcome sequencer.Outcome
	var incomplete *wire.Error
	if a.SentHWM < txn.None {
		outcome, incomplete = o.takeOnce(g, a)
	} else {
		outcome = o.seq.Take(g.From, a.Seq, &a.Attempt, g.searchedBefore)
	}
	switch outcome {
	case sequencer.KeysUnknown:
		return incomplete
	case sequencer.Beyond, sequencer.Diverged:
		return o.doubter.add(doubt{from: g.From, seq: a.Seq, session: o.session, why: o.misfit(a)})
	case sequencer.Forgotten:
		o.p.counters.searches.Add(1)
		return o.searcher.begin(search{from: g.From, session: o.session.ID(), attempt: a.Clone(), next: max(a.Floor()+1, g.searchedBefore), bytes: len(a.Data)})
	case sequencer.MarkTooOld:
		return &wire.Error{
			Reason: wire.MarkTooOld, TransactionID: o.seq.Committed(),
			Message: "send it again with this high-water mark as the sent one",
		}
	case sequencer.TooLarge:
		return limited(wire.TooLarge, o.p.o.DataBytesMax, "data has %d bytes, at most %d are allowed", len(a.Data), o.p.o.DataBytesMax)
	case sequencer.TooManyLocks:
		return limited(wire.TooManyLocks, o.p.o.LocksMax, "it takes %d locks, at most %d are allowed", max(len(a.Locks), len(a.After)), o.p.o.LocksMax)
	case sequencer.Sealed:
		return wire.Refuse(wire.Sealed, "an operator has run waltz log seal")
	case sequencer.TooEarly:
		return &wire.Error{Reason: wire.TooEarly}
	}
	return nil
}

// misfit returns the refusal of an attempt that names a transaction which the log lacks.
func (o *owner) misfit(a *wire.Attempt) *wire.Error {
	why := wire.Refuse(wire.Invalid, "high-water mark %d is beyond the end of the log, %d: is it another log?", a.Floor(), o.seq.Next()-1)
	switch {
	case a.Diverged:
		return o.p.diverged(a.Seen.ID)
	case a.ClientHWM >= o.seq.Next():
		return why
	case a.AfterCommitted:
		return o.p.diverged(a.SentHWM)
	}
	why.Reason = wire.OutOfRange // the decision does not depend on what is missing
	why.TransactionID = o.seq.Committed()
	return why
}

// stampAt returns the stamp of a committed transaction.
func (o *owner) stampAt(id txn.ID) txn.SessionID {
	if id > o.session.High() {
		return o.session.ID()
	}
	return o.session.StampAt(id)
}

// malformed returns a refusal if no server would ever accept the attempt.
func malformed(a *wire.Attempt) *wire.Error {
	switch {
	case len(a.Key) > record.KeyMax:
		return limited(wire.Invalid, record.KeyMax, "idempotency key has %d bytes, at most %d are allowed", len(a.Key), record.KeyMax)
	case a.Request == txn.RequestID{}:
		return wire.Refuse(wire.Invalid, "request ID is zero")
	case a.ClientHWM < txn.None || a.SentHWM < txn.OnceByKey:
		return wire.Refuse(wire.Invalid, "high-water mark %d is below %d", min(a.ClientHWM, a.SentHWM), txn.None)
	}
	return nil
}

func limited(r wire.Reason, limit int, format string, args ...any) *wire.Error {
	e := wire.Refuse(r, format, args...)
	e.Limit = int64(limit)
	return e
}

// Publish implements [sequencer.Owner].
func (o *owner) Publish(f *sequencer.Frame) {
	o.p.o.Tail.Publish(f.Records, f.First, f.Last)
	o.published = txn.Point{ID: f.Last, Stamp: o.session.ID()}
	o.indexKeys(f)
	began := o.p.created.Add(time.Duration(f.Begun))
	o.p.counters.committed(f, o.seq.InFlight(), o.p.o.Now().Sub(began))
}

// Answer implements [sequencer.Owner].
func (o *owner) Answer(a sequencer.Answer) {
	to := a.To.(Answerer)
	switch a.Outcome {
	case sequencer.Again:
		o.p.counters.duplicates.Add(1)
		fallthrough
	case sequencer.Committed, sequencer.Contended:
		to.Committed(wire.Committed{
			FirstSeq: a.Seq, Count: a.Count, Partition: o.p.o.Partition, FirstID: a.ID, Contended: a.Outcome == sequencer.Contended,
			Stamp: o.stampAt(a.ID),
		})
	case sequencer.Conflict:
		o.refuse(to, a.Seq, wire.Error{Reason: wire.LockConflict, TransactionID: a.ID})
	case sequencer.Stale:
		o.refuse(to, a.Seq, wire.Error{Reason: wire.Stale, TransactionID: a.ID})
	default:
		o.refuse(to, a.Seq, o.unknown)
	}
}

func (o *owner) refuse(to Answerer, seq uint64, why wire.Error) {
	o.p.counters.refused(why.Reason, 1)
	to.Refused(seq, why)
}

// giveUp refuses everything that waits for a frame in flight. The frames stay in flight, so
// the reason must be one that leaves open whether the attempts are committed.
func (o *owner) giveUp(format string, args ...any) {
	o.unknown = *wire.Refuse(wire.Unavailable, format, args...)
	o.seq.GiveUp()
}

// finish ends the session, because the partition is being closed.
func (o *owner) finish() error {
	o.p.session.Store(nil)
	o.p.o.Tail.Lost()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(o.p.ctx), o.p.o.ReopenMax)
	defer cancel()
	if err := o.session.Close(ctx); err != nil {
		o.p.o.Logger.Warn("close store session", "partition", o.p.o.Partition, "session", o.session.ID(), "error", err)
	}
	o.p.o.Logger.Info("partition closed", "partition", o.p.o.Partition, "high_water_mark", o.seq.Committed(), "unanswered", o.seq.InFlight())
	return errClosing
}
