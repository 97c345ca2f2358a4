// Package voidindex tells long-running readers which transactions are void.
//
// A void record may lie anywhere after its transaction, so a reader must search the rest of the partition. An [Index]
// remembers what it has searched, and passes each transaction once. It does not search a log that has never had a record.
package voidindex

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// blockSize is the number of transactions in a block. Callers take turns between blocks, so a reader of old
// transactions does not hold up one of new transactions.
const blockSize = 1 << 16

// Index has the void records of a log. Its methods may be called concurrently.
type Index struct {
	client     *waltz.Client
	names      *notation.Names
	partitions []partition
}

type partition struct {
	turn    chan struct{} // guards the other fields, and those of each history
	asked   time.Time     // when the question began that has given the end of the history
	history *history
}

// history is what is known of a partition. If the log loses its tail, a new history replaces it.
type history struct {
	end      logscan.Mark
	clear    waltz.ID              // no transaction up to it is a record
	searched map[waltz.ID]waltz.ID // the last transaction that was searched, by the first one of its block
	found    void.Set              // is replaced and never changed
}

func newHistory() *history {
	return &history{end: logscan.Mark{ID: waltz.None}, clear: waltz.None, searched: map[waltz.ID]waltz.ID{}, found: void.Set{}}
}

// New returns an index that has searched nothing yet.
func New(client *waltz.Client, names *notation.Names) *Index {
	x := &Index{client: client, names: names, partitions: make([]partition, client.Partitions())}
	for p := range x.partitions {
		x.partitions[p] = partition{turn: make(chan struct{}, 1), history: newHistory()}
	}
	return x
}

// From is like [void.From]. If ctx ends first, the next call continues the search. Don't change the result.
func (x *Index) From(ctx context.Context, p waltz.Partition, first waltz.ID) (found void.Set, _ error) {
	began := time.Now()
	part := &x.partitions[p]
	var h *history
	var end waltz.ID
	err := part.inTurn(ctx, func() (err error) {
		if !part.asked.After(began) {
			err = x.findEnd(ctx, p)
		}
		h = part.history
		first, end = max(first, h.clear+1), h.end.ID
		return err
	})

	for block := first - first%blockSize; err == nil && max(block, first) <= end; block += blockSize {
		err = part.inTurn(ctx, func() error {
			err := x.search(ctx, p, h, block)
			found = h.found
			return err
		})
	}
	return found, err
}

func (p *partition) inTurn(ctx context.Context, do func() error) error {
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-p.turn }()
	return do()
}

// findEnd extends the history of a partition to the end of the log.
func (x *Index) findEnd(ctx context.Context, p waltz.Partition) error {
	part := &x.partitions[p]
	asked := time.Now()
	bounds, err := x.client.Bounds(ctx, p)
	if err != nil {
		return err
	}

	end := logscan.Mark{ID: bounds.HighWaterMark, Stamp: bounds.Stamp}
	kept, err := x.survives(ctx, p, part.history.end, end)
	if err != nil {
		return err
	}
	if !kept {
		part.history = newHistory()
	}

	h := part.history
	if end.ID > h.end.ID && x.names.Lacks(ctx, void.Kind) { // the name is declared before the first record
		h.clear = end.ID
	}
	h.end = end
	part.asked = asked
	return nil
}

// survives reports whether a partition is known to have an earlier end among its transactions.
func (x *Index) survives(ctx context.Context, p waltz.Partition, earlier, end logscan.Mark) (bool, error) {
	if earlier.ID > end.ID {
		return false, nil
	}
	if earlier.ID == waltz.None || earlier.Stamp == end.Stamp {
		return true, nil
	}

	found, err := x.client.Fetch(ctx, p, []waltz.ID{earlier.ID})
	if errors.Is(err, waltz.ErrTrimmed) || errors.Is(err, waltz.ErrCorrupt) {
		return false, nil
	}
	return err == nil && found[0].Stamp == earlier.Stamp, err
}

// search adds the records of a block, up to the end of the history.
func (x *Index) search(ctx context.Context, p waltz.Partition, h *history, block waltz.ID) error {
	after, begun := h.searched[block]
	if !begun {
		after = block - 1
	}
	after = max(after, h.clear)
	last := min(block+blockSize-1, h.end.ID)
	if after >= last {
		return nil
	}

	fresh := void.Set{}
	reached, err := void.Search(ctx, x.client, fresh, p, logscan.Mark{ID: after}, last)
	h.searched[block] = min(reached.ID, last)
	for r := range fresh.All() {
		if r.At <= last { // the log could lose a later record, and keep the end
			h.found = maps.Clone(h.found)
			h.found.Add(p, r)
		}
	}
	return err
}
