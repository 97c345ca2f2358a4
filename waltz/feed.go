package waltz

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz/internal/codec"
)

// run is the goroutine that receives. When a stream ends, it opens another one that
// starts where the last one ended.
func (s *Subscription) run() {
	defer close(s.ended)
	defer s.cancel()
	s.c.stored.feeds[s.o.Partition].Add(1)
	defer s.c.stored.feeds[s.o.Partition].Add(-1)
	stop := context.AfterFunc(s.c.ctx, s.cancel)
	defer stop()
	b := newBackOff()
	b.Reset()
	var trouble outage
	for {
		before, began := s.mark, time.Now()
		moved, err := s.c.atOwner(s.ctx, s.o.Partition, s.receive)
		if s.ctx.Err() != nil {
			s.fail(ErrClosed)
			return
		}
		if s.stamp != 0 {
			s.c.watcher.doubt(s.o.Partition)
		}
		if permanent(err) {
			s.fail(s.describe(err))
			return
		}
		if s.mark > before || time.Since(began) > b.Max {
			s.c.router.hurry()
			b.Reset()
		}
		s.interrupted(err, trouble.shouldLog(s.mark > before))
		if pauseUnless(s.ctx, b, moved) != nil {
			s.fail(ErrClosed)
			return
		}
	}
}

// describe adds to an error where the feed has ended.
func (s *Subscription) describe(err error) error {
	if s.mark == None {
		return fmt.Errorf("feed of partition %d: %w", s.o.Partition, err)
	}
	return fmt.Errorf("feed of partition %d after transaction %d: %w", s.o.Partition, s.mark, err)
}

func (s *Subscription) interrupted(err error, news bool) {
	s.c.router.kick()
	if news {
		s.c.log.Warn("feed interrupted, trying again", "partition", s.o.Partition, "high_water_mark", s.mark, "error", err)
	}
	if hook := s.c.opts.Hooks.FeedBroken; hook != nil {
		hook(s.o.Partition, s.mark, err)
	}
}

func (s *Subscription) fail(err error) {
	s.mu.Lock()
	s.err = err
	s.mu.Unlock()
	parallel.Wake(s.news)
}

// receive receives from one server until a stream breaks.
func (s *Subscription) receive(ctx context.Context, l *link) (err error) {
	for err == nil {
		err = s.receiveStream(ctx, l)
	}
	return err
}

// receiveStream opens one stream. It returns nil if the feed has overtaken that stream by reading the storage.
func (s *Subscription) receiveStream(ctx context.Context, l *link) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := l.subscribe(ctx, &s.o, s.mark, s.stamp)
	if err != nil {
		return err
	}

	var in codec.Chunk
	for nextTry := s.mark + 1; ; {
		if err := stream.RecvMsg(&in); err != nil {
			return callError(err)
		}
		if err := s.arrive(&in); err != nil {
			return err
		}

		if in.Committed-s.mark >= backlogMin && s.mark >= nextTry {
			nextTry = s.mark + backlogMin
			s.readBacklog(ctx, l)
		}
		if s.mark > in.HighWaterMark {
			return nil
		}
	}
}

// arrive verifies a message and adds it to pending, as soon as there is space.
func (s *Subscription) arrive(in *codec.Chunk) error {
	transactions, err := s.decode(in)
	if err != nil {
		return err
	}
	if err := s.waitForSpace(); err != nil {
		return err
	}
	s.c.watcher.see(s.o.Partition, in.HighWaterMark, in.Stamp)
	s.mu.Lock()
	if s.pending == nil {
		s.pending = transactions
	} else {
		s.pending = append(s.pending, transactions...)
	}
	s.bytes += len(in.Frame)
	s.omitted += int(in.Omitted)
	s.mark, s.received, s.committed = in.HighWaterMark, in.HighWaterMark, in.Committed
	s.stamp, s.receivedStamp = in.Stamp, in.Stamp
	s.mu.Unlock()
	s.c.learn(s.o.Partition, in.Committed)
	parallel.Wake(s.news)
	return nil
}

// waitForSpace waits while the buffer is full. Nothing is read from the stream in the
// meantime, so its window closes and the server stops sending.
func (s *Subscription) waitForSpace() error {
	for {
		s.mu.Lock()
		full := s.bytes >= s.o.BufferBytes
		s.mu.Unlock()
		if !full {
			return nil
		}
		select {
		case <-s.space:
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
}

// decode verifies that a message begins where the last one ended and has no gap (I6).
func (s *Subscription) decode(in *codec.Chunk) ([]Committed, error) {
	if in.HighWaterMark < s.mark {
		return nil, fmt.Errorf("wrong answer from the server: its high-water mark went back from %d to %d", s.mark, in.HighWaterMark)
	}
	if in.Committed < in.HighWaterMark {
		return nil, fmt.Errorf("wrong answer from the server: it sent transactions up to %d, but only those up to %d are committed", in.HighWaterMark, in.Committed)
	}
	d := decoder{partition: s.o.Partition, last: s.mark, wanted: s.wanted}
	transactions, err := d.decode(in.Frame)
	if err != nil {
		return nil, err
	}
	if d.last > in.HighWaterMark || in.Omitted < 0 || ID(len(transactions))+ID(in.Omitted) != in.HighWaterMark-s.mark || in.Omitted > 0 && s.headers == nil {
		return nil, fmt.Errorf("wrong answer from the server: up to transaction %d, it sent %d transactions and omitted %d, instead of %d together",
			in.HighWaterMark, len(transactions), in.Omitted, in.HighWaterMark-s.mark)
	}
	return transactions, nil
}

// wanted reports whether a transaction with this header must have its data.
func (s *Subscription) wanted(h Header) bool {
	return !s.o.HeadersOnly && (s.headers == nil || s.headers[h])
}
