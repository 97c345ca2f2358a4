package partition

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// searchChunkBytes is about how much one read brings.
const searchChunkBytes = 1 << 20

// search is an attempt that the log is searched for, beginning with transaction next.
type search struct {
	from    Answerer
	attempt wire.Attempt // a copy that belongs to the search
	next    txn.ID
	session txn.SessionID // in which it began
	gap     gap           // the last one that may have this attempt
	bytes   int
}

// gap is a range of the log that can't be searched. The zero value means that there is none.
type gap struct {
	last txn.ID
	why  *wire.Error // the refusal of an attempt that may be in it
}

func (s *search) refuse(p *Partition, why wire.Error) {
	p.counters.refused(why.Reason, 1)
	s.from.Refused(s.attempt.Seq, why)
}

// searcher searches the log for attempts that are sent again so late that the request
// window no longer has them (I4). It has a goroutine of its own. One pass over the log
// serves all attempts that wait. An attempt that is not found goes back to the owner,
// with the ID below which it is certainly not in the log.
//
// A partition has two searchers. The first one reads for a few seconds at most. What it
// has not found by then goes to the second one, which may read the whole log. So a client
// that knows nothing of the log delays only clients like itself. A pass ends when nobody
// waits for its answers any more.
//
// Records can't be searched if they are damaged, discarded, or in an archive that is unreachable.
// If an attempt may be one of them and is not found elsewhere, it is refused with a reason that
// leaves its outcome open (I8). Other attempts are not affected.
//
// The floor of the request window rises while the log is read. So a pass does not stop at
// the floor, but reads up to the high-water mark. By the time the owner gets the attempt
// back, the floor may be above that, too. Then the owner starts another search.
type searcher struct {
	p       *Partition
	further *searcher // gets what is not found within Options.SearchNearBytes; nil means no limit

	mu      sync.Mutex
	waiting []search
	bytes   int
	stopped bool
	running sync.WaitGroup
	busy    bool
}

func newSearcher(p *Partition) *searcher {
	return &searcher{p: p, further: &searcher{p: p}}
}

// begin queues a new search. One that begins below the local start goes to the second searcher at
// once, so that a slow archive does not delay the others.
func (s *searcher) begin(one search) *wire.Error {
	if s.p.IsCold(one.next) {
		return s.further.add(one)
	}
	return s.add(one)
}

// add queues a search, or refuses it if too many wait (I9). If no other search waits, its
// size does not matter.
func (s *searcher) add(one search) *wire.Error {
	s.mu.Lock()
	defer s.mu.Unlock()
	full := len(s.waiting) >= s.p.o.SearchAttemptsMax || len(s.waiting) > 0 && s.bytes+one.bytes > s.p.o.SearchBytesMax
	if s.stopped || full {
		return wire.Refuse(wire.Unavailable, "partition %d is busy searching its log for earlier resends: send it again later", s.p.o.Partition)
	}
	s.waiting = append(s.waiting, one)
	s.bytes += one.bytes
	if !s.busy {
		s.busy = true
		s.running.Go(s.run)
	}
	return nil
}

// stop ends the partition's context and waits until all searches have ended.
func (s *searcher) stop() {
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	s.p.cancel()
	s.running.Wait()
	if s.further != nil {
		s.further.stop()
	}
}

func (s *searcher) take() []search {
	s.mu.Lock()
	defer s.mu.Unlock()
	got := s.waiting
	s.waiting, s.bytes = nil, 0
	s.busy = len(got) > 0
	return got
}

// run searches until no attempt waits.
func (s *searcher) run() {
	for {
		batch := s.take()
		if len(batch) == 0 {
			return
		}
		s.pass(s.p.ctx, batch)
	}
}

// pass reads the log once for all attempts of a batch, and answers each or passes it on.
func (s *searcher) pass(ctx context.Context, batch []search) {
	next := batch[0].next
	found := make(map[txn.RequestID]txn.Point, len(batch))
	for i := range batch {
		next = min(next, batch[i].next)
		found[batch[i].attempt.Request] = txn.Point{ID: txn.None}
	}
	waited := func() bool {
		return slices.ContainsFunc(batch, func(one search) bool { return one.from.Waits() })
	}
	seen := s.scan(ctx, next, found, waited)
	for i := range batch {
		s.conclude(&batch[i], found[batch[i].attempt.Request], seen)
	}
}

