package budget

import (
	"container/list"
	"context"
)

// Reader is the part of a budget that one feed or read holds. Free may be called at any time. The
// other methods belong to one goroutine.
type Reader struct {
	budget *Budget
	conn   *account
	kind   Kind
	slots  int

	// guarded by budget.mu
	held, reserved int
	closed         bool
	queued         *list.Element // nil unless it waits
	granted        chan struct{} // gets a token when the wait is over
}

// Reserve waits until there is room for a message, and returns how large it should be. Keep must
// follow, without a wait for the client in between.
func (r *Reader) Reserve(ctx context.Context) (size int, err error) {
	b := r.budget
	b.mu.Lock()
	if r.conn.queue.Len() == 0 && b.fitsLocked(r.conn) {
		r.reserveLocked()
	} else if err := r.waitLocked(ctx); err != nil {
		b.mu.Unlock()
		return 0, err
	}
	size = b.sizeLocked(r.conn)
	b.mu.Unlock()
	return size, nil
}

func (r *Reader) reserveLocked() {
	r.reserved = r.budget.o.MessageMax
	r.conn.add(0, r.reserved)
}

// waitLocked waits until room is reserved. It releases the lock meanwhile.
func (r *Reader) waitLocked(ctx context.Context) error {
	b := r.budget
	granted := make(chan struct{}, 1)
	r.granted = granted
	b.enqueueLocked(r)
	b.mu.Unlock()
	select {
	case <-granted:
	case <-ctx.Done():
	}
	b.mu.Lock()
	if r.queued == nil {
		return nil
	}
	b.dequeueLocked(r)
	return ctx.Err()
}

// Keep ends a reservation, and keeps the bytes of the message that was made, if any.
func (r *Reader) Keep(bytes int) {
	b := r.budget
	b.mu.Lock()
	r.changeLocked(bytes, -r.reserved)
	held := r.conn.held
	slow := bytes > 0 && b.sizeLocked(r.conn) == small && held > b.o.Bytes/64 && b.dueLocked("slow")
	b.mu.Unlock()
	if slow {
		b.warnSlow(r.conn, held)
	}
}

// Free gives back the bytes of a message that was written. After Close, it does nothing.
func (r *Reader) Free(bytes int) {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	if !r.closed {
		r.changeLocked(-bytes, 0)
	}
}

// Close gives back everything.
func (r *Reader) Close() {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.closed = true
	r.changeLocked(-r.held, -r.reserved)
	r.conn.addSlots(r.kind, -r.slots)
}

func (r *Reader) changeLocked(held, reserved int) {
	r.held, r.reserved = r.held+held, r.reserved+reserved
	r.conn.add(held, reserved)
	r.budget.wakeLocked()
}
