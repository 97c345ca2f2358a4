package memory

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/history"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// partition is what is in memory of one partition.
type partition[S any] struct {
	v      *View[S]
	number waltz.Partition
	begun  chan struct{} // closed when position is known
	start  waltz.ID      // the first position
	random *rand.Rand    // chooses the values to check
	loads  loads
	stats  stats
	seen   history.Seen // in the feed and in the tables

	position atomic.Int64 // everything up to here has been counted; changes only under mu
	stamp    atomic.Int64 // of position, or of a later transaction
	tables   atomic.Int64 // the tables have had everything up to here

	era    atomic.Uint64 // see [Reads.Era]
	resets atomic.Int64  // calls of [View.Forget]
	swept  int           // the last slot that a comparison has taken in turn

	cold      atomic.Int32  // for how many more executions the partition counts as cold
	lookedUp  chan struct{} // has a token after a key was looked up in the tables
	requested atomic.Bool   // one of those keys belonged to a request or a task
	keysRead  int64         // for filters; only their goroutine uses it

	mu        sync.RWMutex
	recent    window
	values    values
	filter    *filter // of idempotency keys, or nil
	filtering bool    // it is complete
	answers   answers
	letters   letters
	waiters   map[*waiter]struct{}

	told        time.Time           // when a missing lock was logged last; only the feed's goroutine uses it
	lettersTurn *semaphore.Weighted // held while letters are being read
}

// stats count what happened.
type stats struct{ moved, loaded, paced, wrong, unlocked, missed, lookups, queries atomic.Int64 }

type waiter struct {
	id   waltz.ID
	seen chan struct{}
}

func newPartition[S any](v *View[S], n waltz.Partition) *partition[S] {
	p := &partition[S]{v: v, number: n, begun: make(chan struct{}), waiters: map[*waiter]struct{}{}}
	p.lookedUp = make(chan struct{}, 1)
	p.lettersTurn = semaphore.NewWeighted(1)
	p.random = rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), uint64(n)))
	share := v.o.BytesMax / v.o.Busy
	if n > v.set[v.o.Busy-1] {
		share /= 1000
	}
	p.values = newValues(max(1, share))
	p.tables.Store(int64(waltz.None))
	p.era.Store(newEra())
	p.letters = letters{epoch: -1}
	p.loads.reading = map[*request]waltz.ID{}
	p.loads.gathers = v.gatherer != nil
	return p
}

func (p *partition[S]) at() waltz.ID { return waltz.ID(p.position.Load()) }

// follow counts the transactions of the log from its present end on.
func (p *partition[S]) follow(ctx context.Context) error {
	end, stamp, err := p.logEnd(ctx)
	if err == nil {
		err = p.seen.Add(end, stamp)
	}
	if err != nil {
		return err
	}
	feed, err := p.v.log.Subscribe(ctx, p.v.subscription(p.number, end, stamp))
	if err != nil {
		return err
	}
	defer func() { _ = feed.Close() }() // there is nothing to lose
	p.mu.Lock()
	p.recent = newWindow(4*p.v.o.BehindMax, p.values.bytesMax, end)
	p.start = end
	p.stamp.Store(int64(stamp))
	p.position.Store(int64(end))
	p.mu.Unlock()
	close(p.begun)
	for {
		b, err := feed.Next(ctx, 0)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			err = p.seen.AddBatch(&b)
		} else if history.Refused(err) {
			err = fmt.Errorf("%w: %w", history.ErrLost, err)
		}
		if err != nil {
			return fmt.Errorf("follow partition %d: %w", p.number, err)
		}
		p.advance(b)
	}
}

// logEnd returns the last transaction, and its stamp if the log tells that without a read.
func (p *partition[S]) logEnd(ctx context.Context) (waltz.ID, waltz.Stamp, error) {
	if log, can := p.v.log.(interface{ Unwrap() *waltz.Client }); can {
		b, err := log.Unwrap().Bounds(ctx, p.number)
		return b.HighWaterMark, b.Stamp, err
	}
	end, err := p.v.log.HighWaterMark(ctx, p.number)
	return end, 0, err
}

