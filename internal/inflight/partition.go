package inflight

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/waltz"
)

// Partition has the transactions in flight to one partition. All methods may be called concurrently.
type Partition struct {
	log    Log
	client *waltz.Client // the log, if it is one itself; only then can a transaction depend on an uncommitted one, or reserve locks
	number waltz.Partition

	locksMax        int             // of a reservation
	contender       waltz.Contender // of this instance
	ownReservations chan struct{}   // has a token for each reservation of a single decision

	tickets atomic.Uint64 // number of tickets
	started atomic.Uint64 // number of flights; changes only under mu
	rested  atomic.Int64

	mu      sync.Mutex
	lines   map[lineID]*line
	spare   []*line   // that are not in use
	ended   []*flight // that lines still refer to, oldest first
	bytes   int       // of those
	seen    waltz.ID  // decisions see everything up to here
	latency time.Duration
	rounds  rounds
	busy    map[busyKey]time.Time // until when
	popular map[lineID]int        // for how many more changes
}

// Log is a *waltz.Client, or a type that appends in its own way.
type Log interface {
	Append(ctx context.Context, p waltz.Partition, tx waltz.Transaction) (waltz.ID, error)
}

// New returns a partition without transactions.
func New(log Log, number waltz.Partition) *Partition {
	p := &Partition{
		log: log, number: number, lines: map[lineID]*line{}, seen: waltz.None, latency: time.Millisecond, contender: newContender(),
		busy:            map[busyKey]time.Time{},
		popular:         map[lineID]int{},
		ownReservations: make(chan struct{}, ownReservationsMax),
		rounds:          rounds{suspects: map[lineID]struct{}{}, contended: map[lineID]*contendedRow{}},
	}
	if p.client, _ = log.(*waltz.Client); p.client != nil {
		p.locksMax = cmp.Or(p.client.Limits().LocksMax, suspectsMax)
	}
	return p
}

// Rested returns how many transactions were sent on top of others in flight.
func (p *Partition) Rested() int64 { return p.rested.Load() }

// Row is what a lock protects. Two rows may have the same lock.
type Row struct {
	Lock  waltz.LockID
	Table any
	Key   string
	Era   uint64 // a value in flight is of no use to a decision of another era
}

// Change is what a transaction does to a row.
type Change struct {
	Row
	Read  bool // the decision depends on the row, too
	Known bool // Value is the row after the transaction, whatever others have done before it
	Value any
	Bytes int

	id     lineID
	flight *flight
	line   *line
}

// lineID stands for a lock. Two locks may have the same one, and their decisions then wait for each other without need.
type lineID uint64

func (r *Row) lineID() lineID { return lineID(xxh3.HashString(string(r.Lock.Name)) + r.Lock.ID) }

// flight is a transaction that was sent.
type flight struct {
	number  uint64
	pending *waltz.Pending
	changes []Change
	bytes   int
	done    chan struct{} // closed when the log has answered, or it is dead

	dependents []*flight // that rest on it, until it is committed
	dead       bool      // it was refused, rests on one that was, or nobody knows
	id         waltz.ID  // if it is committed; otherwise None
	winner     waltz.ID  // to which it has lost, or None
	keep       time.Time // its lines stay until then
}

// line has everything about one lock.
type line struct {
	lock    lineID
	users   int       // flights that are not forgotten, and tickets that have its turn or wait for it
	changes []*Change // of the flights that are not dead, in their order

	holder  *Ticket
	since   time.Time   // when it got its turn
	tenure  *time.Timer // ends the holder's turn
	waiting []*Ticket   // the oldest one first
	late    int         // so many of the first ones have too little time left

	busy   time.Time // since then, no other instance has had the row
	paused time.Time // until then, it is left to other instances; zero if that is over
	pauses int       // in a row
}

// spareMax is how many lines are kept to be used again.
const spareMax = 1024

func (p *Partition) useLocked(lock lineID) *line {
	l := p.lines[lock]
	if l == nil {
		if n := len(p.spare); n > 0 {
			l, p.spare = p.spare[n-1], p.spare[:n-1]
		} else {
			l = &line{}
		}
		l.lock = lock
		p.lines[lock] = l
	}
	l.users++
	return l
}

func (p *Partition) leaveLocked(l *line) {
	if l.users--; l.users == 0 {
		delete(p.lines, l.lock)
		if len(p.spare) < spareMax {
			*l = line{changes: l.changes[:0]}
			p.spare = append(p.spare, l)
		}
	}
}

// last returns the last change that a decision at a position does not see, or nil.
func (l *line) last(at waltz.ID) *Change {
	if l == nil || len(l.changes) == 0 {
		return nil
	}
	c := l.changes[len(l.changes)-1]
	if id := c.flight.id; id != waltz.None && id <= at {
		return nil
	}
	return c
}

// pause returns how long the row is still left to other instances.
func (l *line) pause() time.Duration {
	if l == nil || l.paused.IsZero() {
		return 0
	}
	left := time.Until(l.paused)
	if left <= 0 {
		l.paused = time.Time{}
	}
	return max(0, left)
}

