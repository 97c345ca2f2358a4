package waltz

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// SubscribeOptions says which transactions a subscriber wants.
type SubscribeOptions struct {
	Partition Partition
	From      ID // the first transaction to deliver; default 0: all
	// Stamp is the [Batch.Stamp] of the transaction before From, or 0 if it is not
	// known. With it, the server notices if the log has lost its end since then and
	// has other transactions there now. In that case the feed ends with
	// [ErrDiverged], and what the subscriber derived from the lost transactions is
	// wrong. Without a stamp, nobody notices this once the log has grown past
	// From again.
	Stamp Stamp
	// HeadersOnly leaves out the data of all transactions. [Client.Fetch] can load it
	// later.
	HeadersOnly bool
	// Headers, if not nil, leaves out the data of transactions with other headers.
	Headers []Header
	// OmitNone asks the server to send those other transactions all the same, without their
	// data.
	OmitNone bool
	// BufferBytes limits how much data waits for Next. At the limit, the server stops
	// sending to this subscriber. Others don't notice. Default: [BufferBytesDefault].
	BufferBytes int
}

// Subscription is the feed of one partition: every committed transaction above a
// high-water mark, in order. None is missing and none comes twice (I6). The feed has
// no end. It resumes by itself when a connection breaks or the partition moves.
//
// Only one goroutine at a time may call Next. Close may be called at any time.
type Subscription struct {
	c       *Client
	o       SubscribeOptions
	headers map[Header]bool // headers whose data is wanted; nil: all
	ctx     context.Context
	cancel  context.CancelFunc
	ended   chan struct{} // closed when the receiver has ended
	mark    ID            // everything up to it has arrived; only the receiver uses it
	stamp   Stamp         // stamp of mark; 0: unknown

	mu            sync.Mutex
	pending       []Committed // arrived, but Next has not returned them
	bytes         int         // size of the frames that arrived since pending was empty
	omitted       int         // number of transactions that the server left out and Next has not reported
	received      ID          // high-water mark after pending
	receivedStamp Stamp       // stamp of received
	returned      ID          // high-water mark that Next returned last
	committed     ID
	err           error         // why the feed ended; nil while it runs
	news          chan struct{} // something arrived, or err
	space         chan struct{} // pending was taken
}

// Batch is what has arrived since the last call of [Subscription.Next].
type Batch struct {
	Partition Partition
	// Transactions are in ascending order. If the subscriber did not ask for the data
	// of a transaction, it is marked as Skipped, or the server omits it. They share
	// memory, so clone the Data of one that you keep for long.
	Transactions []Committed
	// Omitted is the number of transactions that the server left out. Transactions
	// and omitted ones together are all that lie between the last batch's
	// HighWaterMark and this one's. The client has checked that.
	Omitted       int
	HighWaterMark ID    // every transaction up to this one was delivered or omitted
	Stamp         Stamp // stamp of that transaction; store both to subscribe again later
	Committed     ID    // the log's own high-water mark, as last reported by the server
}

// Subscribe starts a feed and returns at once. Trouble shows in [Subscription.Next].
// The feed runs until ctx ends or [Subscription.Close] is called.
func (c *Client) Subscribe(ctx context.Context, o SubscribeOptions) (*Subscription, error) {
	if err := c.check(o.Partition); err != nil {
		return nil, err
	}
	switch {
	case o.From < 0:
		return nil, fmt.Errorf("%w: subscribe: From is %d, want 0 or the ID of a transaction", ErrInvalid, o.From)
	case o.BufferBytes < 0:
		return nil, fmt.Errorf("%w: subscribe: BufferBytes is %d, want at least 1, or 0 for the default", ErrInvalid, o.BufferBytes)
	case o.HeadersOnly && o.Headers != nil:
		return nil, fmt.Errorf("%w: subscribe: HeadersOnly and Headers can't both be set", ErrInvalid)
	}
	o.BufferBytes = cmp.Or(o.BufferBytes, BufferBytesDefault)
	s := newSubscription(c, o)
	s.ctx, s.cancel = context.WithCancel(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		s.cancel()
		return nil, ErrClosed
	}
	c.tasks.Go(s.run)
	return s, nil
}

func newSubscription(c *Client, o SubscribeOptions) *Subscription {
	mark := o.From - 1
	s := &Subscription{
		c: c, o: o, mark: mark, stamp: o.Stamp, received: mark, returned: mark, committed: mark,
		ended: make(chan struct{}), news: make(chan struct{}, 1), space: make(chan struct{}, 1),
	}
	if o.Headers != nil {
		s.headers = make(map[Header]bool, len(o.Headers))
		for _, h := range o.Headers {
			s.headers[h] = true
		}
	}
	return s
}

// Next waits until something has arrived, and returns all of it, but at most max
// transactions. 0 means no limit. So the batches get larger when the application is
// slower than the feed. A batch may have no transactions and only a higher high-water
// mark, if all transactions were omitted.
//
// If the feed is interrupted, Next waits until it resumes or ctx ends. If the feed
// has ended, Next returns what has arrived before, and then the reason. The reason is
// [ErrClosed] if the subscription or the client was closed. Otherwise it is an error
// such as [ErrCorrupt] or [ErrTrimmed].
func (s *Subscription) Next(ctx context.Context, max int) (Batch, error) {
	for {
		if b, ok, err := s.take(max); ok || err != nil {
			return b, err
		}
		select {
		case <-s.news:
		case <-ctx.Done():
			return Batch{}, ctx.Err()
		}
	}
}

// take returns what has arrived. It returns false if nothing has.
func (s *Subscription) take(max int) (Batch, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.received == s.returned {
		return Batch{}, false, s.err
	}
	b := Batch{Partition: s.o.Partition, Committed: s.committed}
	if max <= 0 || len(s.pending) <= max {
		b.Transactions, s.pending, s.bytes = s.pending, nil, 0
		b.HighWaterMark, b.Stamp, b.Omitted = s.received, s.receivedStamp, s.omitted
		parallel.Wake(s.space)
	} else {
		b.Transactions, s.pending = s.pending[:max:max], s.pending[max:]
		last := &b.Transactions[max-1]
		b.HighWaterMark, b.Stamp, b.Omitted = last.ID, last.Stamp, int(last.ID-s.returned)-max
	}
	s.returned, s.omitted = b.HighWaterMark, s.omitted-b.Omitted
	return b, true, nil
}

// Close ends the feed and waits until its goroutine has ended. Next then returns
// [ErrClosed].
func (s *Subscription) Close() error {
	s.cancel()
	<-s.ended
	return nil
}
