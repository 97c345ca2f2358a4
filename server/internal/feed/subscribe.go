package feed

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

const (
	// chunkBytes is about how much is read at once and sent in one message, unless room is short.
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
	// ColdStamp returns the stamp of a transaction below the local start, if it is known without
	// a read.
	ColdStamp(id txn.ID) (_ txn.SessionID, cold bool)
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
	// those with an idempotency key, without data.
	Filtered
)

// Options says what a subscriber wants.
type Options struct {
	HighWaterMark txn.ID        // only transactions above it are sent
	Stamp         txn.SessionID // of the transaction at HighWaterMark, to be checked; 0 if unknown
	Mode          Mode
	Headers       []txn.Header // for Filtered
	OmitNone      bool         // for Filtered: also send the transactions without a key
	Room          Room         // default: there is always room
}

// Room limits the memory of a subscription.
type Room interface {
	// Reserve waits until there is room for a message that begins with transaction next, and returns
	// about how many bytes it may have. The reservation ends when the message is sent, or with Release.
	Reserve(ctx context.Context, next txn.ID) (size int, err error)
	// Release ends a reservation without a message.
	Release()
}

type unlimited struct{}

func (unlimited) Reserve(context.Context, txn.ID) (int, error) { return chunkBytes, nil }
func (unlimited) Release()                                     {}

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
	room    Room
}

// Subscribe returns a new subscription. Call Run to start it.
func (t *Tail) Subscribe(log Log, stats Stats, o Options) *Subscription {
	if o.Room == nil {
		o.Room = unlimited{}
	}
	return &Subscription{room: o.Room, tail: t, log: log, stats: stats, filter: newFilter(o), stamp: o.Stamp, next: o.HighWaterMark + 1}
}

// Run calls send with all transactions above the high-water mark, in order, as they are
// committed. It ends when ctx ends or send fails, or when the log can't go on, and
// returns the reason. send may block. It must not keep its argument, but it may keep the
// frames, which never change.
func (s *Subscription) Run(ctx context.Context, send func(*wire.Fed) error) error {
	s.changed = s.tail.watch()
	defer s.tail.unwatch(s.changed)
	// A subscriber may have gone back together with the log, before the session has noticed that.
	if c, _, _ := s.tail.read(s.next, 1); len(c.frames) > 0 {
		if err := patiently(ctx, func() error { return s.log.Confirm(ctx) }); err != nil {
			return err
		}
	}
	if err := s.reach(ctx); err != nil {
		return err
	}
	if err := s.verify(ctx, s.stamp); err != nil {
		return err
	}
	out := &wire.Fed{}
	for {
		if err := s.await(ctx); err != nil {
			return err
		}
		var filled bool
		var cold error
		err := patiently(ctx, func() (err error) {
			filled, err = s.fill(ctx, out)
			if err != nil && s.isCold() {
				cold = err // an archive may be away for long, so the client must hear why it waits
				return nil
			}
			return err
		})
		if err = cmp.Or(err, cold); err != nil {
			return err
		}
		if !filled {
			continue
		}
		if err := send(out); err != nil {
			return err
		}
		clear(out.Frames) // or a subscription that waits would keep them
	}
}

// isCold reports whether the next transaction is below the local start.
func (s *Subscription) isCold() bool {
	_, cold := s.log.ColdStamp(s.next)
	return cold
}

// await waits until the next transaction is committed.
func (s *Subscription) await(ctx context.Context) error {
	for {
		committed, _, cuts := s.tail.state()
		switch {
		case cuts != s.cuts:
			return wire.Refuse(wire.Unavailable, "the log lost its end: subscribe again")
		case s.next <= committed:
			return nil
		}
		if err := s.wait(ctx); err != nil {
			return err
		}
	}
}

