package waltz

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/waltz/internal/codec"
)

// Read returns an iterator over the committed transactions from first to last, both
// included, in order. It ends after last, or after the high-water mark at the time of
// the call if that is lower. If a connection breaks, it resumes. If the log has discarded
// the next transaction, the error is [ErrTrimmed]. If it loses its end meanwhile, the error is
// [ErrDiverged] or [ErrOutOfRange].
//
// After an error the iteration ends. Transactions that came together share memory, so
// clone the Data of one that you keep for long.
func (c *Client) Read(ctx context.Context, p Partition, first, last ID) iter.Seq2[Committed, error] {
	return func(yield func(Committed, error) bool) {
		if err := c.read(ctx, p, first, last, yield); err != nil {
			yield(Committed{}, fmt.Errorf("read partition %d: %w", p, err))
		}
	}
}

func (c *Client) read(ctx context.Context, p Partition, first, last ID, yield func(Committed, error) bool) error {
	if first < 0 {
		return fmt.Errorf("%w: there is no transaction %d", ErrInvalid, first)
	}
	end, err := c.bounds(ctx, p)
	if err != nil {
		return err
	}
	last = min(last, end.HighWaterMark)
	d := decoder{partition: p, last: first - 1, wanted: always}
	stopped := false
	keep := func(tx Committed) bool { stopped = !yield(tx, nil); return !stopped }
	return c.retryRead(ctx, p, func(ctx context.Context, l *link) error {
		if stopped || d.last >= last {
			return nil
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := l.readRange(ctx, p, d.last+1, last, end.Stamp)
		if err == nil {
			err = takeFrames(stream, &d, last, keep)
		}
		if err == nil && !stopped && d.last < last {
			return fmt.Errorf("%w: the server stopped at transaction %d of %d", ErrUnavailable, d.last, last)
		}
		return err
	})
}

func always(Header) bool { return true }

// takeFrames receives the answer of one read, until it ends or keep returns false. If
// last is not None, the transactions must have no gaps and end with last.
func takeFrames(stream grpc.ClientStream, d *decoder, last ID, keep func(Committed) bool) error {
	var in codec.Chunk
	for {
		if err := stream.RecvMsg(&in); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return callError(err)
		}
		ahead := *d
		transactions, err := ahead.decode(in.Frame)
		if err != nil {
			return err
		}
		if last != None && (ahead.gap || ahead.last > last) {
			return fmt.Errorf("wrong answer from the server: it sent %d transactions that end with %d, and they are not those that were asked for", len(transactions), ahead.last)
		}
		for i := range transactions {
			d.last = transactions[i].ID
			if !keep(transactions[i]) {
				return nil
			}
		}
	}
}

// fetchMax is the largest number of transactions in one request of Fetch.
const fetchMax = 4096

// Fetch returns the transactions with the given IDs, with their data. Use it for
// transactions whose data a subscription has left out. IDs must be in ascending
// order, and all must be committed.
func (c *Client) Fetch(ctx context.Context, p Partition, ids []ID) ([]Committed, error) {
	out := make([]Committed, 0, len(ids))
	for chunk := range slices.Chunk(ids, fetchMax) {
		var err error
		if out, err = c.fetch(ctx, p, chunk, out); err != nil {
			return nil, fmt.Errorf("fetch from partition %d: %w", p, err)
		}
	}
	return out, nil
}

// fetch does one request, and appends the transactions to out.
func (c *Client) fetch(ctx context.Context, p Partition, ids []ID, out []Committed) ([]Committed, error) {
	rest := make([]int64, len(ids))
	for i, id := range ids {
		if rest[i] = int64(id); id < 0 || i > 0 && id <= ids[i-1] || len(out) > 0 && id <= out[len(out)-1].ID {
			return nil, fmt.Errorf("%w: transaction %d; IDs must ascend from 0", ErrInvalid, id)
		}
	}
	var wrong error
	keep := func(tx Committed) bool {
		if len(rest) == 0 || int64(tx.ID) != rest[0] {
			wrong = fmt.Errorf("%w: the server sends transaction %d, which is not the next one asked for", ErrCorrupt, tx.ID)
			return false
		}
		c.watcher.see(p, tx.ID, tx.Stamp)
		out, rest = append(out, tx), rest[1:]
		return true
	}
	err := c.retryRead(ctx, p, func(ctx context.Context, l *link) error {
		if len(rest) == 0 { // the stream broke after its last transaction; no IDs would mean a range
			return nil
		}
		d := decoder{partition: p, last: None, wanted: always}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := l.readIDs(ctx, p, rest)
		if err == nil {
			err = takeFrames(stream, &d, None, keep)
		}
		if err == nil && wrong == nil && len(rest) > 0 {
			return fmt.Errorf("%w: transaction %d is not there", ErrInvalid, rest[0])
		}
		return errors.Join(wrong, err)
	})
	return out, err
}

// stalledAfter is how long a read may fail before that is logged.
const stalledAfter = 2 * time.Second

// retryRead is retry for a read of transactions. It logs one that keeps failing, since nothing else
// tells that the owner can't read the archive.
func (c *Client) retryRead(ctx context.Context, p Partition, step func(context.Context, *link) error) error {
	began := time.Now()
	return c.retry(ctx, p, func(ctx context.Context, l *link) error {
		err := step(ctx, l)
		if err == nil || permanent(err) || ctx.Err() != nil || time.Since(began) < stalledAfter {
			return err
		}
		last := c.readWarn.Load()
		if time.Since(time.Unix(last, 0)) >= outageEvery && c.readWarn.CompareAndSwap(last, time.Now().Unix()) {
			c.log.Warn("a read keeps failing, trying again", "partition", p, "error", err)
		}
		return err
	})
}

// retry calls step with the connection of a partition's owner, until step succeeds or
// returns a permanent error, or ctx ends. step must only read.
func (c *Client) retry(ctx context.Context, p Partition, step func(context.Context, *link) error) error {
	if err := c.check(p); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	b := newBackOff()
	b.Reset()
	trouble := fmt.Errorf("%w: no answer in time", ErrUnavailable)
	for {
		moved, err := c.atOwner(ctx, p, step)
		if err == nil || permanent(err) {
			return err
		}
		wire.AwaitDeadline(ctx) // step may have used a stream
		if c.ctx.Err() != nil {
			return ErrClosed
		}
		if ctx.Err() == nil {
			trouble = err
			c.router.kick()
			_ = pauseUnless(ctx, b, moved) // ctx is checked below
		}
		if ctx.Err() != nil {
			return withTrouble(ctx.Err(), trouble)
		}
	}
}
