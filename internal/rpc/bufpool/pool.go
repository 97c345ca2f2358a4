// Package bufpool is a pool of message buffers for gRPC. It has more sizes than
// gRPC's own pool, and it does not clear the buffers that it hands out.
package bufpool

import (
	"math/bits"
	"sync"

	"google.golang.org/grpc/mem"
)

// Pool holds buffers whose sizes are powers of two, from 2 KiB to 1 MiB. gRPC's
// own pool has no size between 32 KiB and 1 MiB, and it clears each buffer first,
// so a frame of 40 KiB would pay for clearing a whole MiB. Callers of Get must
// write the whole buffer. Use New to make a Pool. All methods may be called
// concurrently.
type Pool struct {
	sized [maxBits - minBits + 1]sync.Pool
}

var _ mem.BufferPool = (*Pool)(nil)

const (
	minBits = 11
	maxBits = 20
)

// New returns an empty pool.
func New() *Pool {
	p := new(Pool)
	for i := range p.sized {
		size := 1 << (minBits + i)
		p.sized[i].New = func() any { b := make([]byte, size); return &b }
	}
	return p
}

// Get returns a buffer of the given length. Its content is undefined.
func (p *Pool) Get(length int) *[]byte {
	i := max(0, bits.Len(uint(max(length, 1)-1))-minBits)
	if i >= len(p.sized) {
		b := make([]byte, length)
		return &b
	}
	b := p.sized[i].Get().(*[]byte)
	*b = (*b)[:length]
	return b
}

// Put returns a buffer to the pool. A buffer of another size is dropped.
func (p *Pool) Put(b *[]byte) {
	i := bits.Len(uint(cap(*b))) - 1 - minBits
	if i < 0 || i >= len(p.sized) || cap(*b) != 1<<(minBits+i) {
		return
	}
	*b = (*b)[:cap(*b)]
	p.sized[i].Put(b)
}
