// Package feed delivers the committed transactions of partitions to subscribers (I6).
// None is missing, none comes twice, and none is uncommitted.
//
// A [Tail] has the last committed frames of one partition. The [Cache] limits the size of
// all tails of a server together and drops the oldest frames first. A [Subscription]
// reads from the tail. Transactions that the tail no longer has are read from the log.
//
// Each subscriber has its own position and its own goroutine, so a slow one does not slow
// down others. It reads only into the [Room] that it is given.
//
// Only the owner of a partition publishes, and only what the store session has reported
// as committed.
package feed

import (
	"sync"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/ring"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// frameOverhead is the memory that a cached frame takes in addition to its bytes.
const frameOverhead = 96

// Cache limits the memory of all tails of a server. Use NewCache to make one.
type Cache struct {
	bytesMax int

	mu    sync.Mutex // guards everything below, and the frames of all tails
	bytes int
	order ring.Queue[*Tail] // the tail of each cached frame, oldest first
}

// NewCache makes a cache of bytesMax bytes for all partitions together.
func NewCache(bytesMax int) *Cache { return &Cache{bytesMax: bytesMax} }

// Bytes returns the number of bytes in the cache.
func (c *Cache) Bytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// Tail has the most recent transactions of one partition. Use NewTail to make one.
type Tail struct {
	cache *Cache

	// guarded by cache.mu
	frames    ring.Queue[cached] // the last frames up to committed, without gaps
	stale     int                // entries of cache.order whose frames are already dropped
	committed txn.ID
	open      bool
	cuts      int   // how often the log has lost its end
	refusal   error // why subscribers must not wait for more; nil if they may
	watchers  map[chan struct{}]struct{}
}

type cached struct {
	frame       record.Frame
	first, last txn.ID
}

func (c cached) cost() int { return len(c.frame) + frameOverhead }

// NewTail makes the tail of a partition. The log counts as not open until Open is called.
func (c *Cache) NewTail() *Tail {
	return &Tail{cache: c, committed: txn.None, watchers: map[chan struct{}]struct{}{}}
}

// Open says that a store session has opened, and that everything up to high is committed.
func (t *Tail) Open(high txn.ID) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	if high != t.committed {
		// The next frame will not follow the cached ones.
		t.dropFrames()
	}
	if high < t.committed {
		t.cuts++ // subscribers may have seen what is lost, and must subscribe again
	}
	t.committed, t.open, t.refusal = high, true, nil
	t.notifyLocked()
}

// Refuse says that the log can't be opened and that waiting does not help. Until Open is
// called, subscriptions that would have to wait for it return why as their error.
func (t *Tail) Refuse(why error) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	t.refusal = why
	t.notifyLocked()
}

func (t *Tail) refused() error {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	return t.refusal
}

// Lost says that the store session has ended. What was committed stays committed.
func (t *Tail) Lost() {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	t.open = false
}

// Drop empties the tail, so that subscribers get only what the log still has.
func (t *Tail) Drop() {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	t.dropFrames()
}

// Cut says that the log has lost its end, even if it has grown again since. It ends all subscriptions.
// Open must follow.
func (t *Tail) Cut() {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	t.dropFrames()
	t.committed = txn.None
	t.cuts++
}

func (t *Tail) dropFrames() {
	for t.frames.Len() > 0 {
		t.cache.bytes -= t.frames.Pop().cost()
		t.stale++
	}
}

// Publish adds a committed frame. It must follow the last one and must never change. Only
// the owner of the partition calls Publish.
func (t *Tail) Publish(frame record.Frame, first, last txn.ID) {
	c := t.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	f := cached{frame, first, last}
	t.frames.Push(f)
	c.order.Push(t)
	c.bytes += f.cost()
	t.committed = last
	c.evictLocked()
	t.notifyLocked()
}

// evictLocked drops the oldest frames of all partitions until the rest fits.
func (c *Cache) evictLocked() {
	for c.order.Len() > 0 && (c.bytes > c.bytesMax || (*c.order.At(0)).stale > 0) {
		t := c.order.Pop()
		if t.stale > 0 { // frames are dropped in order, so the stale entries come first
			t.stale--
			continue
		}
		c.bytes -= t.frames.Pop().cost()
	}
}

func (t *Tail) notifyLocked() {
	for w := range t.watchers {
		parallel.Wake(w)
	}
}

// Committed returns the high-water mark of the log, and whether a session is open.
func (t *Tail) Committed() (txn.ID, bool) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	return t.committed, t.open
}

// state returns what [Tail.Committed] returns, and how often the log has lost its end.
func (t *Tail) state() (committed txn.ID, open bool, cuts int) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	return t.committed, t.open, t.cuts
}

// Subscribers returns the number of running subscriptions.
func (t *Tail) Subscribers() int {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	return len(t.watchers)
}

func (t *Tail) watch() chan struct{} {
	w := make(chan struct{}, 1)
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	t.watchers[w] = struct{}{}
	return w
}

func (t *Tail) unwatch(w chan struct{}) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	delete(t.watchers, w)
}

// chunk is a run of committed records.
type chunk struct {
	frames []record.Frame
	last   txn.ID
	stamp  txn.SessionID // of last
	bytes  int
	memory int // that the frames keep alive, as they may be parts of larger ones
}

// read returns cached frames from transaction next on: about bytesMax bytes, but at least
// one frame. It returns none if next is not cached or not committed yet.
func (t *Tail) read(next txn.ID, bytesMax int) (c chunk, committed txn.ID, cuts int) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	i := t.frames.Search(func(f *cached) bool { return f.last >= next })
	if i < t.frames.Len() && t.frames.At(i).first <= next {
		for ; i < t.frames.Len() && (c.bytes == 0 || c.bytes+len(t.frames.At(i).frame) <= bytesMax); i++ {
			f := t.frames.At(i)
			c.frames, c.last, c.bytes = append(c.frames, f.frame), f.last, c.bytes+len(f.frame)
		}
		c.memory = c.bytes
		c.frames[0] = from(c.frames[0], next)
		c.stamp = c.frames[len(c.frames)-1].TrustedStamp() // each frame was written by one session
	}
	return c, t.committed, t.cuts
}

// cut shortens a chunk to about bytesMax bytes, but at least one record. Only a chunk of one frame
// can be longer.
func (c *chunk) cut(bytesMax int) {
	f := c.frames[0]
	if len(f) <= bytesMax {
		return
	}
	end := 0
	for end == 0 || end+f[end:].TrustedLen() <= bytesMax {
		c.last = f[end:].TrustedID()
		if end += f[end:].TrustedLen(); end == len(f) {
			break
		}
	}
	c.frames[0], c.bytes = f[:end], end
}

// from returns a frame without its records before next. The frame must be verified.
func from(f record.Frame, next txn.ID) record.Frame {
	for f.TrustedID() < next {
		f = f[f.TrustedLen():]
	}
	return f
}