// scanned is how far a scan has come.
type scanned struct {
	end   txn.ID // the ID after the last transaction that it came to
	gap   gap    // the last one below end
	bytes int
	more  bool  // it has read as much as it may, and the log has more
	err   error // why it could not go on
}

var errNobodyWaits = errors.New("nobody waits for the answer")

// scan looks for requests from transaction next to the high-water mark, as long as
// anybody waits for an answer.
func (s *searcher) scan(ctx context.Context, next txn.ID, found map[txn.RequestID]txn.Point, waited func() bool) scanned {
	seen := scanned{end: next}
	for seen.err == nil {
		hwm, err := s.p.Committed()
		if err != nil || seen.end > hwm {
			seen.err = err
			return seen
		}
		if s.further != nil && seen.bytes >= s.p.o.SearchNearBytes {
			seen.more = true
			return seen
		}
		if !waited() {
			seen.err = errNobodyWaits
			return seen
		}
		frame, err := s.p.Read(ctx, seen.end, hwm, searchChunkBytes)
		switch {
		case err == nil:
			seen.bytes += len(frame)
			seen.look(frame, found)
		case damaged(err):
			seen.pass(ctx, s.p, hwm)
		case s.p.IsCold(seen.end):
			seen.passCold(s.p, err)
		default:
			seen.err = err
		}
	}
	return seen
}

func (s *scanned) look(frame record.Frame, found map[txn.RequestID]txn.Point) {
	for r := range frame.Trusted() {
		if _, wanted := found[r.Request]; wanted {
			found[r.Request] = txn.Point{ID: r.ID, Stamp: r.Stamp}
		}
		s.end = r.ID + 1
	}
}

// pass skips the damage that begins at s.end.
func (s *scanned) pass(ctx context.Context, p *Partition, hwm txn.ID) {
	last, err := damageEnd(s.end, hwm, func(id txn.ID) error {
		_, err := p.Read(ctx, id, id, 1)
		return err
	})
	if s.err = err; err == nil {
		s.gap = gap{last, wire.Refuse(wire.Corrupt,
			"partition %d: transaction %d is damaged, so nobody can tell whether this request was committed", p.o.Partition, last)}
		s.end = last + 1
	}
}

// passCold skips what is gone, or else to the local start, because a read has failed with err.
func (s *scanned) passCold(p *Partition, err error) {
	first, start := p.Bounds()
	if reason, _ := wire.ReasonOf(err); reason == wire.Trimmed && first > s.end {
		s.end = first
		s.gap = gap{first - 1, p.discarded(first, "nobody can tell whether this request was committed before")}
		return
	}
	next := start
	if h, lost := p.o.Cold.Holes().At(p.o.Partition, s.end); lost {
		next = h.Last + 1
	}
	s.end = next
	s.gap = gap{next - 1, refusal(p.o.Partition, err)}
}

// conclude ends the search for one attempt, or passes the attempt on to the next search.
// If the attempt was found, it is answered. If it is certainly not in the log, it goes
// back to the owner. If the log can't tell, it is refused.
func (s *searcher) conclude(one *search, found txn.Point, seen scanned) {
	p, seq := s.p, one.attempt.Seq
	if seen.gap.why != nil && seen.gap.last >= one.next {
		one.gap = seen.gap
	}
	switch {
	case found.ID != txn.None:
		one.from.Committed(wire.Committed{FirstSeq: seq, Count: 1, Partition: p.o.Partition, FirstID: found.ID, Stamp: found.Stamp})
	case seen.more:
		to := s.further
		if one.next >= seen.end {
			to = s // the pass did not reach it, since others come first
		}
		one.next = max(one.next, seen.end)
		if why := to.add(*one); why != nil {
			one.refuse(p, *why)
		}
	case one.gap.why != nil:
		one.refuse(p, *one.gap.why)
	case seen.err != nil:
		one.refuse(p, *refusal(p.o.Partition, seen.err))
	default:
		g := Group{From: one.from, Attempts: []wire.Attempt{one.attempt}, searchedBefore: seen.end, searchedIn: one.session}
		g.size(p.inbox.bytesMax)
		g.weight = 0 // searches have a limit of their own, and must not wait for room
		if why := p.inbox.add(g); why != nil {
			one.from.Refused(seq, *why)
		}
	}
}
