// Package buffer has memory that is used again. A storage collects a group in a [Buffer] and
// writes it to the journal. After that, the replicas read their records from the same memory,
// until the records are in segments. Fresh memory for each group would cost more than copying
// the records into it.
//
// Each user of a buffer is counted. When the last one has released it, the buffer goes back to
// its [Pool], and the next group overwrites it. So a user that is not counted may see the
// records of other transactions (I2). To find such a user, programs with the race detector
// overwrite a buffer as soon as it goes back. A buffer that is never released does no harm: the
// garbage collector frees it.
package buffer

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/vfs"
)

// Pool keeps buffers that nobody uses. Its methods may be called concurrently.
type Pool struct {
	max int // bytes of memory that it keeps

	mu   sync.Mutex
	free [bits.UintSize][][]byte // by size: free[i] has memory of 1<<i bytes
	kept int                     // bytes in free
}

// NewPool returns an empty pool. It keeps up to the given number of bytes. What exceeds them is
// left to the garbage collector.
func NewPool(bytesMax int) *Pool { return &Pool{max: bytesMax} }

// Get returns a buffer with room for at least the given number of bytes. The caller is its only
// user. A nil Pool returns new memory.
func (p *Pool) Get(bytes int) *Buffer {
	class := bits.Len(uint(max(bytes, vfs.Block) - 1))
	b := &Buffer{pool: p, memory: p.take(class)}
	if b.memory == nil {
		b.memory = vfs.Aligned(1 << class)
	}
	b.users.Store(1)
	return b
}

func (p *Pool) take(class int) []byte {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	free := p.free[class]
	n := len(free)
	if n == 0 {
		return nil
	}
	memory := free[n-1]
	free[n-1], p.free[class] = nil, free[:n-1]
	p.kept -= cap(memory)
	return memory
}

func (p *Pool) put(memory []byte) {
	if p == nil {
		return
	}
	if poison {
		for i := range memory[:cap(memory)] {
			memory[:cap(memory)][i] = 0xdb
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.kept+cap(memory) > p.max {
		return
	}
	class := bits.Len(uint(cap(memory) - 1))
	p.free[class] = append(p.free[class], memory)
	p.kept += cap(memory)
}

// Buffer is memory with a count of its users. Each of them calls Release once, and must not
// touch the memory after that. A nil Buffer stands for memory that is not used again. Its
// methods do nothing.
type Buffer struct {
	pool   *Pool
	memory []byte // empty; its capacity is a power of two
	users  atomic.Int32
}

// Memory returns an empty slice with the memory of the buffer. The memory is aligned for direct
// writes (see [vfs.Aligned]), and is not cleared.
func (b *Buffer) Memory() []byte { return b.memory }

// Acquire adds a user. Only a user may call it, or a goroutine that keeps a user from calling
// Release at the same time.
func (b *Buffer) Acquire() *Buffer {
	if b != nil && b.users.Add(1) <= 1 {
		panic("buffer: acquired after the last release")
	}
	return b
}

// Release removes a user. The last one gives the memory back to the pool.
func (b *Buffer) Release() {
	if b == nil {
		return
	}
	switch n := b.users.Add(-1); {
	case n == 0:
		b.pool.put(b.memory)
	case n < 0:
		panic("buffer: released more often than acquired")
	}
}
