package feed

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/record"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/internal/txn"
)

const (
	// chunkBytes is about how much is read at once and sent in one message.
	chunkBytes = 256 << 10
	// scanBytesMax is about how much is read for one message. If the filter leaves out
	// everything, the message only says how far the log was read.
	scanBytesMax = 4 << 20
	// retryFirst and retryMax are the first and the longest wait while the log can't be
	// read.
	retryFirst = 20 * time.Millisecond
	retryMax   = time.Second
)

// Log gives a subscription what the tail no longer has. Its methods may be called
// concurrently.
type Log interface {
	// Read returns whole committed records: at least the first, at most up to last, and
	// about bytesMax bytes. The bytes never change. While there is no store session, Read
	// returns a refusal with wire.Unavailable.
	Read(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error)
	// Confirm returns nil if the tail has everything that was committed before the call.
	// If nobody can tell, it returns a refusal with wire.Unavailable.
	Confirm(ctx context.Context) error
}

// Mode says which parts of the transactions a subscriber wants.
type Mode uint8

// The modes.
const (
	All Mode = iota
	// Headers leaves out data and locks.
	Headers
	// Filtered sends the transactions whose header is in the set. Of the others, it sends
	// those with a business key, without data.
	Filtered
)

// Options says what a subscriber wants.
type Options struct {
	HighWaterMark txn.ID        // only transactions above it are sent
	Stamp         txn.SessionID // of the transaction at HighWaterMark, to be checked; 0 if unknown
	Mode          Mode
	Headers       []txn.Header // for Filtered
}

// Stats counts what subscriptions send.
type Stats interface {
	// Fed adds a chunk. cached says whether it came from memory.
	Fed(bytes int, cached bool)
}

// Subscription is the position of one subscriber in a partition. It is not safe for
// concurrent use.
type Subscription struct {
	tail    *Tail
	log     Log
	stats   Stats
	filter  filter
	stamp   txn.SessionID // of the transaction before next, to be checked at the start
	next    txn.ID
	cuts    int // how often the log had lost its end when the subscription began
	changed chan struct{}
	ahead   chan fetched // the read that is running, or nil
}

type fetched struct {
	chunk chunk
	err   error
}

// Subscribe returns a new subscription. Call Run to start it.
func (t *Tail) Subscribe(log Log, stats Stats, o Options) *Subscription {
	return &Subscription{tail: t, log: log, stats: stats, filter: newFilter(o), stamp: o.Stamp, next: o.HighWaterMark + 1}
}

// Run calls send with all transactions above the high-water mark, in order, as they are
// committed. It ends when ctx ends or send fails, or when the log can't go on, and
// returns the reason. send may block. It must not keep its argument, but it may keep the
// frames, which never change.
func (s *Subscription) Run(ctx context.Context, send func(*wire.Fed) error) error {
	ctx, cancel := context.WithCancel(ctx)
	s.changed = s.tail.watch()
	defer func() {
		cancel()
		s.tail.unwatch(s.changed)
		if s.ahead != nil {
			<-s.ahead
		}
	}()
	if err := s.reach(ctx); err != nil {
		return err
	}
	if err := s.verify(ctx, s.stamp); err != nil {
		return err
	}
	out := &wire.Fed{}
	for {
		if err := s.fill(ctx, out); err != nil {
			return err
		}
		if err := send(out); err != nil {
			return err
		}
	}
}

// fill waits for the next committed records. It collects them until the message is large
// enough, much was left out, or the end of the log is reached.
func (s *Subscription) fill(ctx context.Context, out *wire.Fed) error {
	*out = wire.Fed{Frames: out.Frames[:0]}
	kept, scanned := 0, 0
	for {
		c, committed, err := s.read(ctx)
		if err != nil {
			return err
		}
		scanned += c.bytes
		for _, f := range c.frames {
			f, omitted := s.filter.apply(f)
			out.Omitted += omitted
			if len(f) > 0 {
				out.Frames = append(out.Frames, f)
				kept += len(f)
			}
		}
		s.next = c.last + 1
		out.HighWaterMark, out.Committed, out.Stamp = c.last, committed, c.stamp
		if s.next > committed || kept > chunkBytes/2 || scanned >= scanBytesMax {
			return nil
		}
	}
}

// reach waits until the log has the last transaction that the subscriber has seen. If the
// log certainly ends before that, it refuses the subscriber.
func (s *Subscription) reach(ctx context.Context) error {
	mark, confirmed := s.next-1, false
	for {
		committed, open, cuts := s.tail.state()
		s.cuts = cuts
		switch {
		case mark <= committed:
			return nil
		case !open:
			confirmed = false
			if err := s.wait(ctx); err != nil {
				return err
			}
		case !confirmed:
			// Another server may have taken over and committed more than this one knows.
			if err := patiently(ctx, func() error { return s.log.Confirm(ctx) }); err != nil {
				return err
			}
			confirmed = true
		default:
			return wire.Refuse(wire.OutOfRange,
				"subscribed above high-water mark %d, but the log ends at %d: is it another log?", mark, committed)
		}
	}
}

