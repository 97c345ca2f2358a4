package sim

import (
	"encoding/binary"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/sequencer"
)

// sequencing is a server process with its sequencer. It lives through the sessions of the
// process, as server/internal/partition does.
type sequencing struct {
	w   *world
	t   *serverSession // the open session; nil before the sequencer remembers its log
	seq *sequencer.Sequencer
}

func newSequencing(w *world) *sequencing {
	q := &sequencing{w: w}
	q.seq = sequencer.New(sequencer.Options{
		DataBytesMax: 1, LocksMax: locks, FrameBytesMax: frameBytesMax, InFlightBytesMax: 1 << 20,
		WindowTransactions: w.window, LockMarksMax: 2 * w.window,
	}, q)
	return q
}

// frameBytesMax is so small that a frame has only a few transactions.
const frameBytesMax = 400

// serving reports whether the session takes attempts.
func (t *serverSession) serving() bool { return !t.ended && t.isOpen && t.server.process.t == t }

// rebuild lets the sequencer remember the end of the session's log. If no replica can
// return it, rebuild tries again later.
func (t *serverSession) rebuild() {
	if t.ended {
		return
	}
	q, high := t.server.process, t.leader.High()
	if last, stamp := q.seq.Last(); last != high || stamp != t.leader.StampAt(high) {
		first := max(t.leader.Start(), high-txn.ID(t.w.window)+1)
		recs, ok := t.read(first, high)
		if !ok {
			t.w.push(&packet{kind: rebuildTimer, t: t})
			return
		}
		d := sequencer.Digest{First: first}
		for _, r := range recs {
			d.Add(r.frame)
		}
		q.seq.Forget(first)
		q.seq.Remember(&d)
		t.w.note("%c: the sequencer remembers %d to %d", int64(t.server.letter()), int64(first), int64(high))
	}
	if t.leader.Start() > high { // a forced recovery has kept a replica without records
		t.w.timeless[high] = true
	}
	q.t = t
	q.seq.StartAt(t.leader.Start())
	q.seq.Open(t.leader.Session(), high, t.leader.StampAt(high), 0)
}

// read returns committed records. It takes them from this session or from a storage that
// takes its appends. It returns false if no storage can return them.
func (t *serverSession) read(first, last txn.ID) ([]*rec, bool) {
	if first > last {
		return nil, true
	}
	if high := t.leader.High(); first > high {
		return t.own[first-high-1 : last-high], true
	}
	if first < t.leader.Start() {
		return t.readArchived(first, last)
	}
	for _, l := range t.links {
		if l == nil || !l.s.up || t.w.cut[t.server.index][l.s.index] || txn.ID(len(l.s.mem.log)) <= last || first < l.s.mem.state.Start {
			continue
		}
		if !t.leader.Agrees(last, l.s.mem.log[last].stamp) {
			t.w.note("%c: s%d was read from, and has another log", int64(t.server.letter()), int64(l.s.index+1))
			continue
		}
		t.w.checkRead(t, l.s, last)
		return l.s.mem.log[first : last+1], true
	}
	return nil, false
}

// attempt handles a client's attempt to append.
func (s *server) attempt(p *packet) {
	if p.try.forgotten() {
		return
	}
	if t := s.current; t != nil && t.serving() && s.process.seq.Room() {
		s.process.attempt(p.try, p.sent, txn.None)
		return
	}
	p.try.later()
}

