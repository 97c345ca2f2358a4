package project

import (
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// Cache has rows as the last batch of each partition has left them, and as decisions have loaded them, so that the
// next batch need not read them. A batch takes the rows out while it uses them. The zero value caches nothing.
//
// Nobody tells it whether that batch was committed. The row of the high-water mark does: if the
// next batch begins right after it, and the row has counted all its transactions as applied, the
// tables have exactly these rows, whichever instance has written them.
type Cache struct {
	partitions []atomic.Pointer[cachedRows]
	offers     []offers
	bytesMax   int // for one generation of one partition
}

// NewCache returns a cache that takes up to some bytes for each partition.
func NewCache(partitions, bytesEach int) Cache {
	return Cache{make([]atomic.Pointer[cachedRows], partitions), make([]offers, partitions), bytesEach / 2}
}

// cachedRows are the rows of one partition.
type cachedRows struct {
	before, after model.Position           // the last batch
	written       map[model.RowID]struct{} // by that batch
	// When newer is full, it replaces older. So the rows that are used often stay.
	newer, older map[model.RowID]rowtype.Row
	bytes        int // of newer
}

// take returns the rows that are right for a batch. now is the row of the mark after its
// compare-and-set.
func (c *Cache) take(batch []*model.Transaction, now model.Position) *cachedRows {
	if c.partitions == nil {
		return nil
	}
	first := &batch[0].Committed
	last := &batch[len(batch)-1].Committed
	rows := c.partitions[first.Partition].Swap(nil)
	if first.Stamp == 0 || last.ID != now.Mark || int(last.ID-first.ID) != len(batch)-1 {
		return nil // dead letters are retried, or held
	}
	before := model.Position{Mark: first.ID - 1, Applied: now.Applied, Epoch: now.Epoch}
	for _, t := range batch {
		if t.Kind != nil {
			before.Applied--
		}
	}
	if rows == nil || rows.after != before {
		rows = &cachedRows{before: before, after: before, newer: map[model.RowID]rowtype.Row{}, written: map[model.RowID]struct{}{}}
	}
	for _, l := range c.offers[first.Partition].take() {
		c.accept(rows, l)
	}
	clear(rows.written)
	rows.before = before
	rows.after = now
	return rows
}

// get returns a row, if it is known. r may be nil.
func (r *cachedRows) get(id model.RowID) (row rowtype.Row, known bool) {
	if r == nil {
		return row, false
	}
	if row, known = r.newer[id]; !known {
		row, known = r.older[id]
	}
	return row, known
}

// keep puts the rows back, after a batch has written some. A row that was replaced without being
// read is not worth caching. A partition's mark says nothing about a row that others change.
func (c *Cache) keep(p waltz.Partition, rows *cachedRows, changed []foldedRow) {
	if rows == nil {
		return
	}
	for i := range changed {
		r := &changed[i]
		rows.written[r.RowID] = struct{}{}
		if !r.read || r.shared && len(c.partitions) > 1 {
			continue
		}
		c.put(rows, r.RowID, r.row)
	}
	c.partitions[p].Store(rows)
}

func (c *Cache) put(rows *cachedRows, id model.RowID, row rowtype.Row) {
	if rows.bytes > c.bytesMax {
		rows.older = rows.newer
		rows.newer = make(map[model.RowID]rowtype.Row, len(rows.older))
		rows.bytes = 0
	}
	if old, has := rows.newer[id]; has {
		rows.bytes -= sizeOf(id.Key, old)
	}
	rows.newer[id] = row
	rows.bytes += sizeOf(id.Key, row)
}

func sizeOf(key string, row rowtype.Row) int {
	const overhead = 96 // of an entry of a map
	return overhead + len(key) + len(row)
}