// verify refuses a subscriber that has seen another transaction with the ID of its
// high-water mark. If the log's transaction is damaged in all storages, nobody can tell,
// and the subscriber is accepted.
func (s *Subscription) verify(ctx context.Context, stamp txn.SessionID) error {
	mark := s.next - 1
	if stamp == 0 || mark == txn.None {
		return nil
	}
	var frame record.Frame
	if c, _, _ := s.tail.read(mark, 1); len(c.frames) > 0 {
		frame = c.frames[0]
	} else {
		err := patiently(ctx, func() (err error) {
			frame, err = s.log.Read(ctx, mark, mark, 1)
			return err
		})
		if reason, _ := wire.ReasonOf(err); reason == wire.Corrupt {
			return nil
		}
		if err != nil {
			return err
		}
	}
	if got := frame.TrustedStamp(); got != stamp {
		return wire.Refuse(wire.Diverged, "transaction %d was written in store session %d, the subscriber has seen one of session %d: "+
			"the log lost its end since then, and what was built from the lost part has to be built again", mark, got, stamp)
	}
	return nil
}

// read waits for the chunk that begins with next. It comes from the tail, or from the
// log.
func (s *Subscription) read(ctx context.Context) (chunk, txn.ID, error) {
	for {
		c, committed, cuts := s.tail.read(s.next, chunkBytes)
		switch {
		case cuts != s.cuts:
			return c, committed, wire.Refuse(wire.Unavailable, "the log lost its end: subscribe again")
		case s.ahead == nil && len(c.frames) > 0:
			s.stats.Fed(c.bytes, true)
			return c, committed, nil
		case s.next <= committed:
			c, err := s.fetch(ctx, committed)
			return c, committed, err
		}
		if err := s.wait(ctx); err != nil {
			return c, committed, err
		}
	}
}

// wait waits until the tail has changed. It returns an error if waiting does not help.
func (s *Subscription) wait(ctx context.Context) error {
	if err := s.tail.refused(); err != nil {
		return err
	}
	select {
	case <-s.changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// patiently calls f until it returns something other than a refusal with
// wire.Unavailable. The log is unavailable during a failover. Afterwards, everything that
// was committed is there again.
func patiently(ctx context.Context, f func() error) error {
	for wait := retryFirst; ; wait = min(2*wait, retryMax) {
		err := f()
		if reason, _ := wire.ReasonOf(err); reason != wire.Unavailable {
			return err
		}
		if err := sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// fetch returns the next chunk from the log, and begins to read the one after it.
func (s *Subscription) fetch(ctx context.Context, committed txn.ID) (chunk, error) {
	var got fetched
	err := patiently(ctx, func() error {
		if s.ahead == nil {
			s.readAhead(ctx, s.next, committed)
		}
		got = <-s.ahead
		s.ahead = nil
		return got.err
	})
	if err != nil {
		return chunk{}, err
	}
	s.stats.Fed(got.chunk.bytes, false)
	s.readAhead(ctx, got.chunk.last+1, committed)
	return got.chunk, nil
}

// readAhead begins to read at transaction next, unless that is cached or not committed
// yet. At most one read is running. Its goroutine ends with the read.
func (s *Subscription) readAhead(ctx context.Context, next, committed txn.ID) {
	if next > committed || (next != s.next && s.tail.holds(next)) {
		return
	}
	ahead := make(chan fetched, 1)
	s.ahead = ahead
	go func() {
		frame, err := s.log.Read(ctx, next, committed, chunkBytes)
		if err != nil {
			ahead <- fetched{err: err}
			return
		}
		last, stamp, err := lastOf(frame, next)
		ahead <- fetched{chunk{[]record.Frame{frame}, last, stamp, len(frame)}, err}
	}()
}

// holds reports whether a transaction is cached.
func (t *Tail) holds(id txn.ID) bool {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	return t.frames.Len() > 0 && t.frames.At(0).first <= id && id <= t.committed
}

// lastOf checks that a frame begins with transaction first and has no gaps. It returns
// the ID and the stamp of the last record.
func lastOf(f record.Frame, first txn.ID) (_ txn.ID, stamp txn.SessionID, _ error) {
	next := first
	for len(f) > 0 {
		if f.TrustedID() != next {
			return txn.None, 0, wire.Refuse(wire.Corrupt, "read transaction %d where %d was due", f.TrustedID(), next)
		}
		next, stamp = next+1, f.TrustedStamp()
		f = f[f.TrustedLen():]
	}
	if next == first {
		return txn.None, 0, wire.Refuse(wire.Corrupt, "transaction %d is committed but could not be read", first)
	}
	return next - 1, stamp, nil
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
