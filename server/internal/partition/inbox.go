package partition

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// inbox holds the groups that wait for the owner. Its size in bytes is limited (I9). If
// it is full, callers wait and are served in the order in which they came. While the
// inbox is shut, it refuses all groups.
type inbox struct {
	bytesMax int64
	room     *semaphore.Weighted
	wake     chan<- struct{}

	mu     sync.Mutex
	shut   *wire.Error // why it refuses groups; nil if it accepts them
	ended  bool        // shut never changes again
	groups []Group
	spare  []Group // the slice that the owner took last, to be used again
	bytes  int64   // room that is taken
}

func newInbox(bytesMax int, wake chan<- struct{}, why *wire.Error) *inbox {
	return &inbox{bytesMax: int64(bytesMax), room: semaphore.NewWeighted(int64(bytesMax)), wake: wake, shut: why}
}

// put waits for room, adds a group and wakes the owner. If the inbox is shut, it returns
// the refusal.
func (b *inbox) put(ctx context.Context, g Group) (*wire.Error, error) {
	g.size(b.bytesMax)
	if err := b.room.Acquire(ctx, g.weight); err != nil {
		return nil, err
	}
	why := b.add(g)
	if why != nil {
		b.room.Release(g.weight)
	}
	return why, nil
}

// add adds a group without waiting for room.
func (b *inbox) add(g Group) *wire.Error {
	b.mu.Lock()
	if b.shut != nil {
		defer b.mu.Unlock()
		return b.shut
	}
	b.groups = append(b.groups, g)
	b.bytes += g.weight
	b.mu.Unlock()
	parallel.Wake(b.wake)
	return nil
}

// take returns all waiting groups. The slice is valid until the next take. Only the owner
// may call it.
func (b *inbox) take() []Group {
	b.mu.Lock()
	defer b.mu.Unlock()
	got := b.groups
	clear(b.spare)
	b.groups, b.spare = b.spare[:0], got
	return got
}

// done releases a group that the owner took, and frees its room.
func (b *inbox) done(g *Group) {
	b.mu.Lock()
	b.bytes -= g.weight
	b.mu.Unlock()
	b.room.Release(g.weight)
	g.release()
}

// close refuses all waiting groups, and all new ones until open is called. Any goroutine
// may call it, even while the owner handles the groups that it took. Those are not
// affected.
func (b *inbox) close(why *wire.Error) { b.refuse(why, false) }

// end is like close, but later calls of open and close do nothing.
func (b *inbox) end(why *wire.Error) { b.refuse(why, true) }

func (b *inbox) refuse(why *wire.Error, forEver bool) {
	b.mu.Lock()
	if !b.ended {
		b.shut, b.ended = why, forEver
	}
	waiting := b.groups
	b.groups = nil
	b.mu.Unlock()
	for _, g := range waiting {
		g.refuse(*why)
		b.done(&g)
	}
}

func (b *inbox) open() {
	b.mu.Lock()
	if !b.ended {
		b.shut = nil
	}
	b.mu.Unlock()
}

func (b *inbox) waiting() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes
}