// addLocked adds a flight that rests on others.
func (p *Partition) addLocked(f *flight, reads []read, now time.Time) {
	f.number = p.started.Add(1)
	for i := range f.changes {
		c := &f.changes[i]
		c.flight, c.line = f, p.useLocked(c.id)
		c.line.changes = append(c.line.changes, c)
		if c.line.busy.IsZero() {
			c.line.busy = now
		}
		f.bytes += c.Bytes
	}
	for _, r := range reads {
		if r.from != nil && r.from.id == waltz.None {
			r.from.dependents = append(r.from.dependents, f)
		}
	}
}

// end records the log's answer.
func (t *Ticket) end(f *flight, id waltz.ID, err error, sent time.Time) {
	p := t.p
	now := time.Now()
	contended := err == nil && f.pending != nil && f.pending.Contended()
	winner := winnerOf(err)
	unreserved := t.reserved == nil && t.round == nil
	t.releaseOwn()
	p.mu.Lock()
	defer p.mu.Unlock()
	t.leaveRoundLocked()
	if err == nil && unreserved {
		p.rounds.streak.won(f.changes)
	}
	if winner != waltz.None {
		t.conflicts++
		p.noteConflictLocked(f.changes, sent, now)
	}
	f.keep = now.Add(linger)
	switch {
	case err != nil:
		f.kill(winner, now)
	case !f.dead:
		f.id, f.dependents = id, nil
		close(f.done)
		p.latency += (min(now.Sub(sent), pauseMax) - p.latency) / 16
		if contended {
			p.yieldLocked(f, now)
		}
	}
	p.ended, p.bytes = append(p.ended, f), p.bytes+f.bytes
	p.forgetLocked(now)
}

func winnerOf(err error) waltz.ID {
	if conflict, is := errors.AsType[*waltz.LockConflictError](err); is {
		return conflict.TransactionID
	}
	return waltz.None
}

// kill takes a flight out of its lines, with all that rest on it. Otherwise new decisions would rest on those,
// and the doomed chain might never end.
func (f *flight) kill(winner waltz.ID, now time.Time) {
	if f.dead || f.id != waltz.None {
		return
	}
	f.dead, f.winner = true, winner
	close(f.done)
	for i := range f.changes {
		c := &f.changes[i]
		c.line.remove(c)
		c.line.busy, c.line.pauses = now, 0
	}
	for _, d := range f.dependents {
		d.kill(winner, now)
	}
	f.dependents = nil
}

func (l *line) remove(c *Change) {
	if i := slices.Index(l.changes, c); i == 0 && len(l.changes) > 1 {
		l.changes[0], l.changes = nil, l.changes[1:]
	} else if i >= 0 {
		l.changes = slices.Delete(l.changes, i, i+1)
	}
}

const (
	// tenureMin is for how many round trips an instance keeps a row that another one wants.
	tenureMin = 4
	pauseMax  = 50 * time.Millisecond
	// linger is how long the line of a row stays after its last transaction. A row that is used again within this
	// time counts as busy all along.
	linger = 5 * time.Millisecond
)

// yieldLocked leaves the busy rows of a flight to other instances. One round trip is for what is still in flight.
func (p *Partition) yieldLocked(f *flight, now time.Time) {
	for i := range f.changes {
		l := f.changes[i].line
		if !f.changes[i].Read || now.Sub(l.busy) < tenureMin*p.latency {
			continue
		}
		l.paused = now.Add(p.latency + min(p.latency<<min(l.pauses, 10), pauseMax))
		l.busy, f.keep = l.paused, l.paused.Add(linger)
		l.pauses++
	}
}

// Limits for the flights that have ended, in case the feed is behind.
const (
	endedMax      = 8192
	endedBytesMax = 8 << 20
)

// ForgetCommitted forgets the transactions that have their answers, because the log may have lost some of them.
func (p *Partition) ForgetCommitted() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = math.MaxInt64
	p.forgetLocked(time.Now().Add(time.Hour))
	p.seen = waltz.None
}

// forgetLocked forgets the flights that decisions see in the log.
func (p *Partition) forgetLocked(now time.Time) {
	for len(p.ended) > 0 {
		f := p.ended[0]
		if (f.id > p.seen || now.Before(f.keep)) && len(p.ended) <= endedMax && p.bytes <= endedBytesMax {
			return
		}
		p.ended[0], p.ended, p.bytes = nil, p.ended[1:], p.bytes-f.bytes
		for i := range f.changes {
			c := &f.changes[i]
			if n := slices.Index(c.line.changes, c); n > 0 { // without it, an earlier change would look like the last one
				clear(c.line.changes[:n])
				c.line.changes = c.line.changes[n:]
			}
			c.line.remove(c)
			p.leaveLocked(c.line)
		}
		f.changes = nil // a decision may still hold the flight
	}
}
