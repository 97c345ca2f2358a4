package tableuse

import (
	"sync"
	"sync/atomic"
)

// Cache remembers what is known about the texts of recent statements. Its zero value is ready, and it is safe for
// concurrent use.
type Cache[T any] struct {
	all   sync.Map // a T for each text
	bytes atomic.Int64
}

const (
	cachedBytesMax = 1 << 20
	cachedTextMax  = 16 << 10
)

// Get returns the result of scan for a text. It scans a long text each time.
func (c *Cache[T]) Get(text string, scan func(string) T) T {
	if len(text) > cachedTextMax {
		return scan(text)
	}
	if known, cached := c.all.Load(text); cached {
		return known.(T)
	}

	if c.bytes.Add(int64(len(text))) > cachedBytesMax { // a text that has its values written into it never comes again
		c.bytes.Store(0)
		c.all.Clear()
	}
	result := scan(text)
	c.all.Store(text, result)
	return result
}
