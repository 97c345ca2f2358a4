package void

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/waltz"
)

type position struct {
	partition waltz.Partition
	id        waltz.ID
}

// Set has records, by the positions that they name. A nil set is empty, and can only be read.
type Set map[position][]Record

// Add adds a record of a partition.
func (s Set) Add(p waltz.Partition, r Record) {
	at := position{p, r.ID}
	if !slices.Contains(s[at], r) {
		s[at] = append(slices.Clip(s[at]), r) // a clone of the set may share the slice
	}
}

// All returns the records, in any order.
func (s Set) All() iter.Seq[Record] {
	return slices.Values(slices.Concat(slices.Collect(maps.Values(s))...))
}

// Find returns the first record that makes a transaction void.
func (s Set) Find(c *waltz.Committed) (_ Record, found bool) {
	for _, r := range s[position{c.Partition, c.ID}] {
		if r.Names(c) {
			return r, true
		}
	}
	return Record{}, false
}

// Has reports whether a transaction is void.
func (s Set) Has(c *waltz.Committed) bool {
	_, found := s.Find(c)
	return found
}

// Hides reports whether no handler may get a transaction, because it is void or a record.
func (s Set) Hides(c *waltz.Committed) bool { return c.Header == Header || s.Has(c) }

// Feed delivers transactions, as [waltz.Subscription] does.
type Feed interface {
	Next(ctx context.Context, max int) (waltz.Batch, error)
	Close() error
}

// Log is a *waltz.Client or an applier.Log.
type Log[F Feed] interface {
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	Subscribe(ctx context.Context, o waltz.SubscribeOptions) (F, error)
}

// All returns the records of some partitions.
func All[F Feed](ctx context.Context, log Log[F], partitions []waltz.Partition) (Set, error) {
	found := Set{}
	for _, p := range partitions {
		own, err := From(ctx, log, p, 0)
		if err != nil {
			return nil, err
		}
		maps.Copy(found, own)
	}
	return found, nil
}

// From returns the records of a partition from an ID on. They include all that name that ID or a later one.
func From[F Feed](ctx context.Context, log Log[F], p waltz.Partition, first waltz.ID) (Set, error) {
	end, err := log.HighWaterMark(ctx, p)
	if err != nil {
		return nil, err
	}

	found := Set{}
	_, err = Search(ctx, log, found, p, Mark{ID: first - 1}, end)
	return found, err
}

// Declared reports whether the log has a record that makes a transaction void. It reads the rest of the partition.
func Declared[F Feed](ctx context.Context, log Log[F], c *waltz.Committed) (bool, error) {
	found, err := From(ctx, log, c.Partition, c.ID)
	return found.Has(c), err
}

// Mark is the last transaction that a search has passed. Its stamp is 0 if that is not known.
type Mark struct {
	ID    waltz.ID
	Stamp waltz.Stamp
}

// Search adds the records of a partition that follow a mark, at least up to end. It passes transactions that the log
// has discarded or lost, if the log can name them. It returns how far it has come, also after an error.
func Search[F Feed](ctx context.Context, log Log[F], found Set, p waltz.Partition, mark Mark, end waltz.ID) (Mark, error) {
	for mark.ID < end {
		var err error
		mark, err = read(ctx, log, found, p, mark, end)
		if errors.Is(err, waltz.ErrTrimmed) {
			if next := nextReadable(ctx, log, p, mark.ID+1); next > mark.ID+1 {
				mark = Mark{ID: next - 1}
				continue
			}
		}
		if err != nil {
			return mark, fmt.Errorf("search partition %d for void transactions: %w", p, err)
		}
	}
	return mark, nil
}

// feedBytes limits what a search reads ahead. The log sends no data of other kinds, but their idempotency keys.
const feedBytes = 1 << 20

func read[F Feed](ctx context.Context, log Log[F], found Set, p waltz.Partition, mark Mark, end waltz.ID) (Mark, error) {
	feed, err := log.Subscribe(ctx, waltz.SubscribeOptions{
		Partition: p, From: mark.ID + 1, Stamp: mark.Stamp, Headers: []waltz.Header{Header}, BufferBytes: feedBytes,
	})
	if err != nil {
		return mark, err
	}
	defer func() { _ = feed.Close() }() // it was only read

	for mark.ID < end {
		b, err := feed.Next(ctx, batchMax)
		if err != nil {
			return mark, err
		}
		for i := range b.Transactions {
			if r, valid := Parse(&b.Transactions[i]); valid {
				found.Add(p, r)
			}
		}
		mark = Mark{b.HighWaterMark, b.Stamp}
	}
	return mark, nil
}

// batchMax is the limit for Next. A program's own feed may rely on one, because the applier always passes one.
const batchMax = 1 << 16

// Described has the methods with which a *waltz.Client tells what the log no longer has.
type Described interface {
	Bounds(context.Context, waltz.Partition) (waltz.Bounds, error)
	Retention(context.Context) (waltz.Retention, error)
}

// nextReadable returns the first transaction from an ID on that the log may have. If the log can't tell, that is the ID itself.
func nextReadable(ctx context.Context, log any, p waltz.Partition, id waltz.ID) waltz.ID {
	described, can := log.(Described)
	if !can {
		return id
	}

	if bounds, err := described.Bounds(ctx, p); err == nil && bounds.First > id {
		return bounds.First
	}
	retention, _ := described.Retention(ctx) // without it, the feed's error stands
	if hole, found := retention.Holes.At(p, id); found {
		return hole.Last + 1
	}
	return id
}