// advance counts the transactions of a batch.
func (p *partition[S]) advance(b waltz.Batch) {
	news := make([]past, 0, len(b.Transactions))
	unreadable := false
	for i := range b.Transactions {
		c := &b.Transactions[i]
		t, err := p.read(c)
		voids := c.Header == void.Header // the tables may lack a transaction that the values have counted
		unreadable = unreadable || err != nil || voids
		if len(t.changes) > 0 || t.key != "" || len(t.locks) > 0 {
			news = append(news, t)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range news {
		for i := range t.changes {
			p.values.change(&t.changes[i])
		}
		if t.key != "" {
			p.addKey(t.key)
		}
		p.recent.add(t)
	}
	was := waltz.Stamp(p.stamp.Swap(int64(b.Stamp)))
	p.position.Store(int64(b.HighWaterMark))
	// An unreadable transaction may have changed anything. Omitted ones hide where a new stamp has
	// begun, so an earlier snapshot may be of a lost history.
	if unreadable || b.Omitted > 0 && was != 0 && was != b.Stamp {
		p.forget()
	}
	p.wakeLocked()
}

// forget forgets everything up to the present position, so it must come from the tables. p.mu must be
// locked.
func (p *partition[S]) forget() {
	p.era.Store(newEra())
	reserved := p.values.reserved
	p.values = newValues(p.values.bytesMax)
	p.values.reserve(reserved)
	p.answers = answers{}
	p.recent = newWindow(p.recent.size, p.recent.bytesMax, p.at())
}

// windowMin is how many transactions the window keeps at least, for contexts and queries that have begun a while ago.
const windowMin = 2048

// trim forgets transactions that the tables have. A large window costs time in its maps and in the garbage collector.
// It also advances the time of the values.
func (p *partition[S]) trim(mark waltz.ID) {
	oldest := p.loads.oldest(mark)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.values.tick(time.Now())
	for len(p.recent.past) > windowMin && p.recent.past[windowMin].id <= oldest {
		p.recent.forget()
	}
}

// read returns what the view remembers of a transaction.
func (p *partition[S]) read(c *waltz.Committed) (past, error) {
	t := past{id: c.ID, bytes: len(c.Data), key: strings.Clone(c.Key)} // it shares memory with all that has arrived with it
	if p.v.o.KeepLocks {
		t.locks = c.LockHashes()
		t.bytes += 8 * len(t.locks)
	}
	if p.v.judge != nil && !p.v.judge.Understands(c) {
		return t, applier.ErrOutdated
	}
	if c.Skipped || !p.v.wants(c.Header) {
		return t, nil
	}
	changes, err := p.changes(c)
	if err != nil {
		return t, err
	}
	t.changes = make([]changed, len(changes))
	for i, change := range changes {
		t.changes[i] = changed{Change: change, at: c.ID}
		if change.lock.Name != "" && !c.Took(change.lock) {
			p.tellMissingLock(c, change)
		}
	}
	return t, nil
}

func (p *partition[S]) changes(c *waltz.Committed) ([]Change, error) {
	return try(func() ([]Change, error) { return p.v.o.Changes(*c) })
}

// toldEvery is the time between two log lines about missing locks.
const toldEvery = 10 * time.Second

func (p *partition[S]) tellMissingLock(c *waltz.Committed, change Change) {
	p.stats.unlocked.Add(1)
	if time.Since(p.told) < toldEvery {
		return
	}
	p.told = time.Now()
	if p.v.o.Unlocked != nil {
		p.v.o.Unlocked(change.entity.kind.name, c.Header)
		return
	}
	p.v.o.Logger.Error("a transaction has changed an entity without taking its lock: decisions of that moment may be wrong; the program that appended it must take the lock for write or append",
		"entity", change.entity.String(), "lock", fmt.Sprintf("%s/%d", change.lock.Name, change.lock.ID), "partition", c.Partition, "transaction_id", c.ID, "header", c.Header, "kind", p.v.o.Kinds[c.Header])
}

// notRunningMax is how long contexts wait for a call of Run.
const notRunningMax = 5 * time.Second

// begin waits until the partition follows the log.
func (p *partition[S]) begin(ctx context.Context) error {
	if parallel.Closed(p.v.ended) {
		return ErrEnded
	}
	if parallel.Closed(p.begun) {
		return nil
	}
	late := time.NewTimer(notRunningMax)
	defer late.Stop()
	for {
		select {
		case <-p.begun:
			return nil
		case <-p.v.ended:
			return ErrEnded
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-late.C:
			if !p.v.running.Load() {
				return applier.ErrNotRunning
			}
		}
	}
}

// ready waits until contexts can begin. The tables must not be too far behind.
func (p *partition[S]) ready(ctx context.Context) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	at, most := p.at(), waltz.ID(p.v.o.BehindMax)
	if at-waltz.ID(p.tables.Load()) <= most {
		return nil
	}
	p.stats.paced.Add(1)
	enough := at - most/2
	if err := p.v.tables.WaitFor(ctx, p.number, enough); err != nil {
		return err
	}
	p.shown(enough)
	return nil
}

// shown records that the tables have everything up to a mark.
func (p *partition[S]) shown(mark waltz.ID) {
	for old := p.tables.Load(); int64(mark) > old && !p.tables.CompareAndSwap(old, int64(mark)); {
		old = p.tables.Load()
	}
}

// value returns a value that is in memory, and the last transaction that may have changed it. open is the
// number of dead letters that change the entity.
func (p *partition[S]) value(e entity, why use) (value any, changed waltz.ID, open int, here bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if open := p.letters.of(e); open > 0 {
		return nil, waltz.None, open, false
	}
	s := p.values.slots.find(e)
	if s == nil {
		return nil, waltz.None, 0, false
	}
	if !s.read.Load() {
		s.read.Store(true)
	}
	if why == deciding {
		p.values.protect(s)
	}
	return s.value, s.changed, 0, true
}

func (p *partition[S]) waitFor(ctx context.Context, id waltz.ID) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	if id <= p.at() {
		return nil
	}
	w := &waiter{id, make(chan struct{})}
	p.mu.Lock()
	if id <= p.at() {
		p.mu.Unlock()
		return nil
	}
	p.waiters[w] = struct{}{}
	p.mu.Unlock()
	defer p.leave(w)
	select {
	case <-w.seen:
		return nil
	case <-p.v.ended:
		return ErrEnded
	case <-ctx.Done():
		return fmt.Errorf("wait for transaction %d of partition %d, at %d: %w", id, p.number, p.at(), context.Cause(ctx))
	}
}

func (p *partition[S]) leave(w *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiters, w)
}

func (p *partition[S]) wakeLocked() {
	for w := range p.waiters {
		if w.id <= p.at() {
			close(w.seen)
			delete(p.waiters, w)
		}
	}
}
