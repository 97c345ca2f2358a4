package buffer_test

import (
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/buffer"
)

func address(b *buffer.Buffer) *byte { return unsafe.SliceData(b.Memory()) }

func TestLastUserGivesTheMemoryBack(t *testing.T) {
	p := buffer.NewPool(1 << 20)
	first := p.Get(5000)
	require.Empty(t, first.Memory())
	require.Equal(t, 2*vfs.Block, cap(first.Memory()))
	first.Acquire().Acquire()
	first.Release()
	first.Release()
	require.NotSame(t, address(first), address(p.Get(5000)), "it still has a user")
	first.Release()
	require.NotSame(t, address(first), address(p.Get(vfs.Block)), "of another size")
	require.Same(t, address(first), address(p.Get(2*vfs.Block)))
	require.Panics(t, func() { first.Acquire() })
}

func TestReleasedTooOften(t *testing.T) {
	b := buffer.NewPool(0).Get(1)
	b.Release()
	require.Panics(t, b.Release)
}

func TestPoolIsBounded(t *testing.T) {
	p := buffer.NewPool(3 * vfs.Block)
	var all []*buffer.Buffer
	for range 5 {
		all = append(all, p.Get(vfs.Block))
	}
	used := map[*byte]bool{}
	for _, b := range all {
		used[address(b)] = true
		b.Release()
	}
	again := 0
	for range all {
		if used[address(p.Get(vfs.Block))] {
			again++
		}
	}
	require.Equal(t, 3, again)
}

// Without a pool, everything works with new memory.
func TestNoPool(t *testing.T) {
	var none *buffer.Pool
	b := none.Get(1)
	require.Equal(t, vfs.Block, cap(b.Memory()))
	b.Acquire().Release()
	b.Release()
	var nobody *buffer.Buffer
	nobody.Acquire().Release()
}