// attempt commits or refuses an attempt. If the log was searched for it, searched is the
// ID after the last one that was searched.
func (q *sequencing) attempt(try *attempt, from sending, searched txn.ID) {
	if q.t.server.outdated() && !from.basesCommitted { // a real client knows the server's version, and holds it back
		try.behindBases()
		return
	}
	a := q.t.server.decode(try, from)
	q.seq.Advance(q.clock())
	next, seq := q.seq.Next(), try.c.number(try)
	switch outcome := q.seq.Take(try.c, seq, &a, searched); outcome {
	case sequencer.Accepted:
		if q.seq.Next() > next {
			q.w.push(&packet{kind: flushTimer, t: q.t})
			if !from.basesCommitted {
				q.w.chains.InFlight++
			}
		}
	case sequencer.TooEarly:
		q.w.chains.TooEarly++
		q.w.answer(q.t, try, answer{tooEarly, 0})
	case sequencer.Beyond:
		q.w.checkBeyond(q.t, try)
		try.later()
	case sequencer.Forgotten:
		q.search(try, from)
	case sequencer.MarkTooOld:
		q.w.answer(q.t, try, answer{markTooOld, q.seq.Committed()})
	default:
		panic(violation{"attempt", fmt.Sprintf("request %d has outcome %d", try.n, outcome)})
	}
}

// clock returns the time of the server's machine. The clocks of the servers differ.
func (q *sequencing) clock() txn.Timestamp {
	return txn.Timestamp(q.w.messages + 100*q.t.server.index)
}

// flush sends the current frame to the replicas.
func (t *serverSession) flush() {
	if !t.serving() {
		return
	}
	q := t.server.process
	q.seq.Flush()
	for f := q.seq.Unsent(); f != nil; f = q.seq.Unsent() {
		t.append(f)
	}
}

func (t *serverSession) append(f *sequencer.Frame) {
	for rest := f.Records; len(rest) > 0; {
		n := rest.TrustedLen()
		one, _, err := record.Decode(rest[:n:n])
		demand(err == nil, "append", "a record can't be decoded: %v", err)
		r := &rec{id: one.ID, stamp: one.Stamp, time: one.Time, frame: rest[:n:n], try: t.w.attempts[one.Request]}
		t.w.checkWritten(t, r)
		t.own = append(t.own, r)
		rest = rest[n:]
	}
	demand(t.last() == f.Last, "append", "a frame ends at %d, the log at %d", f.Last, t.last())
	if err := t.leader.Append(f.First, f.Last); err != nil {
		panic(violation{rule: "append", text: err.Error()})
	}
	t.w.note("%c appends %d to %d in session %d", int64(t.server.letter()), int64(f.First), int64(f.Last), int64(t.leader.Session()))
	for _, l := range t.links {
		if l != nil {
			t.sendTo(l, f.First, f.Last)
		}
	}
}

// Publish implements [sequencer.Owner].
func (q *sequencing) Publish(f *sequencer.Frame) { q.w.checkPublished(q.t, f) }

// Answer implements [sequencer.Owner].
func (q *sequencing) Answer(a sequencer.Answer) {
	c := a.To.(*client)
	for i := range uint64(a.Count) {
		try := c.sendings[a.Seq+i]
		switch a.Outcome {
		case sequencer.Committed, sequencer.Contended, sequencer.Again:
			q.w.answer(q.t, try, answer{committedAnswer, a.ID + txn.ID(i)})
		case sequencer.Conflict:
			q.w.answer(q.t, try, answer{conflictAnswer, a.ID})
		case sequencer.Stale:
			q.w.answer(q.t, try, answer{staleAnswer, a.ID})
		default:
			q.w.answer(q.t, try, answer{unknownAnswer, 0})
		}
	}
}

// search looks for an attempt in the log, above its high-water marks.
func (q *sequencing) search(try *attempt, from sending) {
	committed := q.seq.Committed()
	recs, ok := q.t.read(max(from.mark, try.hwm)+1, committed)
	if !ok {
		try.later()
		return
	}
	for _, r := range recs {
		if r.try == try {
			q.w.answer(q.t, try, answer{committedAnswer, r.id})
			return
		}
	}
	q.attempt(try, from, committed+1)
}

func requestID(n uint64) (r txn.RequestID) {
	binary.LittleEndian.PutUint64(r[8:], n*0x9e3779b97f4a7c15)
	binary.LittleEndian.PutUint64(r[:], n)
	return r
}