// fill reserves room, and collects committed records until the message is large enough, much was
// left out, or the end of the log is reached. It reports whether there is a message. If there is
// none, it keeps no room: other subscriptions need it while this one waits for its log.
func (s *Subscription) fill(ctx context.Context, out *wire.Fed) (filled bool, err error) {
	size, err := s.room.Reserve(ctx, s.next)
	if err != nil {
		return false, err
	}
	*out = wire.Fed{Frames: out.Frames[:0]}
	for kept, scanned := 0, 0; kept <= size/2 && scanned < scanBytesMax; {
		var c chunk
		var committed txn.ID
		if c, committed, err = s.read(ctx, size); len(c.frames) == 0 {
			break
		}
		kept, scanned, filled = kept+s.add(out, c, size), scanned+c.bytes, true
		s.next = c.last + 1
		out.HighWaterMark, out.Committed, out.Stamp = c.last, committed, c.stamp
		if s.next > committed {
			break
		}
	}
	if filled {
		return true, nil // an error comes again with the next read
	}
	s.room.Release()
	return false, err
}

// add adds what the subscriber wants of a chunk to a message, and returns its size. It copies
// records that would keep much more memory alive than they have.
func (s *Subscription) add(out *wire.Fed, c chunk, size int) (kept int) {
	before := len(out.Frames)
	for _, f := range c.frames {
		f, omitted := s.filter.apply(f)
		out.Omitted += omitted
		if len(f) > 0 {
			out.Frames = append(out.Frames, f)
			kept += len(f)
		}
	}
	if size < chunkBytes || kept < c.memory/2 && s.filter.mode != Headers { // without data, they are copies
		for i := before; i < len(out.Frames); i++ {
			out.Frames[i] = slices.Clone(out.Frames[i])
		}
	}
	return kept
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
	var got txn.SessionID
	if c, _, _ := s.tail.read(mark, 1); len(c.frames) > 0 {
		got = c.stamp
	} else {
		err := patiently(ctx, func() (err error) {
			got, err = s.stampOf(ctx, mark)
			return err
		})
		if reason, _ := wire.ReasonOf(err); reason == wire.Corrupt {
			return nil
		}
		if err != nil {
			return err
		}
	}
	if got != stamp {
		return wire.Refuse(wire.Diverged, "transaction %d was written in store session %d, the subscriber has seen one of session %d: "+
			"the log lost its end since then, and what was built from the lost part has to be built again", mark, got, stamp)
	}
	return nil
}

// stampOf reads the stamp of a transaction from the log.
func (s *Subscription) stampOf(ctx context.Context, id txn.ID) (txn.SessionID, error) {
	if stamp, cold := s.log.ColdStamp(id); cold {
		return stamp, nil
	}
	if _, err := s.room.Reserve(ctx, id); err != nil {
		return 0, err
	}
	defer s.room.Release()
	frame, err := s.log.Read(ctx, id, id, 1)
	if stamp, cold := s.log.ColdStamp(id); cold { // it was trimmed meanwhile
		return stamp, nil
	}
	if err != nil {
		return 0, err
	}
	return frame.TrustedStamp(), nil
}

// read returns about size bytes from transaction next on, from the tail or from the log, and the
// log's high-water mark. The chunk is empty if the log has lost its end.
func (s *Subscription) read(ctx context.Context, size int) (chunk, txn.ID, error) {
	c, committed, cuts := s.tail.read(s.next, size)
	switch {
	case cuts != s.cuts || s.next > committed:
		return chunk{}, committed, nil
	case len(c.frames) > 0:
		if size < chunkBytes {
			c.cut(size)
		}
		s.stats.Fed(c.bytes, true)
		return c, committed, nil
	}
	frame, err := s.log.Read(ctx, s.next, committed, size)
	if err != nil {
		return chunk{}, committed, err
	}
	last, stamp, err := lastOf(frame, s.next)
	if _, _, cuts := s.tail.state(); err != nil || cuts != s.cuts {
		return chunk{}, committed, err
	}
	s.stats.Fed(len(frame), false)
	return chunk{frames: []record.Frame{frame}, last: last, stamp: stamp, bytes: len(frame), memory: cap(frame)}, committed, nil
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
	pauses := retry.Backoff{Min: retryFirst, Max: retryMax}
	for {
		err := f()
		if reason, _ := wire.ReasonOf(err); reason != wire.Unavailable {
			return err
		}
		if pauses.Wait(ctx) != nil {
			return ctx.Err()
		}
	}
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
