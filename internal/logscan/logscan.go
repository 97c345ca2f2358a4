// Package logscan reads a part of a partition once. It owns the subscription, so a caller only handles what arrives.
package logscan

import (
	"context"
	"errors"
	"iter"
	"math"

	"github.com/waltz-log/waltz/waltz"
)

// Feed delivers transactions, as [waltz.Subscription] does.
type Feed interface {
	Next(ctx context.Context, max int) (waltz.Batch, error)
	Close() error
}

// Source starts feeds.
type Source[F Feed] interface {
	Subscribe(ctx context.Context, o waltz.SubscribeOptions) (F, error)
}

// Log is a *waltz.Client or an applier.Log.
type Log[F Feed] interface {
	Source[F]
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
}

// Mark is the last transaction that a scan has passed. Its stamp is 0 if that is not known.
type Mark struct {
	ID    waltz.ID
	Stamp waltz.Stamp
}

// batchMax is the limit for Next. A program's own feed may rely on one, because the applier always passes one.
const batchMax = 1 << 16

// Endless is the end for a caller that follows the log.
const Endless waltz.ID = math.MaxInt64

// Batches returns the batches of a subscription, until one has reached end. That one may have later transactions, too.
// most is the limit for [Feed.Next]. An error comes last. If the subscription would begin after end, there is none.
func Batches[F Feed](ctx context.Context, log Source[F], o waltz.SubscribeOptions, end waltz.ID, most int) iter.Seq2[waltz.Batch, error] {
	return func(yield func(waltz.Batch, error) bool) {
		if o.From > end {
			return
		}
		feed, err := log.Subscribe(ctx, o)
		if err != nil {
			yield(waltz.Batch{}, err)
			return
		}
		defer func() { _ = feed.Close() }() // it was only read

		for {
			b, err := feed.Next(ctx, most)
			if !yield(b, err) || err != nil || b.HighWaterMark >= end {
				return
			}
		}
	}
}

// Read calls visit for the transactions of a subscription, at least up to end, or until visit returns false. It returns
// how far it has come, also after an error.
func Read[F Feed](ctx context.Context, log Source[F], o waltz.SubscribeOptions, end waltz.ID, visit func(*waltz.Committed) bool) (Mark, error) {
	mark := Mark{o.From - 1, o.Stamp}
	for b, err := range Batches(ctx, log, o, end, batchMax) {
		if err != nil {
			return mark, err
		}
		for i := range b.Transactions {
			if c := &b.Transactions[i]; !visit(c) {
				return Mark{c.ID, c.Stamp}, nil
			}
		}
		mark = Mark{b.HighWaterMark, b.Stamp}
	}
	return mark, nil
}

// ReadKept is like [Read], but passes the transactions that the log has discarded or lost, if the log can name them.
func ReadKept[F Feed](ctx context.Context, log Log[F], o waltz.SubscribeOptions, end waltz.ID, visit func(*waltz.Committed) bool) (Mark, error) {
	for {
		mark, err := Read(ctx, log, o, end, visit)
		if !errors.Is(err, waltz.ErrTrimmed) {
			return mark, err
		}
		o.From, o.Stamp = nextReadable(ctx, log, o.Partition, mark.ID+1), 0
		if o.From == mark.ID+1 {
			return mark, err
		}
	}
}

// described has the methods with which a *waltz.Client tells what the log no longer has.
type described interface {
	Bounds(context.Context, waltz.Partition) (waltz.Bounds, error)
	Retention(context.Context) (waltz.Retention, error)
}

// nextReadable returns the first transaction from an ID on that the log may have. If the log can't tell, that is the ID itself.
func nextReadable(ctx context.Context, log any, p waltz.Partition, id waltz.ID) waltz.ID {
	client, can := log.(described)
	if !can {
		return id
	}

	if bounds, err := client.Bounds(ctx, p); err == nil && bounds.First > id {
		return bounds.First
	}
	retention, _ := client.Retention(ctx) // without it, the feed's error stands
	if hole, found := retention.Holes.At(p, id); found {
		return hole.Last + 1
	}
	return id
}

// Ends returns the high-water mark of each partition.
func Ends(ctx context.Context, c *waltz.Client) (ends []waltz.ID, err error) {
	ends = make([]waltz.ID, c.Partitions())
	for p := range ends {
		if ends[p], err = c.HighWaterMark(ctx, waltz.Partition(p)); err != nil {
			return nil, err
		}
	}
	return ends, nil
}
