package archive

import (
	"container/list"
	"sync"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// extent is a verified part of a pack in memory. It never changes.
type extent struct {
	source  *Source
	pack    Pack
	blocks  index        // without records, all blocks of the pack
	records record.Frame // those of the blocks, or nil
}

func (e *extent) has(p txn.Partition, id txn.ID) bool {
	return e.pack.Partition == p && e.blocks[0].first <= id && id <= e.blocks[len(e.blocks)-1].last
}

// size returns what the extent counts for in a cache. The least size bounds their number.
func (e *extent) size() int64 {
	const blockSize, sizeMin = 48, 16 << 10
	return max(int64(cap(e.records)+len(e.blocks)*blockSize), sizeMin)
}

// cache keeps the extents that were used last. A search is linear: those in use are at the front.
type cache struct {
	bytesMax int64

	mu      sync.Mutex
	extents list.List // of *extent
	bytes   int64
}

// get returns an extent that matches, or nil. With remove, the cache forgets it.
func (c *cache) get(remove bool, match func(*extent) bool) *extent {
	c.mu.Lock()
	defer c.mu.Unlock()
	for at := c.extents.Front(); at != nil; at = at.Next() {
		e := at.Value.(*extent)
		if !match(e) {
			continue
		}
		if c.extents.MoveToFront(at); remove {
			c.removeLocked(at)
		}
		return e
	}
	return nil
}

func (c *cache) put(e *extent) {
	if e.size() > c.bytesMax {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.extents.PushFront(e)
	c.bytes += e.size()
	for c.bytes > c.bytesMax {
		c.removeLocked(c.extents.Back())
	}
}

func (c *cache) removeLocked(at *list.Element) {
	c.bytes -= c.extents.Remove(at).(*extent).size()
}
