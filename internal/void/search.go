package void

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/logscan"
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

// All returns the records of some partitions.
func All[F logscan.Feed](ctx context.Context, log logscan.Log[F], partitions []waltz.Partition) (Set, error) {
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
func From[F logscan.Feed](ctx context.Context, log logscan.Log[F], p waltz.Partition, first waltz.ID) (Set, error) {
	end, err := log.HighWaterMark(ctx, p)
	if err != nil {
		return nil, err
	}

	found := Set{}
	_, err = Search(ctx, log, found, p, logscan.Mark{ID: first - 1}, end)
	return found, err
}

// Declared reports whether the log has a record that makes a transaction void. It reads the rest of the partition.
func Declared[F logscan.Feed](ctx context.Context, log logscan.Log[F], c *waltz.Committed) (bool, error) {
	found, err := From(ctx, log, c.Partition, c.ID)
	return found.Has(c), err
}

// feedBytes limits what a search reads ahead. The log sends no data of other kinds, but their idempotency keys.
const feedBytes = 1 << 20

// Search adds the records of a partition that follow a mark, at least up to end. It passes transactions that the log
// has discarded or lost, if the log can name them. It returns how far it has come, also after an error.
func Search[F logscan.Feed](ctx context.Context, log logscan.Log[F], found Set, p waltz.Partition, mark logscan.Mark, end waltz.ID) (logscan.Mark, error) {
	o := waltz.SubscribeOptions{Partition: p, From: mark.ID + 1, Stamp: mark.Stamp, Headers: []waltz.Header{Header}, BufferBytes: feedBytes}
	mark, err := logscan.ReadKept(ctx, log, o, end, func(c *waltz.Committed) bool {
		if r, valid := Parse(c); valid {
			found.Add(p, r)
		}
		return true
	})
	if err != nil {
		return mark, fmt.Errorf("search partition %d for void transactions: %w", p, err)
	}
	return mark, nil
}
