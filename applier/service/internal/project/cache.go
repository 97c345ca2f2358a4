package project

import (
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/applier/service/internal/rowtype"
	"github.com/waltz-log/waltz/waltz"
)

// Cache has rows as the last batch of each partition has left them, so that the next one need not
// read them. A batch takes the rows out while it uses them. The zero value caches nothing.
//
// Nobody tells it whether that batch was committed. The row of the high-water mark does: if the
// next batch begins right after it, and the row has counted all its transactions as applied, the
// tables have exactly these rows, whichever instance has written them.
type Cache struct {
	partitions []atomic.Pointer[cachedRows]
	bytesMax   int // for one generation of one partition
}

// NewCache returns a cache that takes up to some bytes for each partition.
func NewCache(partitions, bytesEach int) Cache {
	return Cache{make([]atomic.Pointer[cachedRows], partitions), bytesEach / 2}
}

// cachedRows are the rows of one partition.
type cachedRows struct {
	after model.Position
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
		rows = &cachedRows{newer: map[model.RowID]rowtype.Row{}}
	}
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
	const overhead = 96 // of an entry of the map
	for i := range changed {
		r := &changed[i]
		if !r.read || r.shared && len(c.partitions) > 1 {
			continue
		}
		if rows.bytes > c.bytesMax {
			rows.older = rows.newer
			rows.newer = map[model.RowID]rowtype.Row{}
			rows.bytes = 0
		}
		if old, has := rows.newer[r.RowID]; has {
			rows.bytes -= overhead + len(r.Key) + len(old)
		}
		rows.newer[r.RowID] = r.row
		rows.bytes += overhead + len(r.Key) + len(r.row)
	}
	c.partitions[p].Store(rows)
}
